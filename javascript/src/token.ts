import { Paused, UsageError } from './errors.js';
import type { TokenSource } from './types.js';

export interface DeviceToken {
  text: string;
  hostId: string;
  workloadId: number;
  renewAt: number;
}

function decodeClaims(token: string): Record<string, unknown> {
  try {
    const payload = atob((token.split('.')[1] ?? '').replaceAll('-', '+').replaceAll('_', '/'));
    return { ...JSON.parse(new TextDecoder().decode(Uint8Array.from(payload, (char) => char.charCodeAt(0)))) };
  } catch {
    throw new Error('the token is malformed: expected the member "token" of a device_token response');
  }
}

function parseToken(text: string, workload: string): DeviceToken {
  const claims = decodeClaims(text);
  if (typeof claims.workload_id !== 'number') {
    throw new UsageError('the token is not a device token. Keep it on your server, and call device_token there for each device');
  }
  if (claims.workload !== workload) {
    throw new UsageError(`the token covers workload "${claims.workload}", but option "workload" is "${workload}"`);
  }
  // Only the lifetime is used, because a device's clock can be hours off.
  const lifetimeMs = (Number(claims.exp) - Number(claims.iat)) * 1000;
  return { text: text.trim(), hostId: String(claims.host_id), workloadId: claims.workload_id, renewAt: Date.now() + lifetimeMs / 2 };
}

const TIMEOUT_SECONDS = 30;

function askApp(source: () => string | Promise<string>, signal: AbortSignal): Promise<string> {
  let timer: ReturnType<typeof setTimeout>, abort: () => void;
  return new Promise<string>((resolve, reject) => {
    abort = () => reject(signal.reason ?? new Error(`the token function did not return within ${TIMEOUT_SECONDS} s`));
    timer = setTimeout(abort, 1000 * TIMEOUT_SECONDS);
    signal.addEventListener('abort', abort);
    signal.throwIfAborted();
    Promise.resolve(source()).then(resolve, reject);
  }).finally(() => {
    clearTimeout(timer);
    signal.removeEventListener('abort', abort);
  });
}

/** Holds the device's token, and asks the app for a new one after half of its lifetime. */
export class Credentials {
  current: DeviceToken | undefined;

  constructor(private readonly source: TokenSource, private readonly workload: string) {
    if (typeof source === 'function') return;
    try {
      this.current = parseToken(source, workload);
    } catch (error) {
      throw new UsageError((error as Error).message);
    }
  }

  async get(signal: AbortSignal): Promise<DeviceToken> {
    const { source } = this;
    let failure: unknown;
    if (typeof source === 'function' && Date.now() >= (this.current?.renewAt ?? 0)) {
      try {
        this.current = parseToken(await askApp(source, signal), this.workload);
      } catch (error) {
        if (error instanceof UsageError) throw error;
        failure = error; // The old token may outlast an outage of the app's server.
        if (this.current) this.current.renewAt = Date.now() + 1000 * TIMEOUT_SECONDS;
      }
    }
    if (!this.current) throw new Paused('token', `could not get a device token: ${failure}`, failure);
    return this.current;
  }

  /** Makes the next `get` ask for a new token. */
  invalidate(): void {
    if (typeof this.source === 'function') this.current = undefined;
  }
}

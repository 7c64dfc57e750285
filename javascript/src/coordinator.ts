import { CoordinatorError, Paused, UsageError } from './errors.js';
import type { Credentials } from './token.js';

// A test compares this with package.json, which bundlers do not all let a module import.
const VERSION = '0.13.0';

// One slice takes this long at 70 kbit/s. Without a limit, a dead connection would hang the Island.
const TRANSFER_TIMEOUT_MS = 120_000;
const CALL_TIMEOUT_MS = 30_000;

/** Returns the URL below which the coordinator has its functions. */
export function rpcUrl(address: string): string {
  const url = URL.canParse(address) ? new URL(address) : undefined;
  const isLoopback = url?.protocol === 'http:' && ['localhost', '127.0.0.1', '[::1]'].includes(url.hostname);
  if (!url || (url.protocol !== 'https:' && !isLoopback)) {
    throw new UsageError(`option "url" must begin with https:// (or http:// on loopback), but is "${address}"`);
  }
  return `${url.origin}${url.pathname.replace(/\/+$/, '')}/api/v1/federated/rpc/`;
}

/** Throws if the coordinator's major and minor version are below the package's. */
export function checkCoordinatorVersion(version: string): void {
  const [major = 0, minor = 0] = version.split('.').map(Number);
  const [ownMajor = 0, ownMinor = 0] = VERSION.split('.').map(Number);
  if (major < ownMajor || (major === ownMajor && minor < ownMinor)) {
    throw new UsageError(
      `the coordinator runs version ${version}, which is older than this package (${VERSION}); `
        + 'ask its administrator to upgrade it first',
    );
  }
}

const parseJson = <T>(body: ArrayBuffer): T => JSON.parse(new TextDecoder().decode(body));

export function requestInit(token: string, body?: BodyInit, headers?: Record<string, string>): RequestInit {
  return {
    method: body === undefined ? 'GET' : 'POST',
    body: body ?? null,
    headers: { Authorization: `Bearer ${token}`, 'Content-Type': 'application/json', ...headers },
    credentials: 'omit',
    referrerPolicy: 'no-referrer',
    redirect: 'error',
  };
}

function responseError(path: string, response: Response, body: ArrayBuffer): CoordinatorError {
  let problem: Record<string, string | null> = {};
  try {
    problem = { ...parseJson<typeof problem>(body) };
  } catch {
    // A proxy's error page has only its status to offer.
  }
  const message = [`${path} failed with status ${response.status}`, problem.message, problem.details].filter(Boolean).join(': ');
  return new CoordinatorError(message, response.status, problem.code ?? '', Number(response.headers.get('Retry-After')) || 0);
}

/** Makes the HTTP requests of one turn, until its signal aborts. */
export class Coordinator {
  constructor(
    readonly url: string,
    private readonly credentials: () => Credentials,
    private readonly hostId: string,
    readonly signal: AbortSignal,
  ) {}

  /** Returns a token of the device that began the turn. One user's update must never go out under another's name. */
  async token(): Promise<string> {
    const { text, hostId } = await this.credentials().get(this.signal);
    this.signal.throwIfAborted();
    if (hostId !== this.hostId) throw new Paused('token', `the token now names Island "${hostId}", so the task ends`);
    return text;
  }

  async hasOtherUser(): Promise<boolean> {
    const { hostId } = this.credentials().current ?? (await this.credentials().get(this.signal));
    return hostId !== this.hostId;
  }

  async call<T>(name: string, args: object = {}): Promise<T> {
    return parseJson(await this.request(name, JSON.stringify(args)));
  }

  async request(path: string, body?: BodyInit, headers?: Record<string, string>): Promise<ArrayBuffer> {
    const token = await this.token();
    const controller = new AbortController();
    const abort = () => controller.abort();
    const timer = setTimeout(abort, typeof body === 'string' ? CALL_TIMEOUT_MS : TRANSFER_TIMEOUT_MS);
    this.signal.addEventListener('abort', abort);
    let response: Response, content: ArrayBuffer;
    try {
      response = await fetch(this.url + path, { ...requestInit(token, body, headers), signal: controller.signal });
      content = await response.arrayBuffer();
    } catch (error) {
      // Browsers do not tell a script which of these it was.
      const hint = "Check the network, the certificate, and that the coordinator lists this page's origin";
      throw new Paused('offline', `could not reach ${new URL(this.url).origin}. ${hint}`, error);
    } finally {
      clearTimeout(timer);
      this.signal.removeEventListener('abort', abort);
    }
    if (response.ok) return content;
    const error = responseError(path, response, content);
    if (response.status !== 401) throw error;
    this.credentials().invalidate();
    throw new Paused('token', error.message);
  }
}

import { checkCoordinatorVersion, Coordinator, rpcUrl } from './coordinator.js';
import { CoordinatorError, Paused, toError, UsageError } from './errors.js';
import { startHeartbeats } from './heartbeat.js';
import type { CheckIn, Download } from './protocol.js';
import { defaultStore, tryWithLock } from './storage.js';
import { runTask } from './task.js';
import { Credentials, type DeviceToken } from './token.js';
import type { IslandEvent, IslandOptions, PauseReason, Store, TokenSource } from './types.js';

const REQUIRED = { url: 'string', token: 'string or function', workload: 'string', train: 'function' };
const OPTIONAL = { evaluate: 'function', canTrain: 'function', onEvent: 'function', pollSeconds: 'number', capabilities: 'object', store: 'object' };

function checkOptions(options: Record<string, unknown>): void {
  const types = { ...REQUIRED, ...OPTIONAL };
  // A misspelled canTrain would otherwise train without the user's consent.
  const unknown = Object.keys(options).find((name) => !(name in types));
  if (unknown) throw new UsageError(`option "${unknown}" is not known. The options are ${Object.keys(types).join(', ')}`);
  for (const [name, type] of Object.entries(types)) {
    if (type.includes(typeof options[name]) || (name in OPTIONAL && options[name] === undefined)) continue;
    throw new UsageError(`option "${name}" must have type ${type}, but has type ${typeof options[name]}`);
  }
}

/** Trains one workload on this device, whenever a session asks for it and the app allows it. */
export class Island {
  private readonly url: string;
  private readonly store: Store;
  private readonly pollSeconds: number;
  private credentials: Credentials;
  private heartbeatSeconds = Infinity;
  private state: 'idle' | 'running' | 'stopping' = 'idle';
  private turn = new AbortController();
  private endSleep = () => {};
  private joinedWith?: DeviceToken;
  private hasCheckedVersion = false;
  private returnIn = 0;
  private readonly download: Download = { digest: '', slices: [] };
  private lastStatus = '';

  constructor(private readonly options: IslandOptions) {
    checkOptions({ ...options });
    this.pollSeconds = options.pollSeconds ?? 20;
    if (!(this.pollSeconds > 0 && this.pollSeconds <= 86400)) {
      throw new UsageError(`option "pollSeconds" must be above 0 and at most 86400, but is ${this.pollSeconds}`);
    }
    if (!globalThis.crypto?.subtle) throw new UsageError('Web Crypto is missing. Serve the page over HTTPS');
    this.url = rpcUrl(options.url);
    this.credentials = new Credentials(options.token, options.workload);
    this.store = options.store ?? defaultStore();
  }

  /** Takes part in sessions until `stop` is called. Rejects only with a UsageError. */
  async run(): Promise<void> {
    if (this.state !== 'idle') throw new UsageError('the Island is already running. Call stop(), and await the first run()');
    this.state = 'running';
    const wake = () => this.wake();
    globalThis.document?.addEventListener('visibilitychange', wake);
    globalThis.addEventListener?.('online', wake);
    try {
      await this.loop();
    } finally {
      globalThis.document?.removeEventListener('visibilitychange', wake);
      globalThis.removeEventListener?.('online', wake);
      this.state = 'idle';
      this.lastStatus = '';
    }
  }

  /** Ends all requests. `run` resolves once the app's functions have returned. */
  stop(): void {
    if (this.state === 'running') this.state = 'stopping';
    this.turn.abort();
    this.endSleep();
  }

  /** Asks `canTrain` again now, and pauses or polls accordingly. */
  wake(): void {
    this.endSleep();
    if (this.state === 'running') void this.abortIfPaused(this.turn);
  }

  /** Replaces the token, which resumes an Island whose token has expired. Another device's ends the task. */
  setToken(token: TokenSource): void {
    const wasKnown = this.credentials.current;
    this.credentials = new Credentials(token, this.options.workload);
    // A function's device is not known yet, so the next request checks it.
    const hostId = this.credentials.current?.hostId ?? wasKnown?.hostId;
    if (!wasKnown || hostId !== wasKnown.hostId) this.turn.abort();
    this.wake();
  }

  private async loop(): Promise<void> {
    let failures = 0;
    while (this.state === 'running') {
      // It is created first, so that a wake() during the turn is not lost.
      const sleep = new Promise<void>((resolve) => (this.endSleep = resolve));
      let retryAfter = 0;
      this.returnIn = 0;
      this.turn = new AbortController();
      try {
        await this.takeTurn();
        failures = 0;
      } catch (error) {
        if (error instanceof UsageError) throw error;
        if (error instanceof CoordinatorError) retryAfter = Math.min(error.retryAfterSeconds, 3600);
        if (this.turn.signal.aborted) failures = 0;
        else {
          failures++;
          this.emit(error instanceof Paused ? { type: 'paused', reason: error.reason, error } : { type: 'error', error: toError(error) });
        }
      } finally {
        this.turn.abort();
      }
      // The first retries come sooner than a poll, to save the task. Jitter keeps a fleet from calling in step.
      const seconds = Math.min(this.pollSeconds, this.heartbeatSeconds, failures ? 2 ** failures : Infinity);
      const pause = this.returnIn >= seconds ? this.returnIn : retryAfter + seconds * (0.9 + 0.2 * Math.random());
      const timer = setTimeout(this.endSleep, 1000 * pause);
      await sleep;
      clearTimeout(timer);
    }
  }

  private async abortIfPaused(turn: AbortController): Promise<void> {
    let reason: PauseReason | undefined, error: Error | undefined;
    try {
      if (globalThis.document?.hidden) reason = 'hidden';
      else if (this.options.canTrain && !(await this.options.canTrain())) reason = 'app';
    } catch (thrown) {
      [reason, error] = ['app', toError(thrown)];
    }
    if (!reason) return;
    turn.abort();
    this.emit({ type: 'paused', reason, ...(error && { error }) });
  }

  private readonly requireActive = async (): Promise<void> => {
    await this.abortIfPaused(this.turn);
    this.turn.signal.throwIfAborted();
  };

  private async takeTurn(): Promise<void> {
    await this.requireActive();
    const token = await this.credentials.get(this.turn.signal);
    const key = `${this.url} ${token.hostId}`;
    if (!(await tryWithLock(key, () => this.poll(token, key)))) this.emit({ type: 'paused', reason: 'other-tab' });
  }

  private async poll(token: DeviceToken, storeKey: string): Promise<void> {
    const { options: app, store, emit, requireActive, turn, download } = this;
    const coordinator = new Coordinator(this.url, () => this.credentials, token.hostId, turn.signal);
    // A new token may have brought back a retired member, which has lost its consent.
    if (this.joinedWith !== token) {
      if (app.capabilities || !this.hasCheckedVersion) {
        const { capabilities } = app;
        const hello = await coordinator.call<{ extension_version: string }>('heartbeat', { capabilities });
        checkCoordinatorVersion(hello.extension_version);
        this.hasCheckedVersion = true;
      }
      await coordinator.call('accept_workload', { workload_id: token.workloadId });
      this.joinedWith = token;
    }
    const { task, return_in } = await coordinator.call<CheckIn>('check_in', { workload: app.workload });
    this.returnIn = Math.min(return_in ?? 0, 3600);
    if (!task) return emit({ type: 'waiting' });
    if (task.host_id !== token.hostId || task.workload !== app.workload) {
      throw new Error(`refused a task that is meant for Island "${task.host_id}" and workload "${task.workload}"`);
    }
    this.heartbeatSeconds = Math.min(task.config.heartbeat_timeout / 3, 86400);
    await startHeartbeats(coordinator, 1000 * this.heartbeatSeconds, (error) => emit({ type: 'error', error }));
    const watch = setInterval(() => void this.abortIfPaused(turn), 1000);
    const context = { app, coordinator, store, storeKey, download, emit, requireActive };
    await runTask(context, task).finally(() => clearInterval(watch));
  }

  private readonly emit = (event: IslandEvent): void => {
    const status = event.type === 'paused' ? event.reason : event.type === 'waiting' ? event.type : '';
    if (status && status === this.lastStatus) return;
    this.lastStatus = status;
    try {
      if (this.options.onEvent) this.options.onEvent(event);
      else if ('error' in event) console.warn('federated-island:', event.error);
    } catch (error) {
      console.error('federated-island: onEvent failed:', error);
    }
  };
}

// Heartbeats during a task. A synchronous training loop blocks its thread's timers, so a worker thread stands by.
import { type Coordinator, requestInit } from './coordinator.js';

// Each message postpones the worker's next heartbeat, so it only sends while the Island's thread is blocked.
// The source is a string, because bundlers disagree on how a package names a worker's file.
const WORKER_SOURCE = `
  const port = typeof require === 'function' ? require('node:worker_threads').parentPort : self;
  const timers = new Map();
  port.onmessage = ({ data: { id, url, init, ms } }) => {
    clearInterval(timers.get(id));
    timers.delete(id);
    if (url) timers.set(id, setInterval(() => fetch(url, init).then((response) => response.text()).catch(() => {}), ms));
  };
  port.postMessage('ready');`;

interface Thread {
  postMessage(message: object): void;
}
interface NodeThreads {
  Worker: new (source: string, options: object) => Thread & { on(event: string, listener: (value: unknown) => void): void; unref(): void };
}

function startThread(): Promise<Thread> {
  return new Promise((resolve, reject) => {
    const { process } = globalThis as { process?: { getBuiltinModule?(name: string): NodeThreads } };
    const threads = process?.getBuiltinModule?.('node:worker_threads');
    if (threads) {
      const worker = new threads.Worker(WORKER_SOURCE, { eval: true, execArgv: [] });
      worker.on('error', reject);
      worker.on('message', () => {
        worker.unref();
        resolve(worker);
      });
    } else {
      const worker = new Worker(URL.createObjectURL(new Blob([WORKER_SOURCE], { type: 'text/javascript' })));
      worker.onerror = reject;
      worker.onmessage = () => resolve(worker);
    }
  });
}

let sharedThread: Promise<Thread | void> | undefined;

/** Sends a heartbeat at this interval until the coordinator's signal aborts. */
export async function startHeartbeats(coordinator: Coordinator, ms: number, warn: (error: Error) => void): Promise<void> {
  sharedThread ??= startThread().catch((cause) =>
    warn(new Error('could not start the heartbeat worker. Allow "worker-src blob:", or make train yield to the event loop', { cause })),
  );
  const thread = await sharedThread;
  const { signal } = coordinator;
  const id = crypto.randomUUID();
  const postpone = async () => {
    const token = await coordinator.token();
    thread?.postMessage({ id, url: `${coordinator.url}heartbeat`, init: requestInit(token, '{}'), ms: 1.25 * ms });
  };
  signal.throwIfAborted();
  // A failed heartbeat must not interrupt training. The upload reports the same failure if it lasts.
  const timer = setInterval(() => postpone().then(() => coordinator.call('heartbeat')).catch(() => {}), ms);
  signal.addEventListener('abort', () => {
    clearInterval(timer);
    thread?.postMessage({ id });
  });
  await postpone();
}

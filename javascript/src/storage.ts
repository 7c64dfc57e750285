// The state that the tabs and workers of one origin share: the latest update, and a lock.
import type { Store } from './types.js';

async function transact<T>(operation: (updates: IDBObjectStore) => IDBRequest<T>): Promise<T> {
  const database = await new Promise<IDBDatabase>((resolve, reject) => {
    const request = indexedDB.open('federated-island');
    request.onupgradeneeded = () => request.result.createObjectStore('updates');
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(request.error);
  });
  return new Promise<T>((resolve, reject) => {
    const transaction = database.transaction('updates', 'readwrite', { durability: 'strict' });
    const request = operation(transaction.objectStore('updates'));
    transaction.oncomplete = () => resolve(request.result);
    transaction.onabort = () => reject(transaction.error);
  }).finally(() => database.close());
}

export function defaultStore(): Store {
  if (typeof indexedDB === 'undefined') return new Map();
  return {
    get: (key) => transact((updates) => updates.get(key)),
    set: (key, update) => transact((updates) => updates.put(update, key)),
    delete: (key) => transact((updates) => updates.delete(key)),
  };
}

/** Runs the work unless another tab holds the lock, and returns whether it ran. Closing a tab releases its lock. */
export async function tryWithLock(name: string, work: () => Promise<void>): Promise<boolean> {
  const run = () => work().then(() => true);
  const locks: LockManager | undefined = globalThis.navigator?.locks;
  return locks ? locks.request(name, { ifAvailable: true }, (lock) => lock !== null && run()) : run();
}

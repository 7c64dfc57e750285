// Mocks the surroundings of an Island: a coordinator with one task, and IndexedDB. No request is sent.
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { Island } from 'federated-island';

const sha256 = (bytes) => createHash('sha256').update(bytes).digest();
const claims = { host_id: 'app.1', workload: 'digits', workload_id: 7, iat: 0, exp: 86400 };
const model = Float32Array.of(1, 2);

export const { version } = JSON.parse(readFileSync(new URL('../package.json', import.meta.url)));

export const required = {
  url: 'https://coordinator.invalid',
  token: `header.${Buffer.from(JSON.stringify(claims)).toString('base64url')}.signature`,
  workload: 'digits',
  train(weights) {
    weights.w[0] += 0.5;
    return { numSamples: 10, metrics: { loss: 2 } };
  },
};

export const task = {
  kind: 'train', session_id: 'c0ffee', session: 'first', round: 2, round_id: 12, total_rounds: 3,
  host_id: 'app.1', workload: 'digits', version: 4, version_id: 14, parameters: 2,
  model_digest: sha256(sha256(model)).toString('hex'), evaluate: true, epsilon: null, active: null,
  config: { learning_rate: 0.1, local_epochs: 1, batch_size: 8, heartbeat_timeout: 86400, hyperparameters: {} },
};

/** Replaces a global until the test ends. */
export function setGlobal(t, name, value) {
  const original = Object.getOwnPropertyDescriptor(globalThis, name);
  Object.defineProperty(globalThis, name, { value, configurable: true });
  t.after(() => (original ? Object.defineProperty(globalThis, name, original) : delete globalThis[name]));
}

/** Answers the Island's requests, and returns an object that collects the last body of each call. */
export function mockCoordinator(t, overrides = {}) {
  const bodies = {};
  const responses = {
    heartbeat: () => Response.json({ extension_version: version }),
    check_in: () => Response.json({ task, return_in: null }),
    model: () => Response.json({ tensors: [{ name: 'w', shape: [1, 2], trainable: true }] }),
    model_slice: () => new Response(model),
    begin_update: () => Response.json({ status: 'uploading', update_id: 1, present: [] }),
    ...overrides,
  };
  setGlobal(t, 'fetch', async (url, { body }) => {
    const name = new URL(url).pathname.replace('/api/v1/federated/rpc/', '');
    bodies[name] = typeof body === 'string' ? JSON.parse(body) : body;
    return responses[name]?.() ?? Response.json({ status: 'accepted' });
  });
  return bodies;
}

/** Provides existing databases, each as an object with a Map for every object store. */
export function mockIndexedDB(t, databases) {
  const firing = (handler, target) => {
    setImmediate(() => target[handler]?.());
    return target;
  };
  const objectStore = (values) => ({
    get: (key) => firing('onsuccess', { result: structuredClone(values.get(key)) }),
    put: (value, key) => firing('onsuccess', { result: values.set(key, structuredClone(value)) && key }),
    delete: (key) => firing('onsuccess', { result: void values.delete(key) }),
  });
  const connect = (stores) => ({
    transaction: () => firing('oncomplete', { objectStore: (name) => objectStore(stores[name]) }),
    close() {},
  });
  setGlobal(t, 'indexedDB', { open: (name) => firing('onsuccess', { result: connect(databases[name]) }) });
}

/** Runs an Island until its first turn has an outcome, and returns the events by type. */
export async function takeTurn(options = {}) {
  const events = {};
  const onEvent = (event) => {
    events[event.type] = event;
    if (['waiting', 'paused', 'accepted', 'late', 'declined', 'error'].includes(event.type)) island.stop();
  };
  const island = new Island({ ...required, onEvent, ...options });
  await island.run();
  return events;
}

/** Asserts equality, except that objects may have gained members. */
export function assertHas(actual, expected, path = '') {
  if (expected?.constructor !== Object) return assert.deepEqual({ [path]: actual }, { [path]: expected });
  assert.ok(actual, `${path} is missing`);
  for (const [key, value] of Object.entries(expected)) assertHas(actual[key], value, `${path}/${key}`);
}

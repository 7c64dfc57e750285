// These tests hold the package to the options, defaults, events and stored data of version 0.5.0.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CoordinatorError, Island, UsageError } from 'federated-island';
import { assertHas, mockCoordinator, mockIndexedDB, required, setGlobal, takeTurn, task } from '../device.js';

const KEY = 'https://coordinator.invalid/api/v1/federated/rpc/ app.1';
const UPDATE = { delta: Float32Array.of(0.5, 0), numSamples: 10, metrics: { training: { loss: 2 } } };
const STORED = { ...UPDATE, taskKey: `c0ffee 12 train ${task.model_digest}` };

const refuse = (status, code) => () => Response.json({ code }, { status, headers: { 'Retry-After': '3' } });
const idle = { next_task: () => Response.json(null) };
const fail = () => assert.fail('failed on purpose');

test('by default an Island trains, and sends neither an evaluation nor capabilities', async (t) => {
  const sent = mockCoordinator(t);
  const upload = { round: 2, kind: 'train', update: UPDATE };
  const model = { round: 2, version: 4, weights: { w: Float32Array.of(1, 2) } };
  assertHas(await takeTurn(), { model, sending: upload, accepted: upload });
  assertHas(sent.commit_update, { num_samples: 10, metrics: { training: { loss: 2 }, evaluation: undefined } });
  assert.equal(sent.heartbeat?.capabilities, undefined);
});

test('the options accept asynchronous functions', async (t) => {
  const sent = mockCoordinator(t);
  const train = t.mock.fn(async () => ({ numSamples: 3, weights: { w: Float32Array.of(1, 4) } }));
  const evaluate = async ({ w }) => ({ numSamples: 5, metrics: { loss: w[1] } });
  const capabilities = { tags: ['tablet'] };
  const options = { train, evaluate, capabilities, token: async () => required.token, canTrain: async () => true };
  const update = { delta: Float32Array.of(0, 2), numSamples: 3, metrics: { evaluation: { loss: 2, num_examples: 5 } } };
  assertHas(await takeTurn(options), { accepted: { update } });
  assertHas(train.mock.calls[0].arguments[1], { ...task, shapes: { w: [1, 2] }, signal: { aborted: true } });
  assertHas(sent.heartbeat, { capabilities });
});

for (const [pollSeconds, expected] of [[undefined, 20_000], [0.5, 500], [86400, 86_400_000]]) {
  test(`pollSeconds ${pollSeconds} waits ${expected} ms`, async (t) => {
    mockCoordinator(t, idle);
    t.mock.method(Math, 'random', () => 0.5);
    const timers = t.mock.method(globalThis, 'setTimeout', () => {});
    const island = new Island({ ...required, pollSeconds, onEvent: () => setImmediate(() => island.stop()) });
    await island.run();
    assert.equal(timers.mock.calls.at(-1).arguments[1], expected);
  });
}

test('by default errors go to the console', async (t) => {
  mockCoordinator(t);
  const warn = t.mock.method(console, 'warn', () => {});
  const canTrain = () => {
    setImmediate(() => island.stop());
    fail();
  };
  const island = new Island({ ...required, canTrain });
  await island.run();
  assert.match(String(warn.mock.calls[0]?.arguments), /failed on purpose/);
});

test('mistakes throw a UsageError', () => {
  for (const mistake of [{ cantrain: fail }, { pollSeconds: 0 }, { workload: 'another' }]) {
    const isUsageError = (error) => error instanceof UsageError && error.name === 'UsageError';
    assert.throws(() => new Island({ ...required, ...mistake }), isUsageError);
  }
});

test('a refusal is reported as a CoordinatorError', async (t) => {
  mockCoordinator(t, { next_task: refuse(429, '53400') });
  const { error } = (await takeTurn()).error;
  assert.ok(error instanceof CoordinatorError);
  assertHas(error, { name: 'CoordinatorError', status: 429, code: '53400', retryAfterSeconds: 3 });
});

// A tab that still runs 0.5.0 holds the lock of this name.
const locks = { request: async (name, options, run) => run(name === KEY ? null : {}) };
const hiddenPage = Object.assign(new EventTarget(), { hidden: true });
const evaluation = { next_task: () => Response.json({ ...task, kind: 'evaluate' }) };

for (const [expected, { responses, options, globals = {} }] of [
  [{ waiting: {} }, { responses: idle }],
  [{ accepted: { kind: 'evaluate', update: { delta: null } } }, { responses: evaluation }],
  [{ late: { round: 2 } }, { responses: { begin_update: refuse(409, 'stale_round') } }],
  [{ declined: { round: 2, error: {} } }, { options: { train: fail } }],
  [{ paused: { reason: 'app' } }, { options: { canTrain: () => false } }],
  [{ paused: { reason: 'offline', error: {} } }, { responses: { next_task: fail } }],
  [{ paused: { reason: 'token', error: {} } }, { responses: { next_task: refuse(401) } }],
  [{ paused: { reason: 'hidden' } }, { globals: { document: hiddenPage } }],
  [{ paused: { reason: 'other-tab' } }, { globals: { navigator: { locks } } }],
]) {
  test(`the app receives ${JSON.stringify(expected)}`, async (t) => {
    mockCoordinator(t, responses);
    for (const [name, value] of Object.entries(globals)) setGlobal(t, name, value);
    assertHas(await takeTurn(options), expected);
  });
}

for (const [place, use] of Object.entries({
  IndexedDB: (t, updates) => mockIndexedDB(t, { 'federated-island': { updates } }),
  "the app's store": (t, store) => ({ store }),
})) {
  test(`an update that 0.5.0 left in ${place} is sent without training`, async (t) => {
    const sent = mockCoordinator(t);
    assertHas(await takeTurn({ ...use(t, new Map([[KEY, STORED]])), train: fail }), { accepted: { update: UPDATE } });
    assert.deepEqual(sent.put_slice, new Uint8Array(UPDATE.delta.buffer));
  });

  test(`the next update replaces it in ${place}`, async (t) => {
    mockCoordinator(t);
    const updates = new Map([[KEY, { ...STORED, numSamples: 1, taskKey: 'an earlier task' }]]);
    await takeTurn(use(t, updates));
    assertHas(updates.get(KEY), STORED);
  });
}

// Tests the package's options, defaults, events and stored data against a mock coordinator.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CoordinatorError, Island, UsageError } from 'federated-island';
import { assertHas, mockCoordinator, mockIndexedDB, required, setGlobal, takeTurn, task, version } from './device.js';

const KEY = 'https://coordinator.invalid/api/v1/federated/rpc/ app.1';
const UPDATE = { delta: Float32Array.of(0.5, 0), numSamples: 10, metrics: { training: { loss: 2 } } };
const STORED = { ...UPDATE, taskKey: `c0ffee 12 train ${task.model_digest}` };

const otherClaims = { host_id: 'app.2', workload: 'digits', workload_id: 7, iat: 0, exp: 86400 };
const otherToken = `header.${Buffer.from(JSON.stringify(otherClaims)).toString('base64url')}.signature`;

const refuse = (status, code) => () => Response.json({ code }, { status, headers: { 'Retry-After': '3' } });
const checkIn = (answer) => ({ check_in: () => Response.json(answer) });
const idle = checkIn({ task: null });
const fail = () => assert.fail('failed on purpose');

test('by default an Island trains, and sends neither an evaluation nor capabilities', async (t) => {
  const sent = mockCoordinator(t);
  const requests = t.mock.method(globalThis, 'fetch');
  const upload = { round: 2, kind: 'train', update: UPDATE };
  const model = { round: 2, version: 4, weights: { w: Float32Array.of(1, 2) } };
  assertHas(await takeTurn(), { model, sending: upload, accepted: upload });
  const headers = new Headers(requests.mock.calls.at(-1).arguments[1].headers);
  assert.deepEqual(JSON.parse(headers.get('x-federated-metrics')), { training: { loss: 2 } });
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
  mockCoordinator(t, { check_in: refuse(429, '53400') });
  const { error } = (await takeTurn()).error;
  assert.ok(error instanceof CoordinatorError);
  assertHas(error, { name: 'CoordinatorError', status: 429, code: '53400', retryAfterSeconds: 3 });
});

// Another tab holds the lock of this name.
const locks = { request: async (name, options, run) => run(name === KEY ? null : {}) };
const hiddenPage = Object.assign(new EventTarget(), { hidden: true });
const evaluation = checkIn({ task: { ...task, kind: 'evaluate' } });

for (const [expected, { responses, options, globals = {} }] of [
  [{ waiting: {} }, { responses: idle }],
  [{ accepted: { kind: 'evaluate', update: { delta: null } } }, { responses: evaluation }],
  [{ late: { round: 2 } }, { responses: { submit_update: refuse(409, 'stale_round') } }],
  [{ declined: { round: 2, error: {} } }, { options: { train: fail } }],
  [{ paused: { reason: 'app' } }, { options: { canTrain: () => false } }],
  [{ paused: { reason: 'offline', error: {} } }, { responses: { check_in: fail } }],
  [{ paused: { reason: 'token', error: {} } }, { responses: { check_in: refuse(401) } }],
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
  test(`an update that was left in ${place} is sent without training`, async (t) => {
    const sent = mockCoordinator(t);
    assertHas(await takeTurn({ ...use(t, new Map([[KEY, STORED]])), train: fail }), { accepted: { update: UPDATE } });
    assert.deepEqual(sent.submit_update, new Uint8Array(UPDATE.delta.buffer));
  });

  test(`the next update replaces it in ${place}`, async (t) => {
    mockCoordinator(t);
    const updates = new Map([[KEY, { ...STORED, numSamples: 1, taskKey: 'an earlier task' }]]);
    await takeTurn(use(t, updates));
    assertHas(updates.get(KEY), STORED);
  });
}

test('a small update is one request', async (t) => {
  const sent = mockCoordinator(t);
  const requests = t.mock.method(globalThis, 'fetch');
  assertHas(await takeTurn(), { accepted: { round: 2 } });
  assertHas(sent, { check_in: { workload: 'digits' }, begin_update: undefined });
  assert.deepEqual(sent.submit_update, new Uint8Array(Float32Array.of(0.5, 0).buffer));
  const headers = new Headers(requests.mock.calls.at(-1).arguments[1].headers);
  assertHas(Object.fromEntries(headers), { 'x-federated-round': '12', 'x-federated-samples': '10' });
  assertHas(JSON.parse(headers.get('x-federated-metrics')), { training: { loss: 2 } });
});

test('train receives local_steps', async (t) => {
  mockCoordinator(t, checkIn({ task: { ...task, config: { ...task.config, local_steps: 3 } } }));
  const train = t.mock.fn(required.train);
  await takeTurn({ train });
  assert.equal(train.mock.calls[0].arguments[1].config.local_steps, 3);
});

for (const [seconds, expected] of [[null, 20_000], [5, 20_000], [480, 480_000], [86400, 3_600_000]]) {
  test(`return_in ${seconds} waits ${expected} ms`, async (t) => {
    mockCoordinator(t, checkIn({ task: null, return_in: seconds }));
    t.mock.method(Math, 'random', () => 0.5);
    const timers = t.mock.method(globalThis, 'setTimeout', () => {});
    const island = new Island({ ...required, onEvent: () => setImmediate(() => island.stop()) });
    await island.run();
    assert.equal(timers.mock.calls.at(-1).arguments[1], expected);
  });
}

test('the token function has 30 seconds to return', async (t) => {
  mockCoordinator(t);
  const timers = t.mock.method(globalThis, 'setTimeout', () => {});
  const token = () => new Promise(() => setImmediate(timers.mock.calls.at(-1).arguments[0]));
  assertHas(await takeTurn({ token }), { paused: { reason: 'token' } });
  assert.equal(timers.mock.calls[0].arguments[1], 30_000);
});

test("another device's token discards the task", async (t) => {
  const answers = [{ task }, { task: null }];
  const sent = mockCoordinator(t, { check_in: () => Response.json(answers.shift()) });
  const store = new Map();
  const train = (weights) => {
    island.setToken(otherToken);
    return required.train(weights);
  };
  const onEvent = ({ type }) => ['waiting', 'accepted', 'error'].includes(type) && island.stop();
  const island = new Island({ ...required, train, store, onEvent });
  await island.run();
  assertHas(sent, { submit_update: undefined, begin_update: undefined });
  assert.deepEqual([answers.length, store.size], [0, 0]);
});

const runs = (extension_version) => ({ heartbeat: () => Response.json({ extension_version }) });
const [major, minor] = version.split('.').map(Number);

test('an older coordinator ends the run before the device consents', async (t) => {
  const sent = mockCoordinator(t, runs('0.9.7'));
  const message = `the coordinator runs version 0.9.7, which is older than this package (${version}); `
    + 'ask its administrator to upgrade it first';
  await assert.rejects(takeTurn(), { name: 'UsageError', message });
  assert.deepEqual(Object.keys(sent), ['heartbeat']);
});

for (const newer of [`${major}.${minor}.0`, `${major}.${minor + 100}.0`, `${major + 1}.0.0`]) {
  test(`a coordinator of ${newer} is accepted`, async (t) => {
    mockCoordinator(t, runs(newer));
    assertHas(await takeTurn(), { accepted: { round: 2 } });
  });
}

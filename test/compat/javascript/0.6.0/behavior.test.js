// These tests hold the package to the behavior that version 0.6.0 added. Its stored data are those of 0.5.0.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Island } from 'federated-island';
import { assertHas, mockCoordinator, required, takeTurn, task } from '../device.js';

const checkIn = (answer) => ({ check_in: () => Response.json(answer) });
const otherClaims = { host_id: 'app.2', workload: 'digits', workload_id: 7, iat: 0, exp: 86400 };
const otherToken = `header.${Buffer.from(JSON.stringify(otherClaims)).toString('base64url')}.signature`;

test('a coordinator of 0.6.0 gets a small update in one request', async (t) => {
  const sent = mockCoordinator(t, checkIn({ task, return_in: null }));
  const requests = t.mock.method(globalThis, 'fetch');
  assertHas(await takeTurn(), { accepted: { round: 2 } });
  assertHas(sent, { check_in: { workload: 'digits' }, next_task: undefined, begin_update: undefined });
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

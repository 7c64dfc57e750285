// The package in Node, against a real coordinator. Faults are injected by wrapping fetch.
import { once } from 'node:events';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { expect } from '@playwright/test';
import { Island, type IslandEvent, type IslandOptions } from '../../../javascript/src/index';
import { acceptedUpdates, cleanups, completed, deviceToken, folder, lastSeen, newHost, newWorkload, read, sql, startSession, test, url } from './support';

const realFetch = fetch;
test.afterEach(() => void (globalThis.fetch = realFetch));

/** Passes each response through `change`, and returns the growing list of calls. */
function intercept(change: (call: string, response: Response, nth: number) => Response | Promise<Response>): string[] {
  const calls: string[] = [];
  globalThis.fetch = async (input, init) => {
    const call = String(input).match(/rpc\/(\w+)/)![1]!;
    calls.push(call);
    return change(call, await realFetch(input, init), calls.filter((name) => name === call).length);
  };
  return calls;
}

const changeTasks = (members: object, config: object = {}) => intercept(async (call, response) => {
  const task = call === 'check_in' && (await response.clone().json()).task;
  return task ? Response.json({ task: { ...task, ...members, config: { ...task.config, ...config } } }) : response;
});

function start(options: Partial<IslandOptions> = {}, config: object = {}, host = newHost()) {
  const workload = options.workload ?? newWorkload();
  const events: IslandEvent[] = [];
  const received: number[] = [];
  const island = new Island({
    url, workload, token: () => deviceToken(host, workload), pollSeconds: 0.2, onEvent: (event) => events.push(event),
    train(weights) {
      received.push(weights.a![0]!);
      for (const values of Object.values(weights)) values.fill(10);
      return { numSamples: 80, metrics: { loss: 1, undefined_loss: NaN } };
    },
    ...options,
  });
  const running = island.run();
  cleanups.push(() => island.stop(), () => running);
  const saw = (event: Record<string, unknown>) => expect.poll(() => events).toContainEqual(expect.objectContaining(event));
  return { island, host, events, received, saw, session: startSession(workload, [host], config) };
}
const errorWith = (text: string) => expect.objectContaining({ message: expect.stringContaining(text) });

test('the package is small, has no dependencies, and is offered below /get/', async () => {
  const manifest = JSON.parse(read('examples/phones/node_modules/federated-island/package.json'));
  expect(readFileSync('../../federated.control', 'utf8')).toContain(`default_version = '${manifest.version}'`);
  expect(readdirSync(`${folder}/examples/phones/node_modules`).filter((name) => name[0] !== '.')).toEqual(['federated-island']);
  const tarball = `federated-island-${manifest.version}.tgz`;
  expect(statSync(`${folder}/http/get/${tarball}`).size).toBeLessThanOrEqual(15_000);
  expect(await (await fetch(`${url}/get/`)).text()).toContain(`npm install ${url}/get/${tarball}`);
  expect(read('http/get/SHA256SUMS')).toContain(tarball);
});

test('mistakes in the options are named', async () => {
  const good = { url, workload: 'digits', token: await deviceToken(newHost(), 'digits'), train: () => ({ numSamples: 1 }) };
  const mistakes: [object, string][] = [
    [{ url: 'http://coordinator.invalid' }, 'must begin with https://'],
    [{ token: read('creator/group-token') }, 'not a device token'],
    [{ token: 'nonsense' }, 'malformed'],
    [{ workload: 'letters' }, 'covers workload "digits"'],
    [{ train: undefined }, '"train" must have type function'],
    [{ cantrain: () => false }, '"cantrain" is not known'],
    [{ pollSeconds: 0 }, 'but is 0'],
  ];
  for (const [mistake, message] of mistakes) expect(() => new Island({ ...good, ...mistake })).toThrow(message);
  await expect(new Island({ ...good, token: () => read('creator/group-token') }).run()).rejects.toThrow('not a device token');
});

test('a damaged download and lost responses cost no second training', async () => {
  const calls = intercept(async (call, response, nth) => {
    if (nth === 1 && call === 'model_slice') return new Response(new Float32Array(await response.arrayBuffer()).fill(7, 0, 1));
    if (nth === 1 && call === 'model') return new Response('<h1>Bad Gateway</h1>', { status: 502 });
    if (nth === 1 && /update|put_slice/.test(call)) throw new TypeError('the connection was lost');
    return response;
  });
  const { session, received, saw } = start({ workload: newWorkload({ a: new Float32Array(270_000).fill(1) }) });
  await completed(session);
  await saw({ type: 'error', error: errorWith('does not match its digest') });
  await saw({ type: 'paused', reason: 'offline' });
  expect(received).toEqual([1]);
  expect(calls.filter((call) => call === 'put_slice')).toHaveLength(2);
  expect(acceptedUpdates(session)).toMatchObject([{ counted_samples: 50 }]);
});

test('heartbeats continue while train blocks the thread', async () => {
  changeTasks({}, { heartbeat_timeout: 1 });
  const seen = new Set<string>();
  const { session, host } = start({
    train() {
      for (let n = 0; n < 200 && seen.add(lastSeen(host)).size < 3; n++) sql('SELECT pg_sleep(0.3)');
      return { numSamples: 1 };
    },
  });
  await completed(session);
  expect(seen.size).toBe(3);
});

for (const source of ['string', 'function']) {
  test(`an expired token pauses the upload until the app gives a new one: ${source}`, async () => {
    const host = newHost(), workload = newWorkload();
    let trainings = 0;
    const train = () => {
      sql(`UPDATE federated.tokens SET expires_at = now() WHERE host_id = '${host}'`);
      return { numSamples: ++trainings };
    };
    const { island, session, saw } = start({ workload, train, ...(source === 'string' && { token: await deviceToken(host, workload) }) }, {}, host);
    await saw({ type: 'paused', reason: 'token' });
    if (source === 'string') island.setToken(await deviceToken(host, workload));
    await completed(session);
    expect(trainings).toBe(1);
  });
}

test('the app decides when it trains, and when the update is sent', async () => {
  const calls = intercept((_, response) => response);
  let allowed = false, refusals = 0;
  const { session, saw } = start({
    canTrain: () => allowed || ++refusals < 0,
    async train(_, { signal }) {
      allowed = false;
      await once(signal, 'abort');
      return { numSamples: 1 };
    },
  });
  await saw({ type: 'paused', reason: 'app' });
  expect(calls).toEqual([]);
  [allowed, refusals] = [true, 0];
  await expect.poll(() => refusals).toBeGreaterThan(3);
  expect(calls).not.toContain('submit_update');
  allowed = true;
  await completed(session);
});

test('a failed training declines the task, and its message stays on the device', async () => {
  const failures: [string, string, IslandOptions['train']][] = [
    ['private note', 'train function threw an error', () => Promise.reject(new Error('private note'))],
    ['numSamples must be', 'an invalid result', () => ({ numSamples: 0 })],
    ['"weight" is not known', 'an invalid result', () => ({ numSamples: 1, weight: {} })],
    ['must be a number', 'an invalid result', () => ({ numSamples: 1, metrics: { note: 'private' as never } })],
    ['contains NaN', 'non-finite weights', (weights) => ({ numSamples: weights.a!.fill(NaN).length })],
    ['Float32Array of 2 values', 'wrong tensors', () => ({ numSamples: 1, weights: { a: new Float32Array(3) } })],
  ];
  for (const [message, reason, train] of failures) {
    const { host, saw, island } = start({ train });
    await saw({ type: 'declined', error: errorWith(message) });
    await expect.poll(() => sql(`SELECT t.reason FROM federated.tasks t JOIN federated.islands i ON i.id = t.island_id WHERE host_id = '${host}'`))
      .toMatch(new RegExp(`${reason}$`));
    island.stop();
  }
  await start({}, { algorithm: 'fed_nova' }).saw({ type: 'declined', error: errorWith('local_steps') });
});

for (const [message, members, config] of [
  ['secure aggregation', { secagg: {} }, {}],
  ['local noise', {}, { dp_mode: 'local' }],
  ['drift correction', { correction: {} }, {}],
  ['meant for Island "other"', { host_id: 'other' }, {}],
] as const) {
  test(`it refuses a task that the coordinator should not have given: ${message}`, async () => {
    const calls = changeTasks(members, config);
    await start().saw({ error: errorWith(message) });
    expect(calls).not.toContain('model');
  });
}

for (const [config, delta] of [
  [{ train_turns: ['a', 'b'] }, [9, 8, 0]],
  [{ dp_sigma: 1, dp_divisor: 1, intermittent: true }, [9, 8, 7]],
  [{ buffer_size: 1, update_encoding: 'int8', download_encoding: 'f16' }, [9, 8, 7]],
] as const) {
  test(`it trains with ${JSON.stringify(config)}`, async () => {
    const { session, saw } = start({ evaluate: ({ a }) => ({ numSamples: 5, metrics: { loss: a!.fill(2)[0]! } }) }, config);
    await completed(session);
    const metrics = { evaluation: { loss: 2, num_examples: 5 }, training: { loss: 1 } };
    await saw({ type: 'accepted', update: { delta: Float32Array.from(delta), numSamples: 80, metrics } });
  });
}

test('a small update is one request, with any metric name, and its count outlasts the evaluation', async () => {
  const calls = intercept((_, response) => response);
  const { session } = start({ train: () => ({ numSamples: 40, metrics: { größe: 1 } }) });
  await completed(session);
  expect(calls.filter((call) => /update|put_slice/.test(call))).toEqual(['submit_update']);
  const { participants, rounds } = JSON.parse(sql(`SELECT federated_session('${session}')`));
  expect([participants[0].total_samples, rounds[0].training]).toEqual([40, { größe: 1 }]);
});

test('a device returns no earlier than it is told', async () => {
  const times: number[] = [];
  intercept((call, response) =>
    call === 'check_in' && times.push(Date.now()) === 1 ? Response.json({ task: null, return_in: 2 }) : response);
  await completed(start().session);
  expect(times[1]! - times[0]!).toBeGreaterThan(1900);
});

test('a download keeps its slices', async () => {
  intercept((call, response, nth) => (call === 'model_slice' && nth % 2 ? Promise.reject(new TypeError()) : response));
  await completed(start({ workload: newWorkload({ a: new Float32Array(600_000) }) }).session);
});

for (const kind of ['string', 'function']) {
  test(`after another device's token as a ${kind}, nothing is kept or sent under the old name`, async () => {
    const [workload, other, store] = [newWorkload(), newHost(), new Map()];
    const token = await deviceToken(other, workload);
    const train = () => (island.setToken(kind === 'string' ? token : () => token), { numSamples: 42 });
    const { island, session }: ReturnType<typeof start> = start({ workload, store, train });
    await expect.poll(() => lastSeen(other)).not.toBe('');
    expect([acceptedUpdates(session), store.size]).toEqual([[], 0]);
  });
}

test('setToken frees an Island whose token function hangs', async () => {
  const workload = newWorkload();
  const { island, host, session } = start({ workload, token: () => new Promise(() => {}) });
  island.setToken(await deviceToken(host, workload));
  await completed(session);
});

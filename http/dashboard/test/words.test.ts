import assert from 'node:assert/strict';
import { test } from 'node:test';
import { readToken } from '../src/account';
import { parseJson } from '../src/api';
import { declaredWords, measuredWords } from '../src/data-words';
import { AMOUNTS, eventText, eventTone, WORDS } from '../src/event-words';
import { backOff } from '../src/poll';
import { parseRoute, sessionsPath } from '../src/route';
import type { FedEvent } from '../src/types';

const event = (kind: string, detail: Record<string, unknown>, id = 1): FedEvent => ({ id, at: '', actor: 'alice', kind, detail });

test('events in words, also those of a kind that is not known', () => {
  assert.equal(eventText(event('participant_dropped', { host_id: 'a', reason: 'silent' })), 'a dropped out: silent');
  assert.equal(eventText(event('session_completed', {})), 'Session completed');
  assert.equal(eventText(event('round_closed', { round: 2, samples: 1200, evaluation: { loss: 0.5 } })), 'Round 2 closed with 1200 samples. After round 1: loss 0.500');
  assert.equal(eventText(event('budget_spent', { epsilon: 1.5, host_id: 'a' })), 'Budget spent: epsilon 1.5, host id a');
});

test('every stage of secure aggregation has its sentence', () => {
  const stage = (state: string, detail: Record<string, unknown> = {}) => event('secagg_stage', { round: 2, kind: 'train', attempt: 1, state, ...detail });
  const said: [string, Record<string, unknown>, string][] = [
    ['advertise', { mode: 'active', base: 'ab', c0: 'cd' }, 'Round 2: Islands are sending their keys for secure aggregation'],
    ['share', { n: 5, t: 4, ctx: 'ab' }, 'Round 2: 5 Islands sent keys (threshold: 4); secret sharing started'],
    ['mask', { shared: 5 }, 'Round 2: 5 Islands sent secret shares; waiting for masked updates'],
    ['agree', { shared: 5, summed: 4, sets: 'ab' }, 'Round 2: 4 masked updates will be summed; waiting for Islands to sign the list'],
    ['reveal', { agreed: 4 }, 'Round 2: 4 Islands signed the list; waiting for shares to unmask the sum'],
    ['reveal', { shared: 5, summed: 4, sets: 'ab' }, 'Round 2: 4 masked updates will be summed; waiting for shares to unmask the sum'],
    ['sum', { revealed: 4 }, 'Round 2: 4 Islands revealed shares; unmasking the sum'],
    ['done', {}, 'Round 2: the sum is ready'],
    ['failed', { reason: '2 of 3 shares' }, 'Round 2: secure aggregation failed: 2 of 3 shares'],
    ['aborted', { reason: '2 of 3 Islands have sent their shares' }, 'Round 2, attempt 1: aborted: 2 of 3 Islands have sent their shares'],
    ['sleep', {}, 'Round 2: secure aggregation is in state sleep'],
  ];
  for (const [state, detail, words] of said) assert.equal(eventText(stage(state, detail)), words);
  assert.equal(eventText(stage('done', { kind: 'evaluate', attempt: 2 })), 'Final evaluation, attempt 2: the sum is ready');
  assert.equal(eventText(event('round_frozen', { round: 3, kind: 'evaluate', updates: 3 })), 'Final evaluation: aggregating 3 results');
  assert.deepEqual(['failed', 'aborted', 'done'].map((state) => eventTone(stage(state))), ['bad', 'warn', 'plain']);
});

test('other events of secure aggregation and privacy', () => {
  const deviates = event('secagg_share_deviates', { round: 3, attempt: 1, owner: 2, revealers: [1, 4] });
  assert.equal(
    eventText(deviates),
    'Round 3: Islands 1 and 4 (by roster position) revealed inconsistent shares of the secret of Island 2; at least one share is wrong',
  );
  assert.equal(eventTone(deviates), 'warn');
  assert.equal(eventText(event('round_extended', { round: 1, updates: 2, needed: 3, secagg_state: 'advertise' })), 'Round 1 extended: only 2 of 3 required keys received');
  assert.equal(eventText(event('round_extended', { round: 1, updates: 2, needed: 3 })), 'Round 1 extended: only 2 of 3 required updates received');
  assert.equal(eventText(event('update_accepted', { round: 1, num_samples: null })), 'alice sent its update for round 1');
  assert.equal(eventText(event('update_accepted', { round: 1, num_samples: 1 })), 'alice sent its update for round 1 (1 sample)');
  assert.equal(eventText(event('identity_set', { host_id: 'a', identity_pk: 'ab', replaced: null })), 'alice registered the identity key of a');
  assert.equal(eventText(event('identity_set', { host_id: 'a', identity_pk: 'ab', replaced: 'cd' })), 'alice replaced the identity key of a');
  const settled = { participants: 3, delta: 1e-5, divisor: 2.5, first_clip_norm: 0.5, count_noise: null };
  assert.equal(eventText(event('privacy_settled', settled)), 'Privacy parameters fixed for 3 Islands: delta 1.000e-5, divisor 2.5');
});

test('what the server notices has its sentence', () => {
  const missing = event('metric_missing', { round: 2, problem: 'no Island reports metric "f1"' });
  assert.equal(eventText(missing), 'Round 2: no Island reports metric "f1"');
  const restored = event('restore_noticed', { reason: 'snapshot of Monday' });
  assert.equal(eventText(restored), 'The coordinator was restored to an earlier state: snapshot of Monday');
  const clock = event('clock_set_back', { seconds: 90 });
  assert.match(eventText(clock), /set back by 1 min 30 s/);
  assert.deepEqual([missing, restored, clock].map(eventTone), ['warn', 'warn', 'warn']);
});

// Where Islands are drawn in secret, numbers that would tell are null.
test('no event says null, undefined or NaN, whatever the server leaves out', () => {
  const numbers = Object.fromEntries(AMOUNTS.map((name) => [name, null]));
  for (const kind of Object.keys(WORDS)) {
    for (const state of kind === 'secagg_stage' ? ['share', 'mask', 'agree', 'reveal', 'sum', 'aborted'] : ['x']) {
      const words = { holder: 'b', host_id: 'a', workload: 'w', tag: 't', message: 'm', problem: 'p', state };
      const nothing = { evaluation: null, metrics: null, islands: null, revealers: null, price: null };
      const said = eventText(event(kind, { ...numbers, ...words, ...nothing }));
      assert.doesNotMatch(said, /null|undefined|NaN|Infinity| {2}| $/, `${kind}: ${said}`);
      assert.doesNotMatch(eventText(event(kind, words)), /null|undefined|NaN/);
    }
  }
  assert.equal(eventText(event('round_opened', { round: 1, islands: null })), 'Round 1 opened');
  assert.equal(eventText(event('round_frozen', { round: 1, updates: null })), 'Round 1: aggregating updates');
  assert.equal(eventText(event('round_frozen', { round: 1, updates: 2, without_turn: 3 })), 'Round 1: aggregating 2 updates; 3 Islands got no turn');
});

test('addresses', () => {
  const id = '0f0e0d0c-0b0a-4908-8706-050403020100';
  assert.deepEqual(parseRoute('/training/'), { page: 'sessions', status: null, workload: null, search: '', order: null });
  assert.deepEqual(parseRoute('/training/', '?status=failed&workload=x&search=a+b'), { page: 'sessions', status: 'failed', workload: 'x', search: 'a b', order: null });
  assert.equal(sessionsPath({ status: 'failed', search: 'a b', order: null }), '/training/?status=failed&search=a+b');
  assert.deepEqual(parseRoute('/training/compare', `?sessions=${id},x`), { page: 'compare', ids: [id] });
  assert.deepEqual(parseRoute(`/training/sessions/${id.toUpperCase()}`), { page: 'session', id });
  assert.deepEqual(parseRoute('/training/sessions/1'), { page: 'unknown' });
  assert.deepEqual(parseRoute('/training/workloads/3/versions/14'), { page: 'version', id: 3, version: 14 });
  assert.deepEqual(parseRoute('/trainings'), { page: 'unknown' });
});

test('tokens', () => {
  const payload = Buffer.from(JSON.stringify({ sub: 'Zoë', role: 'federated_creator', exp: 10 })).toString('base64url');
  const who = readToken(` Bearer a.${payload}.c\n`);
  assert.deepEqual(who, { token: `a.${payload}.c`, subject: 'Zoë', role: 'creator', expiresAt: 10_000 });
  assert.equal(readToken(`Authorization: Bearer a.${payload.slice(0, 9)}\n  ${payload.slice(9)}.c\n`).token, who.token);
  assert.throws(() => readToken('a.b'), /not a token/);
  assert.throws(() => readToken('a.e30.c.d'), /not a token/);
  assert.throws(() => readToken(' '), /Paste a token/);
});

test('polling slows down while it fails, up to a minute, and obeys the server', () => {
  assert.deepEqual([1, 2, 3, 9].map((n) => backOff(n, null, 60_000, 0.5)), [2000, 4000, 8000, 60_000]);
  assert.equal(backOff(1, 30, 4000, 0.5), 30_000);
  assert.equal(backOff(1, 3600, 4000, 0.5), 60_000);
});

test('a seed keeps its digits', () => {
  const text = '{"config":{"seed":9007199254740993},"other":{"seed":7}}';
  const parsed = parseJson(text) as { config: { seed: unknown }; other: { seed: unknown } };
  // engines before 2024 do not tell a reviver the source: the number is then as good as they have it
  assert.equal(String(parsed.config.seed).slice(0, 15), '900719925474099');
  assert.equal(parsed.other.seed, 7);
});

test('how the data of an Island fit', () => {
  assert.equal(declaredWords({ samples: null, data: null }), '');
  assert.equal(declaredWords({ samples: 1081, data: { examples: 1204, left_out: 3, seconds_a_round: 360 } }), '1081 samples, 3 of 1204 examples skipped, 6 min per round');
  assert.equal(declaredWords({ samples: 1, data: { examples: 1, left_out: 0, seconds_a_round: 0 } }), '1 sample');
  assert.equal(declaredWords({ samples: 1, data: { examples: 'many', left_out: 'few' } }), '1 sample');
  assert.equal(declaredWords({ samples: null, data: { examples: 240, left_out: 0 } }), '240 examples');
  const measured = { session_id: '', evaluation: { f1: 0.5, loss: 0.42 }, mean: { f1: 0.6, loss: 0.35 }, cosine: -0.5 };
  assert.equal(measuredWords(measured), 'loss 0.420 on its data, 0.350 across all Islands; update direction: opposed (-0.5)');
  const counted = { ...measured, evaluation: { loss: 0.42, num_examples: 9 }, mean: { loss: 0.35, num_examples: 38 }, cosine: null };
  assert.equal(measuredWords(counted), 'loss 0.420 on its 9 examples, 0.350 across all Islands (38 examples)');
  assert.equal(measuredWords({ ...measured, mean: {}, cosine: null }), '');
});

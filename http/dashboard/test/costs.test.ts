import assert from 'node:assert/strict';
import { test } from 'node:test';
import { directionWords, judge, influenceWords } from '../src/contribution-words';
import { creditsCost, privacyCost } from '../src/cost-words';
import { roundedUp } from '../src/format';
import type { SessionPlan } from '../src/types';

test('epsilon is never stated too small', () => {
  assert.deepEqual([4.3771, 12.001, 0.12345, 0].map((value) => roundedUp(value)), [4.38, 12.1, 0.124, 0]);
  assert.deepEqual([7.0774, 6.573, 9.9999].map((value) => roundedUp(value, 4)), [7.078, 6.573, 10]);
});

const plan: SessionPlan = {
  total_rounds: 10, config: {}, ready: ['a', 'b', 'c'], participants: 3, credits: null, privacy: null,
};

test('what privacy costs, with and without a budget', () => {
  const cost = { epsilon: 4.3771, rounds: 10, best_posterior: 0.988, warning: null, notices: null };
  assert.deepEqual(privacyCost(cost, plan), [
    '10 rounds with 3 Islands will spend epsilon 4.378. Lower values mean stronger privacy.',
    'An attacker’s confidence in a guess about one Island can rise from 50% to 98.8%.',
  ]);
  assert.equal(privacyCost({ ...cost, rounds: 5 }, plan)[1], 'The session will end after 5 of 10 rounds, because another round would exceed the epsilon budget.');
});

test('what credits are reserved, and how far they go', () => {
  const cost = { price: { per_round: 1.5 }, reserved: 45, expected: 45, rounds: 10, balance: null };
  assert.deepEqual(creditsCost(cost, plan), [
    'Islands earn 1.5 per update.',
    '10 rounds with 3 Islands can cost up to 45 credits.',
    '45 credits are reserved at the start. Unspent credits are refunded at the end.',
  ]);
  const short = creditsCost({ ...cost, reserved: 20, expected: 20, rounds: 4, balance: 12_000 }, plan);
  assert.equal(short[2], 'The session will end after 4 of 10 rounds, when its budget is used up.');
  assert.equal(short.at(-1), 'Your balance is 12\u202f000 credits.');
});

test('contributions in words', () => {
  assert.deepEqual([0.954, 0, -1].map(directionWords), ['aligned (0.95)', 'orthogonal (0)', 'opposed (-1)']);
  assert.deepEqual([0, 0.18, 1.8349].map(influenceWords), ['0%', '18%', '183%']);
});

test('a contribution is remarked on only if something is wrong', () => {
  const row = (host_id: string, cosine: number, norm_share: number) => ({ round: 1, host_id, cosine, norm_share, leave_one_out: 1.11 });
  const healthy = [row('a', 0.6, 0.5), row('b', 0.5, 0.2), row('c', 0.3, 0.3)];
  assert.equal(judge(healthy).isGood, true);
  assert.match(judge([...healthy, row('d', -0.4, 0.1), row('e', -0.2, 0.1)]).text, /^Updates from d and e point away/);
  assert.match(judge([...healthy, row('d', 0.9, 0.8)]).text, /^d dominated this round/);
});

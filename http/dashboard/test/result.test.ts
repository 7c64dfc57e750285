import assert from 'node:assert/strict';
import { test } from 'node:test';
import { evaluationsCsv } from '../src/csv';
import { withEvaluators } from '../src/evaluators';
import { eventText } from '../src/event-words';
import { listsAll, participantCount, readyCount } from '../src/counts';
import { earlierRoundWords, reasonWords, resultOf as shown } from '../src/result';
import { allLabels, labelCounts, ownSites, type Site } from '../src/sites';
import type { Metrics, Outcome, Round, Session, Version } from '../src/types';
import { absencesOf, secondsLeft, timeLeftWords, waitingFor } from '../src/waiting';

// Round n evaluates version n.
const rounds = (...evaluations: Metrics[]): Round[] =>
  evaluations.map((evaluation, place) => {
    const isLast = place === evaluations.length - 1;
    return { round: isLast ? place : place + 1, kind: isLast ? 'evaluate' : 'train', state: 'closed', updates: 2, base_version_id: place + 1, evaluation, training: {} } as Round;
  });
const session = (given: object): Session => ({ id: 'x', name: 'A', status: 'completed', config: {}, base_version: 1, participants: [{ host_id: 'a' }, { host_id: 'b' }], ...given }) as unknown as Session;
const version = (number: number) => ({ version: number, version_id: number }) as Version;
const BETTER = { verdict: 'better', certain: true, became_current: true, code: 'accepted', metric: 'loss' };

function resultOf(ended: Session, result: Version, changes: Partial<Outcome> = {}) {
  const outcome = { ...BETTER, headline: 'Version 2 is better than version 1', ...changes };
  return shown({ ...ended, outcome }, outcome, result);
}

test('the result says whether it is better, on how many examples, and with which privacy', () => {
  assert.deepEqual(resultOf(session({ rounds: rounds({ accuracy: 0.2 }, { accuracy: 0.5, num_examples: 100 }) }), version(2)), {
    tone: 'good',
    headline: 'Version 2 is better than version 1',
    sentence: 'Accuracy rose from 0.200 to 0.500 (95% CI 0.404 to 0.596) on 100 examples at 2 Islands, after training without differential privacy or secure aggregation.',
    caveats: [],
  });
});

test('a chat model is compared with its base in token accuracy and exact matches', () => {
  const base = { loss: 2, token_accuracy: 0.4, exact_match: 0.1 };
  const trained = { loss: 1, token_accuracy: 0.7, exact_match: 0.25, num_examples: 40 };
  const { sentence } = resultOf(session({ rounds: rounds(base, trained) }), version(2));
  assert.match(sentence, /^Loss fell .*, token.accuracy rose from 0\.400 to 0\.700,? and exact.match rose/);
  assert.match(sentence, /from 0\.100 to 0\.250 on 40 examples/);
});

test('the tone follows the outcome, whatever the figures and the wording', () => {
  const ended = session({ rounds: rounds({ loss: 1 }, { loss: 9 }), reason: 'The current version stays' });
  const tone = (changes: Partial<Outcome>) => resultOf(ended, version(2), changes).tone;
  assert.equal(tone({}), 'good');
  for (const changes of [{ certain: false }, { verdict: 'about_the_same' }]) assert.equal(tone(changes), 'plain');
  for (const verdict of ['worse', 'no_better', 'not_converged']) assert.equal(tone({ verdict }), 'warn');
  assert.equal(tone({ became_current: false }), 'warn');
  assert.match(resultOf(ended, version(2), { median_change: -0.5 }).sentence, /median .* in loss: .0\.500\.$/);
  assert.match(resultOf(ended, version(2), { against: 'constant' }).sentence, /^Loss is 9/);
});

test('a model that only predicts the most common class is no success', () => {
  const { tone, caveats } = resultOf(session({ config: { best_metric: 'loss' }, rounds: rounds({ loss: 1 }, { loss: 0.2, accuracy: 0.947, majority_accuracy: 0.947 }) }), version(2));
  assert.equal(tone, 'warn');
  assert.match(caveats[0]!, /most common class has an accuracy of 0\.947/);
});

test('an evaluation by fewer Islands is marked', () => {
  const [base, last] = rounds({ loss: 1 }, { loss: 0.5 });
  const { sentence } = resultOf(session({ rounds: [base, { ...last, updates: 1 }], secure_aggregation: { mode: 'active' } }), version(2));
  assert.equal(sentence, 'Loss fell from 1.000 to 0.500 at 1 of 2 Islands, after training with secure aggregation, but without differential privacy.');
});

test('an Island that sent an update without an evaluation has not evaluated', () => {
  const closed = session({ rounds: rounds({ loss: 1 }, { loss: 0.5 }).map((round, place) => ({ ...round, closed_at: at(place) })) });
  const evaluation = (session_id: string, islands: string[] | null) => ({ session_id, session: '', at: at(1), original: true, metrics: {}, islands });
  const resultWith = (...evaluations: ReturnType<typeof evaluation>[]) => resultOf(withEvaluators(closed, evaluations), version(2));
  assert.match(resultWith(evaluation('x', ['a'])).sentence, / at 1 of 2 Islands,/);
  assert.match(resultWith(evaluation('other', ['a']), evaluation('x', null)).sentence, / at 2 Islands,/);
});

test('a regression has its error in the unit of the target', () => {
  const { sentence } = resultOf(session({ rounds: rounds({ loss: 0.2, mae: 16 }, { loss: 0.02, mae: 4.1843 }) }), version(2));
  assert.match(sentence, /^Loss fell from 0\.200 to 0\.020 and MAE fell from 16\.0 to 4\.184 at/);
});

test('a result from an earlier round says so', () => {
  const best = session({ config: { publish: 'best' }, rounds: rounds({ loss: 1 }, { loss: 0.5 }, { loss: 0.7 }) });
  best.outcome = BETTER;
  assert.match(earlierRoundWords(best, version(2)), /^Version 2 is the model after round 1, which had the best loss\./);
  assert.equal(earlierRoundWords(best, version(3)), '');
});

test('a reason names a button instead of SQL, and does not quote each Island', () => {
  const words = (reason: object) => reasonWords(session({ reason_details: [reason] }));
  const hint = 'It stays; federated_rollback(1, 2) changes that';
  assert.equal(words({ text: 'it is worse', hint }), 'It is worse. It stays; a button in “Lineage” changes that.');
  assert.equal(words({ text: '2 are out (a: full)', brief: '2 are out', causes: { a: 'full' } }), '2 are out.');
});

test('noise from a test seed is not called differential privacy', () => {
  const sentence = (insecure_seed: boolean) => resultOf(session({ rounds: rounds({}), privacy: { mode: 'central', epsilon: 2, insecure_seed } }), version(2)).sentence;
  assert.match(sentence(false), /with participant-level differential privacy/);
  assert.match(sentence(true), /without differential privacy/);
});

test('a noisy accuracy has no interval', () => {
  const metrics = { accuracy: 0.8, num_examples: 120.4 };
  const { sentence } = resultOf(session({ rounds: rounds({}, metrics), privacy: { mode: 'record', unit: 'row', workload_epsilon: 2.991 } }), version(2));
  assert.equal(sentence, 'Accuracy is 0.800 on about 120 rows or persons (both noisy) at 2 Islands, after training with record-level differential privacy (epsilon 2.991 per row).');
  assert.doesNotMatch(eventText({ id: 1, at: '', actor: '', kind: 'round_closed', detail: { round: 2, evaluation: metrics } }, true), /CI/);
});

test('CSV has all digits, and no formula', () => {
  const csv = evaluationsCsv([session({ name: '=1, "two"', rounds: rounds({ loss: 1 / 3 }, {}, { loss: -1, num_examples: 5 }) })]);
  assert.deepEqual(csv.split('\r\n'), [
    'session,session_id,base_version,round,updates,participants,loss,num_examples',
    `"'=1, ""two""",x,1,0,2,2,0.3333333333333333,`,
    `"'=1, ""two""",x,1,2,2,2,-1,5`,
    '',
  ]);
});

const at = (seconds: number): string => new Date(seconds * 1000).toISOString();
const timed = (from: number, to: number | null) => ({ kind: 'train', state: to === null ? 'open' : 'closed', opened_at: at(from), closed_at: to === null ? null : at(to) });

test('the time left comes from typical rounds', () => {
  const running = session({ status: 'training', total_rounds: 10, rounds: [timed(0, 60), timed(60, 1060), timed(1060, 1120), timed(1120, null)] });
  assert.equal(secondsLeft(running, 1140_000), 7 * 60 - 20);
  assert.equal(secondsLeft(running, 1300_000), 6 * 60);
  assert.equal(secondsLeft(running, 9999_000), null); // the round is overdue
  assert.equal(secondsLeft({ ...running, status: 'paused' }, 0), null);
  assert.equal(secondsLeft({ ...running, rounds: running.rounds.slice(3) }, 0), null);
  assert.deepEqual([59, 400].map(timeLeftWords), ['less than a minute left', 'about 7 min left']);
});

test('a session names the Islands that it waits for, with the remedy if they are unresponsive', () => {
  const participants = [{ host_id: 'a', status: 'training', last_seen: at(100) }, { host_id: 'b', status: 'training', last_seen: at(50) }, { host_id: 'c', status: 'gradient_sent' }];
  const running = session({ status: 'training', config: { heartbeat_timeout: 120 }, participants, rounds: [timed(0, null)] });
  assert.deepEqual(waitingFor(running, 60_000), { text: 'Waiting for a and b.', isStuck: false });
  assert.match(waitingFor(running, 110_000)!.text, /^Waiting for b, unresponsive\. .*fed status.* after 2 min /);
  const absent = absencesOf([
    { host_id: 'a', code: 'offline', reason: 'for 70 s' },
    { host_id: 'b', code: 'offline', reason: 'for 95 s' },
    { host_id: 'c', code: 'requirements', reason: 'lacks tags: gpu' },
  ]);
  assert.deepEqual(absent.map(({ names, remedy }) => [names, remedy !== '']), [[['a', 'b'], true], [['c'], false]]);
});

test('a stopped Island is named, and not those that wait for it', () => {
  const waiting = (status: string, tasks: number, more: object) => {
    const participants = [{ host_id: 'a', status: 'training', last_seen: null }, { host_id: 'b', status, last_seen: null }];
    return waitingFor(session({ status: 'training', participants, rounds: [{ ...timed(0, null), tasks, updates: 0 }], ...more }), 0)!.text;
  };
  assert.equal(waiting('invited', 2, {}), 'Waiting for a and b.');
  assert.equal(waiting('invited', 1, {}), 'Waiting for a.'); // b was not sampled
  assert.equal(waiting('invited', 2, { secure_aggregation: { state: 'advertise' } }), 'Waiting for b.');
  assert.match(waiting('dropped', 2, { config: { min_updates: 2 } }), /^Waiting for b to reconnect: a round needs 2 updates\. .*fed status/);
  assert.equal(waiting('dropped', 2, { config: { min_updates: 1 } }), 'Waiting for a.');
});

test('an Island that sends heartbeats but no update is reported', () => {
  const hanging = session({ status: 'training', participants: [{ host_id: 'a', status: 'training', last_seen: at(99) }], rounds: [timed(0, 2), timed(2, null)] });
  assert.equal(waitingFor(hanging, 30_000)!.isStuck, false);
  assert.deepEqual(waitingFor(hanging, 100_000), { text: 'Waiting for a, much longer than the usual 2 s. Ask the site to check “fed status”.', isStuck: true });
});

test('the Islands of other workloads are not listed', () => {
  const reason = 'not_accepted';
  const site = (host_id: string, code: string, more = {}): Site =>
    ({ host_id, eligible: false, status: 'unready', code, reason: '', data: null, ...more });
  const own = [site('invited', reason, { status: 'unseen' }), site('off', 'has never connected'), site('known', 'suspended'), site('reported', 'suspended', { data: {} })];
  assert.deepEqual(ownSites([...own, site('other', reason), site('another', 'suspended')], ['known']), own);
});

test('counts come from the coordinator, not from the page that it lists', () => {
  const page = { participants: [], counts: { invited: 99_900, training: 100 } };
  assert.deepEqual([participantCount(page), participantCount(page, 'dropped'), listsAll(page)], [100_000, 0, false]);
  assert.equal(readyCount([{ eligible: true }, { eligible: false }, { eligible: true, ready: 500 }] as Site[]), 501);
});

test('label counts, whatever an Island reports', () => {
  const sites = [{ data: { labels: { yes: 5, no: 1, odd: 'many' } } }, { data: { labels: { no: 9 } } }, { data: { labels: 'none' } }, { data: null }];
  assert.deepEqual(allLabels(sites), ['no', 'yes']);
  assert.equal(labelCounts(sites[2]!).size, 0);
});

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { evaluationsCsv } from '../src/csv';
import { withEvaluators } from '../src/evaluators';
import { eventText } from '../src/event-words';
import { islandStatus } from '../src/phase';
import { islandCounts, listsAll, participantCount, readyCount } from '../src/counts';
import {
  cardMetrics, earlierRoundWords, evaluatorCount, protectionWords, reasonWords, inUseWords, isDiscouraged, toneOf,
} from '../src/result';
import { allLabels, labelCounts, siteStatus, type Site } from '../src/sites';
import type { Accepted, Metrics, Participant, Round, Session, Version } from '../src/types';
import { absencesOf, secondsLeft, timeLeftWords, underPlan, waitingFor } from '../src/waiting';

// Round n evaluates version n.
const rounds = (...evaluations: Metrics[]): Round[] =>
  evaluations.map((evaluation, place) => {
    const isLast = place === evaluations.length - 1;
    return { round: isLast ? place : place + 1, kind: isLast ? 'evaluate' : 'train', state: 'closed', updates: 2, base_version_id: place + 1, evaluation, training: {} } as Round;
  });
const session = (given: object): Session => ({ id: 'x', name: 'A', status: 'completed', config: {}, base_version: 1, participants: [{ host_id: 'a' }, { host_id: 'b' }], ...given }) as unknown as Session;
const version = (number: number) => ({ version: number, version_id: number }) as Version;

test('an Island that sent an update without an evaluation has not evaluated', () => {
  const closed = session({ rounds: rounds({ loss: 1 }, { loss: 0.5 }).map((round, place) => ({ ...round, closed_at: at(place) })) });
  const evaluation = (session_id: string, islands: string[] | null) => ({ session_id, session: '', at: at(1), original: true, metrics: {}, islands });
  const countWith = (...evaluations: ReturnType<typeof evaluation>[]) =>
    evaluatorCount(withEvaluators(closed, evaluations).rounds[1]!);
  assert.equal(countWith(evaluation('x', ['a'])), 1);
  assert.equal(countWith(evaluation('other', ['a']), evaluation('x', null)), 2);
});

test('a card shows the last report, and beside a verdict only the published version on its metric', () => {
  const given: Partial<Participant> = { metrics: { evaluation: { loss: 0.315 } }, result_evaluation: { loss: 0.276 } };
  const who = given as Participant;
  const judgedBy = (metric: string) => session({ outcome: { judgement: { figure: { metric } } } });
  assert.deepEqual(cardMetrics(session({}), who), { metrics: { loss: 0.315 }, isTraining: false });
  assert.deepEqual(cardMetrics(judgedBy('loss'), who).metrics, { loss: 0.276 });
  assert.deepEqual(cardMetrics(judgedBy('auc'), who).metrics, {});
  assert.deepEqual(cardMetrics(judgedBy('loss'), { ...who, result_evaluation: null }).metrics, {});
  const trained = { ...who, metrics: { training: { loss: 1 } } };
  assert.deepEqual(cardMetrics(session({}), trained), { metrics: { loss: 1 }, isTraining: true });
});

test('a judgement replaces the reason for the decision, but no other', () => {
  const reason_details = [{ code: 'patience', text: 'no progress' }, { code: 'worse_than_base', text: 'it is worse' }];
  const words = (judgement: object | null) =>
    reasonWords(session({ reason_details, outcome: { code: 'worse_than_base', judgement } }));
  assert.equal(words({}), 'No progress.');
  assert.equal(words(null), 'No progress. It is worse.');
});

test('a result from an earlier round says so', () => {
  const best = session({ config: { publish: 'best' }, rounds: rounds({ loss: 1 }, { loss: 0.5 }, { loss: 0.7 }) });
  best.outcome = { code: 'accepted', metric: 'loss' };
  assert.match(earlierRoundWords(best, version(2)), /^Version 2 is the model after round 1, which had the best loss\./);
  assert.equal(earlierRoundWords(best, version(3)), '');
});

test('a reason names a button instead of SQL, and does not quote each Island', () => {
  const words = (reason: object) => reasonWords(session({ reason_details: [reason] }));
  const route = 'Use POST /api/v1/federated/rpc/suspend_island (host_id, reason)';
  assert.equal(words({ text: 'it has left', hint: route }), 'It has left. Use a button on the Islands page.');
  const hint = 'It stays; federated_rollback(1, 2) changes that';
  assert.equal(words({ text: 'it is worse', hint }), 'It is worse. It stays; a button in “Lineage” changes that.');
  assert.equal(words({ text: '2 are out (a: full)', brief: '2 are out', causes: { a: 'full' } }), '2 are out.');
});

test('noise from a test seed is not called differential privacy', () => {
  const privacy = { mode: 'central', statement: '', epsilon: 2 };
  assert.match(protectionWords(privacy, false), /^with participant-level differential privacy/);
  assert.match(protectionWords({ ...privacy, insecure_seed: true }, false), /^without differential privacy/);
});

test('a model has the epsilon of its guarantee, never that of one session', () => {
  const words = (mode: string, unit: string | null, epsilon: number | null, scope = 'lineage') => {
    const guarantee = { unit, epsilon, scope, statement: '', exceptions: [] };
    return protectionWords({ mode, statement: '', epsilon: 1, guarantee }, false);
  };
  assert.match(words('record', 'row', 2.991), /record-level .*\(epsilon 2\.991 per row\)/);
  assert.match(words('local', 'participant', 1.5), /participant-level .*\(epsilon 1\.5 per participant\)/);
  assert.match(words('central', 'participant', 1.5, 'region'), /per participant, in this region only\)/);
  assert.match(words('central', null, null), /\(no epsilon is claimed for the model\)/);
  const running = { mode: 'record', statement: '', unit: 'row', epsilon: 1, guarantee: null } as const;
  assert.match(protectionWords(running, false), /\(epsilon 1 per row spent so far\)/);
  assert.match(protectionWords({ ...running, epsilon_of_parts: 2 }, false), /\(epsilon 2 per row spent so far\)/);
});

test('an event omits a noisy accuracy', () => {
  const metrics = { accuracy: 0.8, num_examples: 120.4 };
  assert.doesNotMatch(eventText({ id: 1, at: '', actor: '', kind: 'round_closed', detail: { round: 2, evaluation: metrics } }, true), /accuracy/);
});

test('CSV has all digits, and no formula', () => {
  const csv = evaluationsCsv([session({ name: '=1, "two"', rounds: rounds({ loss: 1 / 3 }, {}, { loss: -1, num_examples: 5 }) })]);
  assert.deepEqual(csv.split('\r\n'), [
    '\uFEFFsession,session_id,base_version,round,updates,participants,loss,num_examples',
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
  const first = { ...running, rounds: running.rounds.slice(3), current_round: 1 };
  assert.equal(secondsLeft({ ...first, expected_duration: { seconds: 36000, text: '' } }, 0), 36000);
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

test('an Island that a planned session leaves out is not counted as ready', () => {
  const islands = ['a', 'constructor'].map((host_id) => ({ host_id, eligible: true, code: null, reason: null }));
  const planned = underPlan(islands, { not_agreed: { a: 'has not verified the keys' } });
  assert.deepEqual(planned.map(({ eligible, reason }) => [eligible, reason]), [[false, 'has not verified the keys'], [true, null]]);
  assert.deepEqual(underPlan(islands, undefined), islands);
});

test('a site that waits for consent is not shown as unresponsive', () => {
  const site = { host_id: 'a', eligible: false, code: 'needs_consent', reason: 'needs new consent' };
  assert.equal(siteStatus(site, false), 'needs_consent');
  assert.equal(siteStatus({ ...site, code: 'offline' }, false), 'unready');
  assert.match(absencesOf([site])[0]!.remedy, /fed join --resume/);
  const statusWith = (code: string) =>
    islandStatus({ state: 'silent', last_seen: at(0), workloads: [{ code } as Accepted] });
  assert.deepEqual(['needs_consent', 'offline'].map(statusWith), ['needs_consent', 'silent']);
  const counts = (['alive', 'silent'] as const)
    .map((state) => ({ group_name: null, state, count: 3, needs_consent: 1 }));
  assert.deepEqual(islandCounts(counts), { alive: 3, silent: 2, needs_consent: 1 });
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

test('an Island that has sent a masked update is awaited until the sum is unmasked', () => {
  const participants = [{ host_id: 'a', status: 'gradient_sent', last_seen: at(2) }];
  const rounds = [{ ...timed(0, null), state: 'aggregating' }];
  const masked = (state: string) =>
    session({ status: 'training', participants, rounds, secure_aggregation: { state } });
  assert.match(waitingFor(masked('reveal'), 100_000)!.text, /^Waiting for a, unresponsive/);
  assert.equal(waitingFor(masked('reveal'), 10_000), null);
  assert.equal(waitingFor(masked('sum'), 100_000), null);
});

test('a site counts as invited only while it could use its code', () => {
  const statusOf = (code: string) => siteStatus({ host_id: 'a', eligible: false, reason: '', code }, true);
  assert.deepEqual(['not_accepted', 'suspended', 'offline'].map(statusOf), ['has_invitation', 'suspended', 'unready']);
});

test('a version with a warning is offered for use only once it is current', () => {
  const judgement = { headline: '', label: '', details: [], tone: 'warn' as const };
  assert.deepEqual([false, true].map((current) => isDiscouraged(judgement, { current } as Version)), [true, false]);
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

test('amber is kept for a result that needs action', () => {
  assert.equal(toneOf({ tone: 'warn' }), 'warn');
  assert.equal(toneOf({ tone: 'warn', routine: true }), 'plain');
  assert.equal(toneOf({ tone: 'warn' }, true), 'plain');
  assert.equal(toneOf({ tone: 'good' }, true), 'good');
});

test('a row names the version in use', () => {
  assert.equal(inUseWords({ result_version: 21, current_version: 9 }), 'Version 9 is in use, not 21');
  assert.equal(inUseWords({ result_version: 9, current_version: 9 }), 'Version 9 is in use');
  assert.equal(inUseWords({}), '');
});

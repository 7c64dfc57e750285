// Secure aggregation in human words: who learns what on which assumption, and how far an attempt has come.
import { formatCount, plural, someNames } from './format';
import type { SecaggAttempt, SecureAggregation, Session } from './types';

// In the order of the protocol. Mode semi_honest signs nothing, so that it has
// no "agree"; but where the Islands add noise, what that costs is charged there.
const STAGES = ['advertise', 'share', 'mask', 'agree', 'reveal', 'sum', 'done'] as const;
type Stage = (typeof STAGES)[number];

const NAMES: Record<Stage, string> = {
  advertise: 'Advertise',
  share: 'Share',
  mask: 'Mask',
  agree: 'Agree',
  reveal: 'Reveal',
  sum: 'Sum',
  done: 'Done',
};

export interface Step {
  name: string;
  place: 'behind' | 'here' | 'ahead';
}

// Empty for an attempt that has ended without a sum: it is nowhere on its way.
export function stepsOf({ mode, state }: Pick<SecaggAttempt, 'mode' | 'state'>): Step[] {
  const stages = STAGES.filter((stage) => stage !== 'agree' || mode !== 'semi_honest' || state === 'agree');
  const at = stages.findIndex((stage) => stage === state);
  return at < 0 ? [] : stages.map((stage, place) => ({ name: NAMES[stage], place: place < at ? 'behind' : place > at ? 'ahead' : 'here' }));
}

const ENDED: Record<string, string> = { done: 'Done', aborted: 'Aborted', failed: 'Failed' };
export const isWaiting = (attempt: SecaggAttempt): boolean => !(attempt.state in ENDED);
export const stateWords = (state: string): string => ENDED[state] ?? NAMES[state as Stage] ?? state;

const of = (done: number | undefined, all: number | null | undefined, one: string): string =>
  done === undefined ? '' : all == null ? `${plural(done, one)} so far` : `${formatCount(done)} of ${plural(all, one)}`;

// What is going on, with the numbers that are known.
export function stageText({ kind, mode, state, n, t, advertised, shared, committed, agreed, revealed }: SecaggAttempt): string {
  const counted = (what: string, numbers: string): string => (numbers === '' ? what : `${what}: ${numbers}`);
  switch (state) {
    case 'advertise':
      return counted('Islands are sending their keys', of(advertised, null, 'Island'));
    case 'share':
      return counted('Islands are exchanging secret shares', of(shared, n, 'Island'));
    case 'mask':
      return kind === 'evaluate'
        ? counted('Islands are evaluating and sending masked results', of(committed, shared, 'result'))
        : counted('Islands are training and sending masked updates', of(committed, shared, 'update'));
    case 'agree':
      return mode === 'semi_honest'
        ? 'The coordinator is recording the privacy cost of this round'
        : counted('Islands are signing the list of updates to sum', of(agreed, committed, 'signature')) + needed(t);
    case 'reveal':
      return counted('Islands are revealing their shares to unmask the sum', of(revealed, committed, 'Island')) + needed(t);
    case 'sum':
      return 'The coordinator is unmasking the sum';
    case 'done':
      return 'The sum is ready';
    default:
      return state === 'failed' ? 'This attempt has failed' : 'This attempt was aborted';
  }
}

const needed = (t: number | null): string => (t === null ? '' : `, ${formatCount(t)} required`);

// What is known without the list of attempts, which Islands may not read. The
// evaluation after the last round is counted as one more.
export function attemptInDocument({ secure_aggregation: secagg, rounds }: Pick<Session, 'secure_aggregation' | 'rounds'>): SecaggAttempt | undefined {
  const { mode, round, attempt, state, islands, threshold } = secagg ?? {};
  if (mode == null || round == null || attempt == null || state == null) return undefined;
  const last = rounds.at(-1);
  const kind = last?.kind === 'evaluate' && round > last.round ? 'evaluate' : 'train';
  return { round, kind, attempt, state, mode, n: islands ?? null, t: threshold ?? null, deadline: null, reason: null };
}

// The newest that has ended without a sum, if it is of the round that is under way or came last.
export function lastFailure(attempts: SecaggAttempt[]): SecaggAttempt | undefined {
  const found = attempts.find(({ state }) => state === 'aborted' || state === 'failed');
  return found && found.round === attempts[0]!.round && attempts[0]!.state !== 'done' ? found : undefined;
}

export const roundName = ({ round, kind }: Pick<SecaggAttempt, 'round' | 'kind'>): string =>
  kind === 'evaluate' ? 'Final evaluation' : `Round ${formatCount(round)}`;

// How many Islands may drop out before their updates are summed.
export function mayDropOut(session: Session, { n, t }: Pick<SecaggAttempt, 'n' | 't'>): number | null {
  return n === null || t === null ? null : n - Math.max(t, Number(session.config.min_updates ?? 3), 3);
}

export function unverifiedWords(hosts: string[]): string {
  const named = someNames(hosts, 10);
  const remedy = hosts.length === 1 ? `Ask that site to run “fed keys ${hosts[0]}”.` : 'Ask each of these sites to run “fed keys NAME”, where NAME is the name of its Island.';
  return `${named} ${hosts.length === 1 ? 'has' : 'have'} not verified the other Islands’ keys. Secure aggregation takes only sites that have verified each other. ${remedy}`;
}

const PROTECTION: Record<string, string> = {
  active: 'Protects against a malicious coordinator',
  semi_honest: 'Does not protect against a malicious coordinator',
};

export const protectionWords = ({ mode }: SecureAggregation): string => PROTECTION[mode] ?? `Mode ${mode}`;

// What a mode rests on.
export const ASSUMPTION: Record<string, string> = {
  active:
    'In active mode, Islands sign every message and confirm that they agree on the participants before unmasking. This assumes that the sites have verified each other’s keys, and that fewer than a third of a round’s Islands collude with the coordinator.',
  semi_honest:
    'In semi_honest mode, updates are protected only if the coordinator follows the protocol. A malicious coordinator could add fake Islands or replace keys, and then read individual updates. Active mode prevents this, but requires an identity key for every Island.',
};

const WEIGHTS: Record<string, string> = {
  declared: 'the coordinator sees sample counts',
  hidden: 'the coordinator sees only the total sample count',
  unit: 'equal for all updates',
};
const METRICS: Record<string, string> = { masked: 'the coordinator sees only sums', visible: 'the coordinator sees each Island’s metrics', none: 'not sent' };

export const weightWords = ({ weights }: SecureAggregation): string => (weights == null ? '–' : (WEIGHTS[weights] ?? weights));
export const metricWords = ({ metrics }: SecureAggregation): string => (metrics == null ? '–' : (METRICS[metrics] ?? metrics));

// Events in human words. A kind that is not known here is shown with its numbers.
import { withoutSql } from './advice';
import { evaluationWords, roundEvaluationWords } from './evaluation';
import { priceWords } from './credit-words';
import { formatCount, formatCredits, formatDuration, formatEpsilon, formatMetric, humanize, listWords, plural } from './format';
import type { ChainVerdict, FedEvent, Interval, Metrics, Price } from './types';

export const AMOUNTS = [
  'agreed', 'attempt', 'credits', 'delta', 'divisor', 'epsilon', 'from', 'from_version', 'max_samples', 'n', 'needed',
  'next_round', 'noise_multiplier', 'num_samples', 'owner', 'participants', 'revealed', 'round', 'samples', 'seconds',
  'seconds_paused', 'shared', 'summed', 't', 'to', 'total_rounds', 'updates', 'upper_round', 'version', 'without_turn',
] as const;

type Word = 'dp_mode' | 'holder' | 'host_id' | 'kind' | 'message' | 'problem' | 'reason' | 'replaced' | 'secagg_state' | 'state' | 'tag' | 'workload';

// As the server wrote it: an event has those of its kind.
type Detail = Partial<Record<(typeof AMOUNTS)[number], number | null>> &
  Record<Word, string> & { evaluation?: Metrics | null; metrics?: Metrics | null; interval?: Interval; islands?: string[] | null; revealers: number[] | null; price: Price | null };

const because = (d: Detail): string => (d.reason ? `: ${withoutSql(d.reason)}` : '');

const metrics = (d: Detail, isNoisy = false): string => {
  const words = evaluationWords(d.metrics ?? {}, d.interval, 3, isNoisy);
  return words && `: ${words}`;
};

// Nobody knows them where weights are hidden.
// Record-level privacy replaces each Island's sample count with the weight 1.
const samples = (d: Detail, isNoisy: boolean): string =>
  d.num_samples && !isNoisy ? ` (${plural(d.num_samples, 'sample')})` : '';

type Known = number | null | undefined;

// Some numbers are secret where it would tell which Islands were drawn.
const known = (value: Known, words: (value: number) => string, unknown = 'unknown'): string => (value == null ? unknown : words(value));
const count = (value: Known): string => known(value, formatCount);
const metric = (value: Known): string => known(value, formatMetric);
const duration = (value: Known): string => known(value, formatDuration, 'a while');
const credits = (value: Known): string => known(value, (amount) => `${formatCredits(amount)} ${amount === 1 ? 'credit' : 'credits'}`, 'credits');

const islandsOf = (names: string[]): string => (names.length > 4 ? plural(names.length, 'Island') : listWords(names));

const roundOf = (d: Detail): string => (d.kind === 'evaluate' ? 'Final evaluation' : known(d.round, (round) => `Round ${round}`, 'A round'));

// Which attempt it is goes without saying while it is the first and is not given up.
const attempted = (d: Detail): string => roundOf(d) + ((d.attempt ?? 1) > 1 || d.state === 'aborted' ? `, attempt ${count(d.attempt)}` : '');

// What was there for the stage that begins, and what Islands do in it.
const SECAGG: Record<string, (d: Detail) => string> = {
  advertise: () => 'Islands are sending their keys for secure aggregation',
  share: (d) => `${plural(d.n, 'Island')} sent keys${d.t == null ? '' : ` (threshold: ${d.t})`}; secret sharing started`,
  mask: (d) => `${plural(d.shared, 'Island')} sent secret shares; waiting for masked updates`,
  agree: (d) => `${plural(d.summed, 'masked update')} will be summed; waiting for Islands to sign the list`,
  reveal: (d) =>
    (d.agreed == null ? `${plural(d.summed, 'masked update')} will be summed` : `${plural(d.agreed, 'Island')} signed the list`) +
    '; waiting for shares to unmask the sum',
  sum: (d) => `${plural(d.revealed, 'Island')} revealed shares; unmasking the sum`,
  done: () => 'the sum is ready',
  aborted: (d) => `aborted${because(d)}`,
  failed: (d) => `secure aggregation failed${because(d)}`,
};

// What a round that is extended has too few of.
const LACKING: Record<string, string> = { advertise: 'keys', share: 'sets of secret shares', mask: 'masked updates' };

export const WORDS: Record<string, (d: Detail, actor: string, isNoisy: boolean) => string> = {
  session_created: (d, actor) => `${actor} started the session: ${plural(d.total_rounds, 'round')} of ${d.workload}`,
  session_started: (d) => `Training started with ${plural(d.participants, 'Island')}`,
  session_paused: (d) => `Session paused${because(d)}`,
  session_dequeued: () => 'The earlier part of the validation has ended',
  session_resumed: (d, actor) => `${actor} resumed the session after ${duration(d.seconds_paused)}`,
  session_completed: (d) => `Session completed${because(d)}`,
  session_failed: (d) => `Session failed${because(d)}`,
  session_cancelled: (d) => `Session cancelled${because(d)}`,
  participant_invited: (d) => `${d.host_id} was invited`,
  participant_uninvited: (d) => `${d.host_id} left before training began${because(d)}`,
  participant_dropped: (d) => `${d.host_id} dropped out${because(d)}`,
  participant_returned: (d) => `${d.host_id} reconnected`,
  round_opened: (d) => `${roundOf(d)} opened${d.islands?.length ? ` for ${islandsOf(d.islands)}` : ''}`,
  round_frozen: (d) => `${roundOf(d)}: aggregating ${plural(d.updates, d.kind === 'evaluate' ? 'result' : 'update')}${d.without_turn ? `; ${plural(d.without_turn, 'Island')} got no turn` : ''}`,
  round_closed: (d, _actor, isNoisy) =>
    `${roundOf(d)} closed${d.samples && !isNoisy ? ` with ${plural(d.samples, 'sample')}` : ''}` +
    (d.round == null ? '' : roundEvaluationWords(d.round, d.evaluation ?? {}, d.interval, 3, isNoisy)),
  model_received: (d) => `Received the parent coordinator’s model for ${d.kind === 'evaluate' ? 'the final evaluation' : `round ${count(d.upper_round)}`}`,
  round_extended: (d) => `${roundOf(d)} extended${d.updates == null || d.needed == null ? '' : `: only ${d.updates} of ${d.needed} required ${LACKING[d.secagg_state] ?? 'updates'} received`}`,
  update_accepted: (d, actor, isNoisy) => `${actor} sent its update for round ${count(d.round)}${samples(d, isNoisy)}`,
  evaluation_accepted: (d, actor, isNoisy) => `${actor} sent its evaluation${samples(d, isNoisy)}`,
  updates_lost: (d) => `${roundOf(d)}: ${plural(d.updates, 'update')} lost in a crash and requested again`,
  metric_missing: (d) => `${roundOf(d)}: ${d.problem}`,
  version_published: (d, _actor, isNoisy) => `Version ${count(d.version)} published${metrics(d, isNoisy)}`,
  clock_set_back: (d) => `The coordinator's clock was set back by ${duration(d.seconds)}; deadlines and heartbeats were corrected`,
  downtime_credited: (d) => `The coordinator was down for ${duration(d.seconds)}; deadlines were extended accordingly`,
  outage_noticed: (d) => `Deadlines and heartbeat timeouts are temporarily suspended${because(d)}`,
  restore_noticed: (d) => `The coordinator was restored to an earlier state${because(d)}`,
  timeline_changed: (d) => `The PostgreSQL server was promoted or recovered (timeline ${count(d.from)} to ${count(d.to)})`,
  model_rolled_back: (d, actor) => `${actor} changed the current version from ${count(d.from)} to ${count(d.to)}`,
  version_tagged: (d, actor) => `${actor} tagged version ${count(d.version)} as "${d.tag}"${d.from_version == null ? '' : ` (moved from version ${d.from_version})`}`,
  version_untagged: (d, actor) => `${actor} removed the tag "${d.tag}" from version ${count(d.version)}`,
  held_out_set: (d, actor) => d.metrics?.creator_test_rows
    ? `${actor} recorded a test of version ${count(d.version)}`
    : `${actor} evaluated version ${count(d.version)} on held-out data${metrics(d)}`,
  version_deleted: (d, actor) => `${actor} deleted the weights of version ${count(d.version)}`,
  credits_reserved: (d) => `${credits(d.credits)} reserved for this session`,
  credits_paid: (d) => `${roundOf(d)}: ${credits(d.credits)} paid for ${plural(d.updates, 'update')}`,
  credits_refunded: (d) => `${credits(d.credits)} refunded to the owner`,
  credits_granted: (d, actor) =>
    (d.credits ?? 0) < 0 ? `${actor} withdrew ${credits(-d.credits!)} from ${d.holder}` : `${actor} granted ${d.holder} ${credits(d.credits)}`,
  budget_low: (d) => `The budget is running low: ${credits(d.credits)} left, and the next round can cost up to ${credits(d.next_round)}`,
  privacy_charged: (d) => `${roundOf(d)}: noise multiplier ${metric(d.noise_multiplier)}${d.epsilon == null ? '' : `, epsilon ${formatEpsilon(d.epsilon)} spent so far`}`,
  privacy_settled: (d) => `Privacy parameters fixed for ${plural(d.participants, 'Island')}: delta ${metric(d.delta)}, divisor ${metric(d.divisor)}`,
  secagg_stage: (d) => `${attempted(d)}: ${SECAGG[d.state]?.(d) ?? `secure aggregation is in state ${d.state}`}`,
  secagg_share_deviates: (d) =>
    `${attempted(d)}: ${places(d.revealers)} (by roster position) revealed inconsistent shares of the secret of Island ${count(d.owner)}; at least one share is wrong`,
  identity_set: (d, actor) => `${actor} ${d.replaced == null ? 'registered' : 'replaced'} the identity key of ${d.host_id}`,
  price_set: (d, actor) => `${actor} set the price of ${d.workload}: ${priceWords(d.price)}`,
  dp_mode_set: (d, actor) => `${actor} ${d.dp_mode ? 'set' : 'removed'} the default dp_mode of ${d.workload}`,
  training_set: (d, actor) => `${actor} changed the recipe settings of ${d.workload}`,
  samples_approved: (d, actor) => `${actor} set the approved sample count of ${d.host_id}${d.workload == null ? '' : ` in ${d.workload}`} to ${/^\d+$/.test(String(d.max_samples)) ? d.max_samples : 'unlimited'}`,
  step_failed: (d) => `The coordinator could not advance the session${d.message ? `: ${d.message}` : ''}`,
};

// Indices in the roster, under which Islands go among themselves.
function places(indices: number[] | null): string {
  if (!indices) return 'Islands';
  return `${indices.length === 1 ? 'Island' : 'Islands'} ${listWords(indices.map(String))}`;
}

const plain = (value: unknown): string =>
  typeof value === 'number' ? (Number.isInteger(value) ? formatCount(value) : formatMetric(value)) : typeof value === 'string' ? value : JSON.stringify(value);

export function eventText(event: FedEvent, isNoisy = false): string {
  const words = WORDS[event.kind];
  if (words) return words({ ...event.detail, interval: event.accuracy_interval } as Detail, event.actor, isNoisy);
  const numbers = Object.entries(event.detail).map(([key, value]) => `${humanize(key).toLowerCase()} ${plain(value)}`);
  return humanize(event.kind) + (numbers.length ? `: ${numbers.join(', ')}` : '');
}

// What happens in each round, which one seldom looks for.
export const ROUTINE = ['participant_invited', 'round_opened', 'round_frozen', 'round_closed', 'update_accepted', 'evaluation_accepted', 'secagg_stage', 'privacy_charged', 'credits_paid'];

// What came of verifying the chain of events.
export function verdictText({ ok, verified, position, event_id, problem }: ChainVerdict): string {
  if (ok) return `${plural(verified, 'event')} verified. The log has not been altered or reordered.`;
  const place = position === null ? '' : ` at position ${formatCount(position)}`;
  const which = event_id === null ? '' : ` (event ${event_id})`;
  return `The hash chain is broken${place}${which}: ${problem}. ${plural(verified, 'earlier event')} passed verification.`;
}

export type EventTone = 'good' | 'bad' | 'warn' | 'plain';

export function eventTone({ kind, detail }: FedEvent): EventTone {
  if (kind === 'secagg_stage') return detail.state === 'failed' ? 'bad' : detail.state === 'aborted' ? 'warn' : 'plain';
  if (/^(session_completed|version_published)$/.test(kind)) return 'good';
  if (/(failed|lost|cancelled)$/.test(kind)) return 'bad';
  if (/(dropped|extended|paused|budget_low|rolled_back|deleted|deviates|missing|restore_noticed|set_back)$/.test(kind)) return 'warn';
  return 'plain';
}

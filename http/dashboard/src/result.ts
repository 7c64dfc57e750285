// Shows the coordinator's outcome of a session, with the figures and the privacy protections behind it.
import { withoutSql } from './advice';
import { participantCount } from './counts';
import { countWords, intervalWords, metricName, sortMetrics } from './evaluation';
import { formatCount, formatEpsilon, formatScore, humanize, listWords, plural, sentence } from './format';
import { roundsTrained } from './metrics';
import { roundsDone } from './phase';
import { isPrivate } from './privacy-words';
import { isRecordLevel } from './record-privacy';
import type { Message, Metrics, Outcome, Round, Session, SessionPrivacy, Version } from './types';

const isEvaluated = (round: Round): boolean => Object.keys(round.evaluation).length > 0;

// A session may publish an earlier version than its last one.
export const resultRound = ({ rounds }: Session, result: Version | undefined): Round | undefined =>
  rounds.findLast((round) => isEvaluated(round) && (result === undefined || round.base_version_id === result.version_id));

// "1 of 4 Islands" if some participants are missing from an evaluation, and otherwise nothing.
export const partialWords = (evaluators: number | null | undefined, participants: number): string =>
  evaluators != null && evaluators < participants ? `${formatCount(evaluators)} of ${plural(participants, 'Island')}` : '';

// Where the provenance does not name them, the number of updates is the best estimate.
export const evaluatorCount = (round: Round): number | null => round.evaluators?.length ?? round.updates;

export function evaluatorWords(round: Round, session: Session): string {
  const count = evaluatorCount(round);
  return count === null ? '' : partialWords(count, participantCount(session)) || plural(count, 'Island');
}

function changeWords(name: string, before: number | undefined, after: number): string {
  const [from, to] = [before === undefined ? undefined : formatScore(before), formatScore(after)];
  const label = metricName(name);
  if (from === undefined) return `${label} is ${to}`;
  return from === to ? `${label} stayed at ${to}` : `${label} ${after > before! ? 'rose' : 'fell'} from ${from} to ${to}`;
}

export function protectionWords(privacy: SessionPrivacy | null | undefined, isMasked: boolean): string {
  if (!privacy || !isPrivate(privacy) || privacy.insecure_seed) return isMasked ? 'with secure aggregation, but without differential privacy' : 'without differential privacy or secure aggregation';
  const level = isRecordLevel(privacy)
    ? `record-level differential privacy (epsilon ${formatEpsilon(privacy.workload_epsilon)} per ${privacy.unit})`
    : `participant-level differential privacy (epsilon ${formatEpsilon(privacy.epsilon)})`;
  return `with ${level}${isMasked ? ' and secure aggregation' : ''}`;
}

export interface Result {
  tone: 'good' | 'warn' | 'plain';
  headline: string;
  sentence: string;
  caveats: string[];
}

function caveatsOf({ accuracy, majority_accuracy: baseline }: Metrics): string[] {
  if (accuracy === undefined || baseline === undefined || accuracy > baseline) return [];
  return [`Always predicting each Island’s most common class has an accuracy of ${formatScore(baseline)}, so the model’s accuracy shows no gain. Check its AUC and recall.`];
}

function measuredWords(session: Session, before: Metrics, round: Round): string {
  const after = round.evaluation;
  const isNoisy = isRecordLevel(session.privacy);
  const usual = ['concordance', 'mae', 'token_accuracy', 'exact_match', 'accuracy'];
  const wanted = [...new Set([session.outcome?.metric ?? '', ...usual])].filter((name) => name in after);
  const names = wanted.length > 0 ? wanted : sortMetrics(Object.keys(after)).slice(0, 1);
  const islands = evaluatorWords(round, session);
  return [
    listWords(names.map((name) => changeWords(name, before[name], after[name]!))),
    isNoisy ? '' : intervalWords(after, names.at(-1) ?? ''),
    countWords(after, isNoisy),
    islands && ` at ${islands}`,
  ].join('');
}

// Explains why the result's numbers differ from the chart's last ones.
export function earlierRoundWords(session: Session, version: Version): string {
  const round = resultRound(session, version);
  if (!round || roundsTrained(round) >= roundsDone(session)) return '';
  const metric = session.outcome?.metric;
  const isBest = session.config.publish === 'best' && session.status === 'completed';
  const why = isBest && metric ? `, which had the best ${metricName(metric)}` : '';
  return `Version ${version.version} is the model after round ${roundsTrained(round)}${why}. The chart and the participants also show later rounds.`;
}

// The page lists the causes of drop-outs on their own, and shows the figures of the base and the result.
export function messageWords({ code, text, brief = text, hint, causes }: Message): string {
  if (code === 'cancelled' || code === 'paused') return text;
  const parts = [causes || code === 'worse_than_base' ? brief : text, ...(hint ? [withoutSql(hint)] : [])];
  return parts.map((part) => sentence(part.replace(/\.$/, ''))).join(' ');
}

export const reasonWords = ({ reason_details = [] }: Session): string => reason_details.map(messageWords).join(' ');

function toneOf({ verdict, certain, became_current }: Outcome, hasCaveats: boolean): Result['tone'] {
  if (!became_current || hasCaveats || ['worse', 'no_better', 'not_converged'].includes(verdict ?? '')) return 'warn';
  return verdict === 'better' && certain ? 'good' : 'plain';
}

// The means in the sentence before this one can contradict the verdict.
function medianWords({ metric, median_change: change }: Outcome): string {
  if (change == null || metric === null) return '';
  return ` The verdict uses the median of the Islands’ changes in ${metricName(metric)}: ${formatScore(change)}.`;
}

export function resultOf(session: Session, outcome: Outcome, version: Version): Result {
  const protection = protectionWords(session.privacy, Boolean(session.secure_aggregation));
  const round = resultRound(session, version);
  const caveats = round ? caveatsOf(round.evaluation) : [];
  const shown = { tone: toneOf(outcome, caveats.length > 0), headline: outcome.headline ?? '', caveats };
  if (!round) return { ...shown, sentence: `No Island reported an evaluation of it. It was trained ${protection}.` };
  const base = outcome.against === 'constant' || session.rounds[0] === round ? undefined : session.rounds[0];
  const measured = measuredWords(session, base?.evaluation ?? {}, round);
  const figures = `${humanize(measured.slice(0, 1))}${measured.slice(1)}, after training ${protection}.`;
  return { ...shown, sentence: figures + medianWords(outcome) };
}

// The facts behind a session's result: its round, its privacy protections, and the coordinator's messages.
import { withoutSql } from './advice';
import { metricName } from './evaluation';
import { formatCount, formatEpsilon, plural, sentence } from './format';
import { roundsTrained } from './metrics';
import { roundsDone } from './phase';
import { isPrivate, spentEpsilon } from './privacy-words';
import { isRecordLevel } from './record-privacy';
import type {
  Judgement, Message, Metrics, Participant, Round, Session, SessionRow, SessionPrivacy, Version,
} from './types';

const isEvaluated = (round: Round): boolean => Object.keys(round.evaluation).length > 0;

// Amber is kept for what needs action, which a result no longer does once a later one is in use.
export const toneOf = ({ tone, routine }: Pick<Judgement, 'tone' | 'routine'>, isSuperseded = false) =>
  tone === 'warn' && (routine || isSuperseded) ? 'plain' : tone;

export const hasFailedTest = (judgement?: Judgement | null): boolean => judgement?.test_verdict === 'worse';

// A version that the coordinator warns of is offered for use only once somebody has made it current.
export const isDiscouraged = (judgement: Judgement | null | undefined, { current }: Version): boolean =>
  hasFailedTest(judgement) || (judgement != null && toneOf(judgement) === 'warn' && !current);

// A score has no value by round or by Island, so charts and cards then show the loss.
export const headlineMetric = ({ outcome }: Session): string | undefined =>
  outcome?.judgement?.score?.decides ? 'loss' : outcome?.judgement?.figure?.metric;

// Beside a verdict's figure, a card must describe the same version, which need not be the last one.
export function cardMetrics(session: Session, who: Participant): { metrics: Metrics; isTraining: boolean } {
  const headline = headlineMetric(session);
  if (headline !== undefined) {
    const evaluation = who.result_evaluation ?? {};
    return { metrics: headline in evaluation ? evaluation : {}, isTraining: false };
  }
  const { evaluation = {}, training = {} } = who.metrics ?? {};
  const isTraining = Object.keys(evaluation).length === 0 && Object.keys(training).length > 0;
  return { metrics: isTraining ? training : evaluation, isTraining };
}

export function inUseWords(session: Pick<SessionRow, 'result_version' | 'current_version'>): string {
  const { result_version: result, current_version: current } = session;
  if (!current) return '';
  return `Version ${current} is in use${result && result !== current ? `, not ${result}` : ''}`;
}

// A session may publish an earlier version than its last one.
export const resultRound = ({ rounds }: Session, result: Version | undefined): Round | undefined =>
  rounds.findLast((round) => isEvaluated(round) && (result === undefined || round.base_version_id === result.version_id));

// "1 of 4 Islands" if some participants are missing from an evaluation, and otherwise nothing.
export const partialWords = (evaluators: number | null | undefined, participants: number): string =>
  evaluators != null && evaluators < participants ? `${formatCount(evaluators)} of ${plural(participants, 'Island')}` : '';

// Where the provenance does not name them, the number of updates is the best estimate.
export const evaluatorCount = (round: Round): number | null => round.evaluators?.length ?? round.updates;

// Only a result has a guarantee. Until there is one, a session has what it has spent.
function epsilonWords(privacy: SessionPrivacy): string {
  const { guarantee, unit } = privacy;
  if (!guarantee) return `epsilon ${formatEpsilon(spentEpsilon(privacy))} per ${unit} spent so far`;
  if (guarantee.epsilon === null) return 'no epsilon is claimed for the model';
  const limit = guarantee.scope === 'region' ? ', in this region only' : '';
  return `epsilon ${formatEpsilon(guarantee.epsilon)} per ${guarantee.unit}${limit}`;
}

export function protectionWords(privacy: SessionPrivacy | null | undefined, isMasked: boolean): string {
  if (!privacy || !isPrivate(privacy) || privacy.insecure_seed) return isMasked ? 'with secure aggregation, but without differential privacy' : 'without differential privacy or secure aggregation';
  const level = `${isRecordLevel(privacy) ? 'record' : 'participant'}-level differential privacy (${epsilonWords(privacy)})`;
  return `with ${level}${isMasked ? ' and secure aggregation' : ''}`;
}

// Explains why the result's numbers differ from the chart's last ones.
export function earlierRoundWords(session: Session, version: Version): string {
  const round = resultRound(session, version);
  if (!round || roundsTrained(round) >= roundsDone(session)) return '';
  const metric = session.outcome?.metric;
  const isBest = session.config.publish === 'best' && session.status === 'completed';
  const why = isBest && metric ? `, which had the best ${metricName(metric)}` : '';
  return `Version ${version.version} is the model after round ${roundsTrained(round)}${why}.`
    + ' The chart also shows later rounds.';
}

// The page lists the causes of drop-outs on their own.
export function messageWords({ code, text, brief = text, hint, causes }: Message): string {
  if (code === 'cancelled' || code === 'paused') return text;
  const parts = [causes ? brief : text, ...(hint ? [withoutSql(hint)] : [])];
  return parts.map((part) => sentence(part.replace(/\.$/, ''))).join(' ');
}

// A judgement explains the decision about the current version itself, in words that agree with its headline.
export function reasonWords({ reason_details = [], outcome }: Session): string {
  const shown = reason_details.filter(({ code }) => !outcome?.judgement || code !== outcome.code);
  return shown.map(messageWords).join(' ');
}

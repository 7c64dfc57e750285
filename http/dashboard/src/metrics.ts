// The rounds' metrics as series. A task evaluates the model that it receives and
// then trains it: the evaluation in round r is about the model after r - 1 rounds.
import { namesOf, metricName, sortMetrics } from './evaluation';
import { formatCount, formatScore, humanize, plural } from './format';
import { roundsDone } from './phase';
import { isRecordLevel } from './record-privacy';
import { isActive, type IslandMetrics, type Participant, type Round, type Session } from './types';

// A curve has a value for each of the rounds, or null.
export interface Curve {
  label: string;
  look: string; // class of its colour and dash, see chart.tsx
  values: (number | null)[];
  resultRound?: number; // whose value the legend shows, instead of the last one
}

export interface Curves {
  rounds: number[]; // of training that the model has had; 0 is the base version
  curves: Curve[];
  published?: number; // the round whose model is the session's result
}

// These say nothing about the model, so they get no chart.
const UNCHARTED = ['local_steps', 'majority_accuracy'];

export const metricNames = (rounds: Round[]): string[] =>
  sortMetrics([...new Set(rounds.flatMap((round) => [...namesOf(round.evaluation), ...namesOf(round.training)]))]).filter((name) => !UNCHARTED.includes(name));

export const metricLabel = (name: string): string => humanize(metricName(name));

// An Island with examples of one class only has no AUC, for instance. Hidden metrics count for neither number.
export function fewerReportsWords(participants: Participant[], name: string): string {
  const evaluations = participants.flatMap(({ metrics }) => (Object.keys(metrics?.evaluation ?? {}).length > 0 ? [metrics!.evaluation!] : []));
  const reports = evaluations.filter((evaluation) => name in evaluation).length;
  return reports > 0 && reports < evaluations.length ? `Only ${formatCount(reports)} of ${plural(evaluations.length, 'Island')} reported ${metricName(name)} in their latest evaluation.` : '';
}

// The rounds of training behind the model that a round evaluates.
export const roundsTrained = ({ kind, round }: Round): number => (kind === 'train' ? round - 1 : round);

// Why there is no chart.
export function withoutMetrics(session: Session, isIsland = false): string {
  if (isRecordLevel(session.privacy) && isActive(session)) {
    return 'With record-level differential privacy, only a classifier reports a metric: a noisy accuracy at the end.';
  }
  if (roundsDone(session) > 0 && isIsland) return 'A mean is hidden from you unless three Islands have reported it.';
  if (roundsDone(session) > 0) return 'The Islands have reported no metrics.';
  return isActive(session) ? 'Metrics will appear after the first round.' : 'The session ended before completing a round.';
}

type Points = Map<number, number>;

const evaluationOf = (rounds: Round[], name: string): Points =>
  new Map(rounds.flatMap((r) => (r.evaluation[name] === undefined ? [] : [[roundsTrained(r), r.evaluation[name]]])));

const trainingOf = (rounds: Round[], name: string): Points =>
  new Map(rounds.flatMap((r) => (r.training[name] === undefined ? [] : [[r.round, r.training[name]]])));

function together(points: (Omit<Curve, 'values'> & { points: Points })[]): Curves {
  const rounds = [...new Set(points.flatMap((curve) => [...curve.points.keys()]))].sort((a, b) => a - b);
  return { rounds, curves: points.map(({ points: known, ...curve }) => ({ ...curve, values: rounds.map((round) => known.get(round) ?? null) })) };
}

export function metricCurves(rounds: Round[], name: string): Curves {
  const curves = [
    { label: 'Evaluation', look: 'evaluation', points: evaluationOf(rounds, name) },
    { label: 'Training', look: 'training', points: trainingOf(rounds, name) },
    { label: metricLabel('majority_accuracy'), look: 'baseline', points: evaluationOf(rounds, `majority_${name}`) },
  ];
  return together(curves.filter(({ points }) => points.size > 0));
}

// What single Islands have measured, over their mean.
export function islandCurves(rounds: Round[], rows: IslandMetrics[], hosts: string[], name: string): Curves {
  const isEvaluated = rows.some(({ metrics }) => metrics.evaluation?.[name] !== undefined);
  const pointsOf = (host: string): Points =>
    new Map(
      rows.flatMap(({ host_id, round, metrics }) => {
        const value = (isEvaluated ? metrics.evaluation : metrics.training)?.[name];
        return host_id === host && value !== undefined ? [[isEvaluated ? round - 1 : round, value]] : [];
      }),
    );
  const mean = { label: 'Mean', look: 'mean', points: isEvaluated ? evaluationOf(rounds, name) : trainingOf(rounds, name) };
  return together([mean, ...hosts.map((host, place) => ({ label: host, look: `curve-${place + 1}`, points: pointsOf(host) })).filter(({ points }) => points.size > 0)]);
}

// The list of contributions has only rounds that train. A participant's last metrics without training are its final evaluation.
export function finalEvaluations({ rounds, participants }: Session): IslandMetrics[] {
  const last = rounds.at(-1);
  if (last?.kind !== 'evaluate' || last.state !== 'closed') return [];
  return participants.flatMap(({ host_id, metrics, status }) =>
    metrics?.evaluation && status !== 'dropped' && Object.keys(metrics.training ?? {}).length === 0 ? [{ host_id, round: last.round + 1, metrics }] : [],
  );
}

// Islands with metrics; of many those whose last value is furthest from the middle.
export function tellingIslands(participants: Participant[], name: string, most: number): string[] {
  const values = participants.flatMap(({ host_id, metrics }) => {
    const value = metrics?.evaluation?.[name] ?? metrics?.training?.[name];
    return value === undefined ? [] : [{ host_id, value }];
  });
  const middle = [...values].sort((a, b) => a.value - b.value)[Math.floor(values.length / 2)]?.value ?? 0;
  return values
    .sort((a, b) => Math.abs(b.value - middle) - Math.abs(a.value - middle))
    .slice(0, most)
    .map(({ host_id }) => host_id)
    .sort();
}

// The evaluations of several sessions over each other; those that report nothing of the kind are left out.
export const comparedCurves = (sessions: (Session & { evaluated?: Round | undefined })[], name: string): Curves =>
  together(
    sessions
      .map(({ name: label, rounds, evaluated }, place) => ({ label, look: `curve-${place + 1}`, points: evaluationOf(rounds, name), ...(evaluated ? { resultRound: roundsTrained(evaluated) } : {}) }))
      .filter(({ points }) => points.size > 0),
  );

// Marks the published round, and lets the legend show it for each curve that has a value there.
export function withPublished(data: Curves, published: number | undefined): Curves {
  if (published === undefined) return data;
  const index = data.rounds.indexOf(published);
  const curves = data.curves.map((one) => (one.values[index] == null ? one : { ...one, resultRound: published }));
  return { ...data, curves, published };
}

export function legendPoint({ values, resultRound }: Curve, rounds: number[], cursor: number | null): { round: number | undefined; value: number | null } {
  const index = cursor ?? (resultRound === undefined ? values.findLastIndex((value) => value !== null) : rounds.indexOf(resultRound));
  return { round: rounds[index], value: values[index] ?? null };
}

function describeCurve({ label, values }: Curve, rounds: number[]): string | null {
  const first = values.findIndex((value) => value !== null);
  const last = values.findLastIndex((value) => value !== null);
  if (first < 0) return null;
  const at = (index: number) => `${formatScore(values[index]!)} after round ${rounds[index]}`;
  return first === last ? `${label} ${at(first)}` : `${label} from ${at(first)} to ${at(last)}`;
}

// What the chart shows, for those who do not see it.
export function describeChart(name: string, { rounds, curves, published }: Curves): string {
  const parts = curves.map((curve) => describeCurve(curve, rounds)).filter((part) => part !== null);
  const result = published === undefined ? '' : ` Round ${published} was published.`;
  return `Chart of ${name} by round: ${parts.length ? parts.join('; ') : 'no values yet'}.${result}`;
}

const LEAST_STEPS = 20;

// Widens a chart's range, so that a difference which formatScore() rounds away takes at most 5% of its height.
export function visibleRange(low: number, high: number): [number, number] {
  const size = Math.max(Math.abs(low), Math.abs(high));
  const step = size === 0 || (size >= 0.01 && size <= 10) ? 0.001 : 10 ** (Math.floor(Math.log10(size)) - 2);
  const span = LEAST_STEPS * step;
  if (high - low >= span) return [low, high];
  const centred = (low + high - span) / 2;
  // Zero and one are the limits of most metrics.
  const start = Math.min(low >= 0 ? Math.max(0, centred) : centred, high <= 1 ? 1 - span : Infinity);
  return [start, start + span];
}

// An evaluation in words: its metrics, the interval of its accuracy, and the number of its examples.
import { formatScore, plural } from './format';
import { METRIC_LABELS, NON_METRICS } from './metric-catalog';
import type { Interval, Metrics } from './types';

const FIRST = ['loss', 'accuracy'];

export function sortMetrics(names: string[]): string[] {
  const place = (name: string) => (FIRST.includes(name) ? FIRST.indexOf(name) : FIRST.length);
  return names.filter((name) => !NON_METRICS.includes(name)).sort((a, b) => place(a) - place(b) || a.localeCompare(b));
}

export const namesOf = (metrics: Metrics): string[] => sortMetrics(Object.keys(metrics));

export const metricName = (name: string): string => METRIC_LABELS.get(name) ?? name;

// The coordinator sends an interval only for the accuracy.
export function intervalWords(interval: Interval | undefined, name: string): string {
  return interval && name === 'accuracy' ? ` (95% CI ${interval.map((end) => end.toFixed(3)).join(' to ')})` : '';
}

export function countWords({ num_examples: examples }: Metrics): string {
  return examples === undefined ? '' : ` on ${plural(examples, 'example')}`;
}

// Says how the Islands' figures were combined. For loss and accuracy, their mean is the pooled figure.
export function basisWords({ pooled_cases: cases, auc_is_mean: isMean }: Metrics, shown: string[]): string {
  if (!shown.some((name) => ['auc', 'recall', 'precision', 'r2'].includes(name))) return '';
  if (cases === undefined) return ' (mean over Islands)';
  return ` (pooled${isMean && shown.includes('auc') ? ', but the AUC is a mean over Islands' : ''}${cases < 10 ? '; unreliable: fewer than ten cases of an outcome' : ''})`;
}

export function curveBasis(evaluations: Metrics[]): string {
  const reported = evaluations.filter((metrics) => Object.keys(metrics).length > 0);
  const pooled = reported.filter((metrics) => 'pooled_cases' in metrics);
  if (pooled.length === 0) return 'Weighted means across Islands';
  if (pooled.length < reported.length) return 'Pooled across Islands in some rounds, and weighted means in others';
  const means = pooled.filter((metrics) => metrics.auc_is_mean).length;
  return means === 0 ? 'Pooled across Islands' : `Pooled across Islands, but the AUC is a mean${means < pooled.length ? ' in some rounds' : ''}`;
}

// A noisy accuracy misleads without its interval, which only the coordinator's judgement has.
export function evaluationWords(metrics: Metrics, interval: Interval | undefined, most: number, isNoisy = false): string {
  const shown = namesOf(metrics).slice(0, most);
  if (shown.length === 0 || isNoisy) return '';
  const figures = shown.map((name) => `${metricName(name)} ${formatScore(metrics[name]!)}${intervalWords(interval, name)}`);
  return figures.join(', ') + countWords(metrics) + basisWords(metrics, shown);
}

// Islands evaluate the model that they receive, which the round before has made.
export function roundEvaluationWords(round: number, metrics: Metrics, interval: Interval | undefined, most: number, isNoisy = false): string {
  const words = evaluationWords(metrics, interval, most, isNoisy);
  return words && `. After round ${round - 1}: ${words}`;
}

// An evaluation in words: its metrics, the interval of its accuracy, and the number of its examples.
import { formatScore, plural } from './format';
import { METRIC_LABELS, NON_METRICS } from './metric-catalog';
import type { Metrics } from './types';

const FIRST = ['loss', 'accuracy'];
const Z = 1.96;

export function sortMetrics(names: string[]): string[] {
  const place = (name: string) => (FIRST.includes(name) ? FIRST.indexOf(name) : FIRST.length);
  return names.filter((name) => !NON_METRICS.includes(name)).sort((a, b) => place(a) - place(b) || a.localeCompare(b));
}

// A regression reports its MAE under the older name "error", too.
export const distinctMetrics = (metrics: Metrics): string[] => sortMetrics(Object.keys(metrics)).filter((name) => name !== 'error' || metrics.error !== metrics.mae);

export const metricName = (name: string): string => METRIC_LABELS.get(name) ?? name;

// The 95% Wilson score interval. Other proportions, such as recall, have denominators that are not reported.
export function intervalOf({ accuracy: share = NaN, num_examples = NaN, effective_examples: examples = num_examples }: Metrics): number[] | null {
  if (!(Number.isFinite(share) && share >= 0 && share <= 1 && examples >= 1)) return null;
  const centre = examples * share + (Z * Z) / 2;
  const radius = Z * Math.sqrt(examples * share * (1 - share) + (Z * Z) / 4);
  return [Math.max(0, centre - radius), centre + radius].map((end) => end / (examples + Z * Z));
}

export function intervalWords(metrics: Metrics, name: string): string {
  const interval = name === 'accuracy' ? intervalOf(metrics) : null;
  return interval ? ` (95% CI ${interval.map((end) => end.toFixed(3)).join(' to ')})` : '';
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
export function evaluationWords(metrics: Metrics, most: number, isNoisy = false): string {
  const shown = distinctMetrics(metrics).slice(0, most);
  if (shown.length === 0 || isNoisy) return '';
  const figures = shown.map((name) => `${metricName(name)} ${formatScore(metrics[name]!)}${intervalWords(metrics, name)}`);
  return figures.join(', ') + countWords(metrics) + basisWords(metrics, shown);
}

// Islands evaluate the model that they receive, which the round before has made.
export function roundEvaluationWords(round: number, metrics: Metrics, most: number, isNoisy = false): string {
  const words = evaluationWords(metrics, most, isNoisy);
  return words && `. After round ${round - 1}: ${words}`;
}

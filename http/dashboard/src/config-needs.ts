// Config keys that count only beside certain others: the start form shows them only then.
import type { ConfigKey, Stages } from './types';

// What was chosen or is the default; '' where a key is not set.
export type Chosen = (key: string) => string;

// Another key, and its values that this one needs; any value where none is named.
const ONLY_WITH: Record<string, [key: string, ...values: string[]]> = {
  weighting: ['aggregation', 'mean', 'product_mean', 'norm_bound', 'multi_krum', 'geometric_median', 'fed_nova'], // others have weights of their own, or none
  sample_cap: ['weighting', 'capped'],
  server_momentum: ['server_optimizer', 'fed_avgm'],
  min_learning_rate: ['learning_rate_schedule', 'cosine', 'linear'],
  best_goal: ['best_metric'],
  dp_sample_cap: ['dp_weighting', 'samples'],
  dp_unit: ['dp_mode', 'record'],
  secagg_max_colluding: ['dp_sigma'],
};

const NOT_WITH: Record<string, string> = {
  train_turns: 'lora',
  dp_clip_norm: 'dp_adaptive_clip',
  secagg_metric_bounds: 'dp_sigma',
  secagg_range: 'dp_sigma',
  secagg_sample_cap: 'dp_sigma',
  secagg_weights: 'dp_sigma',
};

// The server says which rules and steps read a key. One with a default of its own is always read.
const readersOf = ({ key, default_value }: ConfigKey, stages: Stages) =>
  default_value !== null ? [] : Object.entries(stages).flatMap(([chooser, kinds]) => kinds.filter(({ settings }) => key in settings).map(({ name }) => ({ chooser, name })));

export function unmetDependency(key: string, chosen: Chosen): { key: string; words: string } | null {
  const [needed, ...values] = ONLY_WITH[key] ?? [];
  return needed !== undefined && (values.length === 0 ? chosen(needed) === '' : !values.includes(chosen(needed))) ? { key: needed, words: values.join(' or ') || 'set' } : null;
}

// The other key that keeps this one from counting, and what it would have to be.
export function unmetCondition(rule: ConfigKey, chosen: Chosen, stages: Stages): { key: string; words: string } | null {
  const unmet = unmetDependency(rule.key, chosen);
  if (unmet) return unmet;
  const excluded = NOT_WITH[rule.key];
  if (excluded !== undefined && chosen(excluded) !== '') return { key: excluded, words: 'not set' };
  const readers = readersOf(rule, stages);
  if (readers.length === 0 || readers.some(({ chooser, name }) => chosen(chooser) === name)) return null;
  return { key: readers[0]!.chooser, words: readers.map(({ name }) => name).join(' or ') };
}

export const counts = (rule: ConfigKey, chosen: Chosen, stages: Stages): boolean => unmetCondition(rule, chosen, stages) === null;

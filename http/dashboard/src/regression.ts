// What differs for the recipe "regression", which takes one exact Newton step in each round.
import { formatCount, plural } from './format';
import type { Schema } from './start-config';
import type { Version, Workload } from './types';

// The coordinator ignores these keys for a regression, or refuses all but one value.
const FIXED_KEYS = new RegExp(
  `^(${[
    'algorithm|aggregation|weighting|server_.*|local_.*|.*learning_rate.*|warmup_rounds|batch_size|hyperparameters',
    'evaluate_every|secagg_range|proximal_mu|.*_encoding|top_k_fraction|participation_fraction|intermittent',
    '.*sample_cap|publish|best_.*|norm_bound|dp_.*|epsilon_budget|buffer_size|max_staleness|max_concurrency|grace',
    'lora|train_turns|target|patience',
  ].join('|')})$`,
);

export const isFixedKey = (key: string): boolean => FIXED_KEYS.test(key);

export function regressionSchema(schema: Schema): Schema {
  const stages = Object.values(schema.stages).flatMap((choices) => choices ?? []);
  const stageKeys = new Set(stages.flatMap(({ settings }) => Object.keys(settings)));
  return { ...schema, rules: schema.rules.filter(({ key }) => !isFixedKey(key) && !stageKeys.has(key)) };
}

// The weights of a regression are mostly its sums, so their number says nothing about the model.
export function termWords({ training }: Workload): string | undefined {
  const design = training?.options?.design as { terms?: unknown[] } | undefined;
  return design?.terms && plural(design.terms.length, 'term');
}

export const sizeWords = (workload: Workload, version: Version): string =>
  termWords(workload) ?? formatCount(version.parameters);

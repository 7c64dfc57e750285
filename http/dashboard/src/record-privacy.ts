// Record-level differential privacy, which a workload imposes or a session chooses. Its epsilon is always shown
// with its unit, because it cannot be compared with a participant-level epsilon.
import type { Choice } from './config-groups';
import { formatEpsilon, formatMetric } from './format';
import { earlierParts, spentWords } from './privacy-words';
import type { Schema } from './start-config';
import type { ConfigKey, RecordTerms, SessionPrivacy, Version } from './types';

export const termsWords = ({ epsilon, unit }: RecordTerms): string => `epsilon ${formatMetric(epsilon)} per ${unit}, in total over all sessions`;

export const isRecordLevel = (privacy: { mode: string } | null | undefined): boolean => privacy?.mode === 'record';

export const hasNoisyMetrics = (version: Version): boolean => isRecordLevel(version.provenance.privacy);

const ofBudget = (spent = 0, budget: number | null | undefined): string => `${formatEpsilon(spent)}${budget == null ? '' : ` of ${formatMetric(budget)}`}`;

export function recordFacts(privacy: SessionPrivacy): [name: string, value: string][] {
  const per = `Epsilon per ${privacy.unit}`;
  const own: [string, string] = [`${per}, this session${earlierParts(privacy)}`, spentWords(privacy)];
  if (privacy.scope === 'session') {
    const total = privacy.lineage_epsilon;
    return [own, [`${per}, the model’s lineage`, total == null ? 'none is claimed' : formatEpsilon(total)]];
  }
  return [
    own,
    [`${per}, all sessions`, ofBudget(privacy.workload_epsilon, privacy.workload_budget)],
    [`${per}, left for new sessions`, formatMetric(privacy.workload_epsilon_left ?? 0)],
  ];
}

// The coordinator refuses these keys and values for such a workload, or replaces them with the workload's own.
// A browser test compares both lists with its rules.
const UNAVAILABLE_KEYS = new RegExp(
  `^(${[
    'local_epochs|local_steps|batch_size|learning_rate|learning_rate_schedule|min_learning_rate|warmup_rounds',
    'weighting|sample_cap|secagg_sample_cap|secagg_metric_bounds|secagg_max_colluding',
    'dp_(?!sigma$).*',
    'patience|target|best_metric|best_goal|publish|evaluate_every',
    'buffer_size|max_staleness',
  ].join('|')})$`,
);
const UNAVAILABLE_VALUES: Record<string, string[]> = {
  algorithm: ['fed_buff', 'q_fed_avg'],
  aggregation: ['q_fed_avg'],
};

export const isUnavailableKey = (key: string): boolean => UNAVAILABLE_KEYS.test(key);

const isOffered = (key: string, value: string): boolean => !UNAVAILABLE_VALUES[key]?.includes(value);

const withChoices = (rule: ConfigKey, keep: (value: string) => boolean): ConfigKey => ({ ...rule, choices: rule.choices && rule.choices.filter(keep) });

// Sites do not reveal their sample counts, so they cannot be paid by them.
const narrowed = (rule: ConfigKey): ConfigKey =>
  rule.key === 'price' ? { ...rule, hiddenParts: ['per_thousand_samples', 'max_samples'] } : withChoices(rule, (value) => isOffered(rule.key, value));

// Returns the settings that the start form offers for a session with this source of record-level privacy, or none.
export function schemaFor(schema: Schema, source: 'workload' | 'session' | null): Schema {
  if (source === null) {
    const isOther = (key: string, value: string) => key !== 'dp_mode' || value !== 'record';
    return { ...schema, rules: schema.rules.map((rule) => withChoices(rule, (value) => isOther(rule.key, value))) };
  }
  const kept = source === 'session' ? ['dp_mode'] : [];
  return {
    ...schema,
    rules: schema.rules.filter(({ key }) => kept.includes(key) || !isUnavailableKey(key)).map(narrowed),
    algorithms: schema.algorithms.filter(({ name }) => isOffered('algorithm', name)),
  };
}

// Replaces the group for participant-level privacy, whose two remaining keys mean something else here.
export const budgetChoice = (noise: Choice, { unit }: RecordTerms): Choice => ({
  ...noise,
  title: 'Share of the privacy budget',
  text: `Set the epsilon per ${unit} that this session may spend, or its noise. The workload’s budget never renews.`,
  starts: {},
  works: { epsilon_budget: [], dp_sigma: [] },
});

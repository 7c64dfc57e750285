// Config keys that are objects with known members: each member has a field of its own.
import type { ConfigKey } from './types';

type Part = Partial<ConfigKey> & { key: string; description: string };

const PARTS: Record<string, Part[]> = {
  price: [
    { key: 'per_round', description: 'Paid for each accepted training update' },
    { key: 'per_thousand_samples', description: 'Paid for every 1000 samples that an update was trained on' },
    { key: 'max_samples', type: 'integer', description: 'Required if you pay per sample' },
    { key: 'contribution_pool', description: 'Credits split among each round’s updates in proportion to their contributions' },
    { key: 'contribution', type: 'text', choices: ['cosine', 'norm_share', 'leave_one_out'], description: 'Metric that scores each update’s contribution' },
  ],
  target: [
    { key: 'metric', type: 'text', description: 'For example accuracy or loss' },
    { key: 'value', description: 'Training stops when the Islands’ evaluation reaches this value' },
    { key: 'goal', type: 'text', choices: ['max', 'min'], description: 'Defaults to min for a loss, error or perplexity, and to max otherwise' },
  ],
};

const EMPTY = { type: 'number', minimum: null, exclusive: false, maximum: null, choices: null, default_value: null } as const;

// The fields of a key: itself, or one for each member.
export const fieldsOf = (rule: ConfigKey): ConfigKey[] =>
  PARTS[rule.key]?.filter(({ key }) => !rule.hiddenParts?.includes(key)).map((part) => ({ ...EMPTY, ...part, key: `${rule.key}.${part.key}` })) ?? [rule];

export const hasParts = (rule: ConfigKey): boolean => rule.key in PARTS;

// Where an error about the whole key is shown.
export const firstField = (key: string): string => (PARTS[key] ? `${key}.${PARTS[key][0]!.key}` : key);

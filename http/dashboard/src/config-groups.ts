// The start form's groups: what people want of a session, and the config keys for it. Keys that nobody
// has placed here go to the group of others, as the server describes them.
import type { ConfigKey, Stages } from './types';

export interface Choice {
  id: string;
  title: string;
  text: string; // what it does, and what it costs
  turnsOn?: [key: string, value: string]; // set by the box itself, which needs no field for it
  starts?: Record<string, string>; // filled in when the group is turned on, so that it does what it says
  // Fields that make it do that, each with the values that do not. Without them any field is enough.
  works?: Record<string, string[]>;
  keys: ConfigKey[];
  rare: ConfigKey[];
}

interface Plan extends Omit<Choice, 'keys' | 'rare'> {
  keys: string[];
  readBy?: string; // also the keys that only values of this one read, of those that work
  others?: RegExp; // rarely changed
}

const ALWAYS = [
  'algorithm', 'auto_settings', 'local_epochs', 'learning_rate', 'batch_size',
  'min_participants', 'max_participants', 'round_timeout',
];

const PLANS: Plan[] = [
  {
    id: 'islands',
    title: 'Island selection and stragglers',
    text: 'By default, every eligible Island is invited and trains in every round.',
    keys: ['islands', 'participation_fraction', 'grace', 'intermittent', 'buffer_size'],
    others: /^(min_updates|allow_join|max_concurrency|max_staleness|max_extensions|(recruit|heartbeat)_timeout)$/,
  },
  {
    id: 'trainer',
    title: 'Advanced local training',
    text: 'Set a learning rate schedule or LoRA options, or start from an earlier model version.',
    keys: ['learning_rate_schedule', 'min_learning_rate', 'base_version', 'lora', 'train_turns'],
    others: /^(warmup_rounds|proximal_mu|evaluate_every|seed|hyperparameters|continues)$/,
  },
  {
    id: 'adapters',
    title: 'Average LoRA products',
    text: 'The coordinator averages each adapter’s product BA instead of averaging A and B separately. This helps with non-IID data and lets Islands use different ranks. It cannot be used with secure aggregation.',
    turnsOn: ['aggregation', 'product_mean'],
    keys: [],
  },
  {
    id: 'step',
    title: 'Server optimizer and weighting',
    text: 'Momentum or an adaptive optimizer can reduce the number of rounds needed. The coordinator then stores one or two extra model-sized vectors.',
    keys: ['server_optimizer', 'server_learning_rate', 'server_momentum', 'weighting', 'sample_cap'],
    readBy: 'server_optimizer',
    starts: { server_optimizer: 'fed_avgm' },
    works: { server_optimizer: ['fed_avg'], server_learning_rate: ['1'], weighting: ['samples'] },
  },
  {
    id: 'traffic',
    title: 'Compression',
    text: 'Reduce network traffic by sending lower-precision values, or only the largest values of each update. This can cost a little accuracy.',
    keys: ['download_encoding', 'update_encoding', 'top_k_fraction'],
    starts: { download_encoding: 'bf16', update_encoding: 'bf16' },
    works: { download_encoding: ['f32'], update_encoding: ['f32', 'uint32'] },
  },
  {
    id: 'mask',
    title: 'Secure aggregation',
    text: 'The coordinator sees only the sum of the updates, never an individual one. This requires at least 3 Islands, or 4 to tolerate a dropout. Rounds take longer, but accuracy is not affected.',
    turnsOn: ['secure_aggregation', 'true'],
    starts: { secagg_metric_bounds: '{"evaluation": {"loss": 10, "accuracy": 1}}' }, // without them nobody sees any
    keys: ['secagg_metric_bounds'],
    others: /^secagg_/,
  },
  {
    id: 'noise',
    title: 'Differential privacy',
    text: 'Noise limits what the model reveals about its training data. More noise protects more, and costs accuracy.',
    keys: ['dp_sigma', 'epsilon_budget'],
    others: /^dp_/,
    starts: { dp_sigma: '1' },
    works: { dp_sigma: ['0'] },
  },
  {
    id: 'robust',
    title: 'Byzantine-robust aggregation',
    text: 'Prevents a few faulty or malicious Islands from poisoning the model. It requires more Islands and may also discard honest updates from Islands with unusual data. It works with local differential privacy, but not with central differential privacy or secure aggregation.',
    keys: ['aggregation'],
    readBy: 'aggregation',
    starts: { aggregation: 'median' },
    works: { aggregation: ['mean', 'product_mean', 'fed_nova', 'q_fed_avg'] }, // means, which a single Island can bend
  },
  {
    id: 'pay',
    title: 'Pay the Islands',
    text: 'You pay credits for accepted updates. The maximum cost is reserved at the start, and unspent credits are refunded at the end.',
    keys: ['price', 'budget'],
    works: { 'price.per_round': ['0'], 'price.per_thousand_samples': ['0'], 'price.contribution_pool': ['0'] },
  },
  {
    id: 'stop',
    title: 'Early stopping',
    text: 'Training ends when a metric reaches its target or stops improving. By default, all rounds run.',
    keys: ['patience', 'target'],
    starts: { patience: '5' },
    works: { patience: [], 'target.metric': [] },
  },
  {
    id: 'keep',
    title: 'Publishing and version retention',
    text: 'Choose which model version is published as the result, and which intermediate versions keep their weights.',
    keys: ['publish', 'keep_versions', 'make_current'],
    others: /^(best_metric|best_goal|keep_every)$/,
  },
  {
    id: 'other',
    title: 'Other settings',
    text: 'Additional settings that this coordinator supports.',
    keys: [],
    others: /./,
  },
];

// Privacy is what most people come here for.
const FIRST = ['mask', 'noise'];
export const inFormOrder = (choices: Choice[]): Choice[] => [...choices].sort((a, b) => Number(FIRST.includes(b.id)) - Number(FIRST.includes(a.id)));

// The name of the box that turns a group on, as fields have names.
export const boxOf = ({ id }: Choice): string => `choice-${id}`;

// What the fields of a group begin with, by its id.
export const startsOfGroup = (id: string): Record<string, string> => PLANS.find((plan) => plan.id === id)?.starts ?? {};

export const keysOf = ({ keys, rare }: Choice): ConfigKey[] => [...keys, ...rare];

// Every key has one place: the first that wants it.
export function groupKeys(rules: ConfigKey[], stages: Stages): { always: ConfigKey[]; choices: Choice[] } {
  const left = new Map(rules.map((rule) => [rule.key, rule]));
  const take = (keys: string[]): ConfigKey[] =>
    keys.flatMap((key) => {
      const rule = left.get(key);
      left.delete(key);
      return rule ?? [];
    });
  const readBy = (chooser: string, idle: string[] = []): string[] =>
    (stages[chooser] ?? []).filter(({ name }) => !idle.includes(name)).flatMap(({ settings }) => Object.keys(settings));
  const always = take(ALWAYS);
  const named = PLANS.map((plan) => ({ plan, keys: take(plan.keys) }));
  take(PLANS.flatMap(({ turnsOn }) => turnsOn?.[0] ?? []));
  const choices = named.map(({ plan: { readBy: chooser, others, ...plan }, keys }) => {
    const choice: Choice = {
      ...plan,
      keys: [...keys, ...take(chooser ? readBy(chooser, plan.works?.[chooser]) : [])],
      rare: others ? take([...left.keys()].filter((key) => others.test(key)).sort()) : [],
    };
    return rules.some(({ key }) => key === plan.turnsOn?.[0]) || keysOf(choice).length > 0 ? choice : null;
  });
  return { always, choices: choices.filter((choice) => choice !== null) };
}

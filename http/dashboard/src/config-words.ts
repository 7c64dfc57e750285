// A session's config for reading: only the keys that apply, with their values in words.
import { showValue } from './config-form';
import { unmetDependency } from './config-needs';
import { priceWords } from './credit-words';
import { formatExact, someNames } from './format';
import { isUnavailableKey } from './record-privacy';
import { isFixedKey } from './regression';
import type { Config, Price } from './types';

const METHODS = {
  fed_avg: 'FedAvg', fed_prox: 'FedProx', fed_avgm: 'FedAvgM', fed_nova: 'FedNova', q_fed_avg: 'q-FedAvg', fed_adagrad: 'FedAdagrad', fed_adam: 'FedAdam', fed_yogi: 'FedYogi',
  fed_dyn: 'FedDyn', fed_buff: 'FedBuff', scaffold: 'SCAFFOLD', krum: 'Krum', multi_krum: 'Multi-Krum', bulyan: 'Bulyan', fltrust: 'FLTrust',
};
const ENCODINGS = { f32: '32-bit floats', f16: '16-bit floats', bf16: 'bfloat16', int8: '8-bit integers', top_k: 'the largest values', uint32: 'masked integers' };

const VALUES: Record<string, Record<string, string>> = {
  algorithm: METHODS,
  aggregation: METHODS,
  server_optimizer: METHODS,
  download_encoding: ENCODINGS,
  update_encoding: ENCODINGS,
  best_goal: { max: 'highest', min: 'lowest' },
  max_participants: { 100000: 'no limit' },
  recruit_timeout: { 0: 'no limit' },
};

// Users chose these names, so they keep their spelling.
const VERBATIM = ['base_version', 'best_metric', 'trusted_island', 'hyperparameters'];

const spaced = (name: string): string => name.replaceAll('_', ' ');
const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null;

function nestedWords(value: unknown, nameOf: (name: string) => string): string {
  if (!isObject(value)) return value === null ? 'none' : showValue(value);
  const inner = (item: unknown) => (isObject(item) ? `(${nestedWords(item, nameOf)})` : nestedWords(item, nameOf));
  return (Array.isArray(value) ? value.map(inner) : Object.entries(value).map(([name, item]) => `${nameOf(name)} ${inner(item)}`)).join(', ') || 'none';
}

export function configWords(key: string, value: unknown): string {
  if (VERBATIM.includes(key)) return nestedWords(value, String);
  if (key === 'price') return priceWords(value as Price);
  if (key === 'islands' && Array.isArray(value)) return someNames(value.map(String), 20);
  if (typeof value === 'number') return VALUES[key]?.[value] ?? formatExact(value);
  return typeof value === 'string' ? (VALUES[key]?.[value] ?? spaced(value)) : nestedWords(value, spaced);
}

export function applicableConfig(config: Config, recipe?: string): Config {
  const isIdle = (key: string, value: unknown): boolean =>
    value === null ||
    key === 'secagg_derived' ||
    key === 'continues' || // the summary links to that session
    (isObject(value) && Object.keys(value).length === 0) ||
    (key === 'proximal_mu' && value === 0) ||
    unmetDependency(key, (other) => String(config[other] ?? '')) !== null ||
    (recipe === 'regression' && isFixedKey(key)) ||
    (config.dp_mode === 'record' && isUnavailableKey(key) && !/^(dp_mode|dp_record)$/.test(key));
  return Object.fromEntries(Object.entries(config).filter(([key, value]) => !isIdle(key, value)));
}

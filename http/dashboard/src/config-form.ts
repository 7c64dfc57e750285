// The start form's knowledge of single config keys: what is allowed in words, how a text becomes JSON.
import { formatExact } from './format';
import { readNumber, Unreadable } from './read-number';
import type { Config, ConfigKey } from './types';

// The default that counts, as the server completes the config, else the key's own; undefined when it stays unset.
export function defaultOf(rule: ConfigKey, completed: Config | undefined): unknown {
  return completed?.[rule.key] ?? rule.default_value ?? undefined;
}

export function showValue(value: unknown): string {
  if (typeof value === 'boolean') return value ? 'yes' : 'no';
  if (typeof value === 'number') return formatExact(value);
  return typeof value === 'string' ? value : JSON.stringify(value);
}

// "greater than 0 and at most 1000"; a bound that no one reaches is no news.
export function rangeWords(rule: ConfigKey): string {
  const { minimum, maximum, exclusive } = rule;
  if ((rule.type !== 'integer' && rule.type !== 'number') || minimum === null) return '';
  const least = formatExact(minimum);
  if (maximum === null || maximum > Number.MAX_SAFE_INTEGER) return exclusive ? `greater than ${least}` : `at least ${least}`;
  return exclusive ? `greater than ${least} and at most ${formatExact(maximum)}` : `between ${least} and ${formatExact(maximum)}`;
}

// A line or a comma each. Commas in brackets belong to a regular expression.
export const itemsOf = (text: string): string[] =>
  text
    .split(/\n|,(?![^[({\n]*[\])}])/)
    .map((item) => item.trim())
    .filter((item) => item !== '');

function arrayOf(text: string): string {
  try {
    if (Array.isArray(JSON.parse(text))) return text;
  } catch {
    // no JSON: the items themselves
  }
  return JSON.stringify(itemsOf(text));
}

function isAllowed({ type, minimum, maximum, exclusive }: ConfigKey, value: number): boolean {
  if (type === 'integer' && !Number.isInteger(value)) return false;
  const isLargeEnough = minimum === null || (exclusive ? value > minimum : value >= minimum);
  return isLargeEnough && value <= (maximum ?? Infinity);
}

// The coordinator refuses one value at a time, so the form checks all numbers against the coordinator's ranges.
function numberOf(rule: ConfigKey, text: string): string {
  const json = readNumber(text, rule.maximum ?? Infinity);
  if (json !== null && isAllowed(rule, Number(json))) return json;
  const range = rangeWords(rule).replace(/^at least/, 'of at least');
  const wanted = `${rule.type === 'integer' ? 'an integer' : 'a number'} ${range}`.trim();
  throw new Unreadable(`The value must be ${wanted}, but is “${text}”.`);
}

// A field's text as JSON. A number keeps its digits, however many.
export function jsonOf(rule: ConfigKey, text: string): string {
  const value = text.trim();
  switch (rule.type) {
    case 'integer':
    case 'number':
      return numberOf(rule, value);
    case 'boolean':
      return value;
    case 'array':
      return arrayOf(value);
    case 'object':
      try {
        JSON.parse(value);
      } catch (error) {
        throw new Unreadable(`Invalid JSON: ${error instanceof Error ? error.message : String(error)}`);
      }
      return value;
    default:
      return JSON.stringify(value);
  }
}

const member = ([key, json]: [string, string]): string => `${JSON.stringify(key)}:${json}`;

export const jsonObject = (members: [string, string][]): string => `{${members.map(member).join(',')}}`;

// What the start form sends, made from the texts of its fields.
import { jsonObject, jsonOf } from './config-form';
import { fieldsOf, hasParts } from './config-parts';
import { Unreadable } from './read-number';
import type { ConfigKey } from './types';

export type Texts = Record<string, string>;

export const ARGUMENTS = ['name', 'base_workload_id', 'total_rounds'];

const ROUNDS: ConfigKey = { key: 'total_rounds', type: 'integer', minimum: 1, exclusive: false, maximum: 1_000_000, choices: null, default_value: null, description: '' };

// The fields that were filled in, as JSON; what cannot be read becomes a problem.
function membersOf(fields: ConfigKey[], texts: Texts, problems: Texts): [key: string, json: string][] {
  return fields.flatMap((field) => {
    const text = texts[field.key] ?? '';
    if (text.trim() === '') return [];
    try {
      return [[field.key, jsonOf(field, text)] as [string, string]];
    } catch (error) {
      if (!(error instanceof Unreadable)) throw error;
      problems[field.key] = error.message;
      return [];
    }
  });
}

// Only keys that were filled in, and the problems of single fields.
export function configOf(texts: Texts, rules: ConfigKey[]): { config: string; problems: Texts } {
  const problems: Texts = {};
  const config = rules.flatMap((rule): [string, string][] => {
    const members = membersOf(fieldsOf(rule), texts, problems);
    if (!hasParts(rule) || members.length === 0) return members;
    return [[rule.key, jsonObject(members.map(([key, json]) => [key.slice(rule.key.length + 1), json]))]];
  });
  return { config: jsonObject(config), problems };
}

// What is there of the request, and what cannot be read.
export function partsOf(texts: Texts, rules: ConfigKey[]): { body: string; problems: Texts } {
  const { config, problems } = configOf(texts, rules);
  const rounds = membersOf([ROUNDS], texts, problems);
  const { name, base_workload_id } = texts;
  const given: [string, string][] = [...(name?.trim() ? [['name', JSON.stringify(name.trim())] as [string, string]] : []), ...(base_workload_id ? [['base_workload_id', base_workload_id] as [string, string]] : [])];
  return { body: jsonObject([...given, ...rounds, ['config', config]]), problems };
}

// The request, or why there is none.
export function requestBody(texts: Texts, rules: ConfigKey[]): { body?: string; problems: Texts } {
  const { body, problems } = partsOf(texts, rules);
  if (!texts.base_workload_id) problems.base_workload_id = 'Choose a workload.';
  return Object.keys(problems).length > 0 ? { problems } : { body, problems };
}

// The same as a file, which may lack what a form does.
export function fileOf(texts: Texts, rules: ConfigKey[]): string | undefined {
  const { body, problems } = partsOf(texts, rules);
  return Object.keys(problems).length > 0 ? undefined : body;
}

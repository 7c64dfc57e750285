// The settings of a session as a request: what a POST to /sessions takes, what a file holds, and what another
// session was started with. The start form is filled from any of them.
import { parseJson } from './api';
import { groupKeys, keysOf } from './config-groups';
import { fieldsOf, hasParts } from './config-parts';
import { writeNumber } from './read-number';
import type { Schema } from './start-config';
import type { Texts } from './start-request';
import type { Config, ConfigKey, Session } from './types';

export interface SessionRequest {
  name?: string;
  base_workload_id?: number;
  total_rounds?: number;
  config: Config;
}

const isObject = (value: unknown): value is Record<string, unknown> => typeof value === 'object' && value !== null && !Array.isArray(value);

// A file with a whole request, or with a config alone. Throws with words for the person who chose it.
export function readRequest(text: string): SessionRequest {
  let value: unknown;
  try {
    value = parseJson(text);
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    throw new Error(`This file is not valid JSON: ${reason}`, { cause: error });
  }
  if (!isObject(value)) throw new Error('The settings file must contain a JSON object.');
  return isObject(value.config) ? (value as unknown as SessionRequest) : { config: value };
}

// "Digits" is followed by "Digits 2".
const nextName = (name: string): string => {
  const [, words, number] = /^(.*?)(?: (\d{1,6}))?$/s.exec(name)!;
  return `${words!.slice(0, 190)} ${number === undefined ? 2 : Number(number) + 1}`;
};

const without = (config: Config, unwanted: string): Config =>
  Object.fromEntries(Object.entries(config).filter(([key]) => key !== unwanted));

// A session can be continued only once, so a request that names it again would be refused.
export const requestOf = ({ name, workload_id, total_rounds, given }: Session): SessionRequest => ({
  name,
  base_workload_id: workload_id,
  total_rounds,
  config: without(given, 'continues'),
});

// From the given version, or with null from whichever is current.
export function requestAgain(session: Session, version: number | null): SessionRequest {
  const request = requestOf(session);
  const config = without(request.config, 'base_version');
  return { ...request, name: nextName(session.name), config: version === null ? config : { ...config, base_version: String(version) } };
}

function textOf(value: unknown): string {
  if (typeof value === 'number') return writeNumber(value);
  if (Array.isArray(value) && value.every((item) => typeof item === 'string' && !/[,\n]/.test(item))) return value.join('\n');
  return typeof value === 'string' ? value : JSON.stringify(value);
}

function textsOf(rule: ConfigKey, value: unknown): [string, string][] {
  if (value === null || value === undefined) return [];
  if (!hasParts(rule) || !isObject(value)) return [[rule.key, textOf(value)]];
  return fieldsOf(rule).flatMap(({ key }): [string, string][] => {
    const part = value[key.slice(rule.key.length + 1)];
    return part === null || part === undefined ? [] : [[key, textOf(part)]];
  });
}

export interface Filled {
  texts: Texts;
  on: Set<string>; // groups of the start form
  unknown: string[]; // keys that this server does not have
}

export function fillFrom({ name, base_workload_id, total_rounds, config }: SessionRequest, schema: Schema): Filled {
  const { choices } = groupKeys(schema.rules, schema.stages);
  const boxes = choices.filter(({ turnsOn }) => turnsOn && String(config[turnsOn[0]]) === turnsOn[1]);
  const byBox = new Set(boxes.map(({ turnsOn }) => turnsOn![0]));
  const keys = schema.rules.filter(({ key }) => key in config && !byBox.has(key));
  const groups = choices.filter((choice) => keysOf(choice).some((rule) => keys.includes(rule)));
  const texts = Object.fromEntries(keys.flatMap((rule) => textsOf(rule, config[rule.key])));
  return {
    texts: {
      ...texts,
      ...(name === undefined ? {} : { name }),
      ...(base_workload_id === undefined ? {} : { base_workload_id: String(base_workload_id) }),
      ...(total_rounds === undefined ? {} : { total_rounds: writeNumber(total_rounds) }),
    },
    on: new Set([...boxes, ...groups].map(({ id }) => id)),
    unknown: Object.keys(config).filter((key) => !schema.rules.some((rule) => rule.key === key)),
  };
}

// What counts of the start form's texts: those of groups that are on, and of keys that go with what was
// chosen beside them. The rest is kept for later.
import { counts, type Chosen } from './config-needs';
import { boxOf, groupKeys, keysOf, type Choice } from './config-groups';
import { fieldsOf } from './config-parts';
import type { Texts } from './start-request';
import type { ConfigKey, Preset, Stages, UsualPrice, Workload } from './types';

export interface Schema {
  workloads: Workload[];
  rules: ConfigKey[];
  algorithms: Preset[];
  stages: Stages;
  prices: UsualPrice[];
}

export interface Counting {
  texts: Texts;
  chosen: Chosen;
  shown: (rules: ConfigKey[]) => ConfigKey[];
}

function without(texts: Texts, rules: ConfigKey[]): Texts {
  const dropped = new Set(rules.flatMap(fieldsOf).map(({ key }) => key));
  return Object.fromEntries(Object.entries(texts).filter(([key]) => !dropped.has(key)));
}

function algorithmOf(texts: Texts, { rules, algorithms }: Schema): Preset | undefined {
  const name = texts.algorithm || rules.find(({ key }) => key === 'algorithm')?.default_value;
  return algorithms.find((candidate) => candidate.name === name);
}

export function whatCounts(given: Texts, on: ReadonlySet<string>, schema: Schema): Counting {
  const { rules, stages } = schema;
  const { choices } = groupKeys(rules, stages);
  const isOn = ({ id }: Choice) => on.has(id);
  const turnedOn = choices.filter(isOn).flatMap(({ turnsOn }) => (turnsOn ? [turnsOn] : []));
  const texts: Texts = { ...Object.fromEntries(turnedOn), ...without(given, choices.filter((choice) => !isOn(choice)).flatMap(keysOf)) };

  const preset = algorithmOf(texts, schema)?.settings;
  const defaults = new Map(rules.map((rule) => [rule.key, rule.default_value]));
  const chosenIn = (some: Texts): Chosen => (key) => some[key]?.trim() || String(preset?.[key] ?? defaults.get(key) ?? '');
  const isShown = (rule: ConfigKey) => counts(rule, chosenIn(texts), stages);
  const counting = without(texts, rules.filter((rule) => !isShown(rule)));
  return { texts: counting, chosen: chosenIn(counting), shown: (some) => some.filter(isShown) };
}

const same = (one: string, other: string): boolean => one === other || Number(one) === Number(other);

// Whether a group that is on does what it says.
export function isEffective(choice: Choice, { texts, chosen }: Counting): boolean {
  const { turnsOn, works } = choice;
  if (turnsOn) return chosen(turnsOn[0]) === turnsOn[1];
  if (works === undefined) return keysOf(choice).flatMap(fieldsOf).some(({ key }) => (texts[key] ?? '').trim() !== '');
  return Object.entries(works).some(([key, idle]) => chosen(key) !== '' && !idle.some((value) => same(value, chosen(key))));
}

// Nobody shall believe that a session is protected, or cheap, because a box was ticked.
export function withoutEffect(on: ReadonlySet<string>, choices: Choice[], counting: Counting): Texts {
  const idle = choices.filter((choice) => on.has(choice.id) && !isEffective(choice, counting));
  return Object.fromEntries(idle.map((choice) => [boxOf(choice), 'This option has no effect with the current values. Change them, or turn the option off.']));
}

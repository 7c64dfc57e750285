// Finds settings by key, label or description, also those that the other choices have put out of use.
import type { Choice } from './config-groups';
import { labelOf } from './config-labels';
import { counts, unmetCondition, type Chosen } from './config-needs';
import { fieldsOf } from './config-parts';
import type { ConfigKey, Stages } from './types';

interface Found {
  rules: ConfigKey[];
  choices: Choice[];
  notes: string[]; // why a key that matches has no field
}

export function findSettings(search: string, rules: ConfigKey[], choices: Choice[], chosen: Chosen, stages: Stages): Found {
  const matches = (...texts: string[]) => texts.some((text) => text.toLowerCase().includes(search.trim().toLowerCase()));
  const named = rules.filter((rule) => [rule, ...fieldsOf(rule)].some(({ key, description }) => matches(key, labelOf(key), description)));
  const unused = named.flatMap((rule) => {
    const condition = unmetCondition(rule, chosen, stages);
    return condition ? [{ rule, ...condition }] : [];
  });
  return {
    // The field that would put a key to use stands in for it.
    rules: rules.filter((rule) => counts(rule, chosen, stages) && (named.includes(rule) || unused.some(({ key }) => key === rule.key))),
    choices: choices.filter(({ title, turnsOn }) => matches(title, ...(turnsOn ?? []))),
    notes: unused.map(({ rule, key, words }) => `${labelOf(rule.key)} (${rule.key}) applies only if “${labelOf(key)}” is ${words}.`),
  };
}

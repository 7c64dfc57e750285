import assert from 'node:assert/strict';
import { test } from 'node:test';
import { recordFacts, schemaFor, termsWords } from '../src/record-privacy';
import { whatCounts, type Schema } from '../src/start-config';
import { configOf } from '../src/start-request';
import type { ConfigKey } from '../src/types';

const terms = { epsilon: 3, unit: 'person' } as const;
const rule = (key: string, choices: string[] | null = null): ConfigKey => ({
  key, type: choices ? 'text' : 'number', minimum: null, exclusive: false, maximum: null, choices, default_value: null, description: '',
});
const schema: Schema = {
  workloads: [], prices: [], algorithms: [], stages: {},
  rules: [rule('learning_rate'), rule('dp_sigma'), rule('dp_clip_norm'), rule('dp_mode', ['central', 'record']), rule('patience'), rule('price')],
};

test('every record-level epsilon has its unit, and spending is rounded up', () => {
  assert.equal(termsWords(terms), 'epsilon 3 per person, in total over all sessions');
  const privacy = { mode: 'record', statement: '', unit: 'row', epsilon: 0.51231, epsilon_budget: 1, workload_epsilon: 1.2, workload_budget: 3, workload_epsilon_left: 0.5 } as const;
  assert.deepEqual(recordFacts(privacy), [
    ['Epsilon per row, this session', '0.5124 of 1'],
    ['Epsilon per row, all sessions', '1.2 of 3'],
    ['Epsilon per row, left for new sessions', '0.5'],
  ]);
});

test('values typed for another workload are not sent for one with record-level privacy', () => {
  const texts = { learning_rate: '0.1', dp_sigma: '4', dp_clip_norm: '2', dp_mode: 'central', patience: '5', 'price.per_round': '1', 'price.per_thousand_samples': '2' };
  const offered = schemaFor(schema, terms);
  assert.equal(configOf(whatCounts(texts, new Set(['noise', 'stop', 'pay']), offered).texts, offered.rules).config, '{"dp_sigma":4,"price":{"per_round":1}}');
});

test('other workloads are offered everything but the record mode', () => {
  const { rules } = schemaFor(schema, undefined);
  assert.equal(rules.length, schema.rules.length);
  assert.deepEqual(rules.find(({ key }) => key === 'dp_mode')?.choices, ['central']);
});

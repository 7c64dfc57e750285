import assert from 'node:assert/strict';
import { test } from 'node:test';
import { proposedUnit, unitOf, withMode, withUnit } from '../src/privacy-unit';
import { recordFacts, schemaFor, termsWords } from '../src/record-privacy';
import { whatCounts, type Schema } from '../src/start-config';
import { configOf } from '../src/start-request';
import type { ConfigKey, SessionPlan, Workload } from '../src/types';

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
  const offered = schemaFor(schema, 'workload');
  assert.equal(configOf(whatCounts(texts, new Set(['noise', 'stop', 'pay']), offered).texts, offered.rules).config, '{"dp_sigma":4,"price":{"per_round":1}}');
});

test('other sessions are offered everything but the record mode', () => {
  const { rules } = schemaFor(schema, null);
  assert.equal(rules.length, schema.rules.length);
  assert.deepEqual(rules.find(({ key }) => key === 'dp_mode')?.choices, ['central']);
});

const ROWS_BY_DEFAULT = { dp_mode: 'record' } as Workload;

test('the request names the mode wherever the workload’s default would change the chosen unit', () => {
  assert.deepEqual([unitOf({}, undefined), unitOf({}, ROWS_BY_DEFAULT)], ['island', 'row']);
  const islands = withUnit(withUnit({}, 'row'), 'island');
  assert.equal(unitOf(islands, ROWS_BY_DEFAULT), 'island');
  assert.equal(withMode(islands, undefined, false).dp_mode, '');
  assert.equal(withMode(islands, ROWS_BY_DEFAULT, false).dp_mode, 'central');
  assert.equal(withMode(islands, ROWS_BY_DEFAULT, true).dp_mode, 'distributed');
  assert.equal(withMode(withUnit({ dp_mode: 'local' }, 'island'), ROWS_BY_DEFAULT, false).dp_mode, 'local');
});

test('a table protects rows by default, and the request names whichever unit the form shows', () => {
  const table = { training: { recipe: 'table' } } as Workload;
  assert.equal(unitOf({}, table), 'row');
  assert.equal(withMode({}, table, false).dp_mode, 'record');
  assert.equal(withMode(withUnit({}, 'island'), table, false).dp_mode, 'central');
  assert.equal(withMode({}, { training: { recipe: 'chat' } } as Workload, false).dp_mode, undefined);
});

test('the form proposes a unit that can work, and of two the workload’s or else the stronger one', () => {
  const plan = (ready: string[], ...codes: string[]) =>
    ({ ready, config: { min_participants: 2 }, notice_details: codes.map((code) => ({ code })) }) as unknown as SessionPlan;
  const [fine, unready, drowned] = [plan(['a', 'b']), plan(['a']), plan(['a', 'b'], 'noise_drowns_updates')];
  assert.equal(proposedUnit({ row: fine, island: drowned }, undefined), 'row');
  assert.equal(proposedUnit({ row: fine, island: fine }, undefined), 'island');
  assert.equal(proposedUnit({ row: fine, island: fine }, ROWS_BY_DEFAULT), 'row');
  assert.equal(proposedUnit({ row: unready, island: fine }, ROWS_BY_DEFAULT), 'island');
  assert.equal(proposedUnit({ row: null, island: drowned }, undefined), null);
});

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { ApiError, Unreachable } from '../src/api';
import { defaultOf, jsonOf, rangeWords } from '../src/config-form';
import { groupKeys } from '../src/config-groups';
import { LABELS } from '../src/config-labels';
import { fieldsOf, firstField } from '../src/config-parts';
import { fieldError } from '../src/field-errors';
import { fillFor, PURPOSES } from '../src/purposes';
import { Unreadable } from '../src/read-number';
import { findSettings } from '../src/settings-search';
import { whatCounts, withoutEffect } from '../src/start-config';
import { configOf, requestBody } from '../src/start-request';
import type { ConfigKey, Preset, Stages } from '../src/types';

const rule = (given: Partial<ConfigKey>): ConfigKey => ({
  key: 'k', type: 'number', minimum: null, exclusive: false, maximum: null, choices: null, default_value: null, description: '', ...given,
});

test('a field of the form becomes JSON', () => {
  assert.equal(jsonOf(rule({ type: 'integer' }), ' 9223372036854775807 '), '9223372036854775807');
  assert.equal(jsonOf(rule({}), '1e-3'), '1e-3');
  assert.throws(() => jsonOf(rule({}), '0x10'), { message: 'The value must be a number, but is “0x10”.' });
  assert.throws(() => jsonOf(rule({ minimum: 0, exclusive: true }), '0'), /a number greater than 0,/);
  assert.throws(() => jsonOf(rule({ type: 'integer', minimum: 0 }), '2,5'), /an integer of at least 0,/);
  assert.equal(jsonOf(rule({}), '.5'), '0.5');
  assert.throws(() => jsonOf(rule({ type: 'integer', maximum: 1e6 }), '1.000'), Unreadable);
  assert.equal(jsonOf(rule({ maximum: 100 }), '1.000'), '1.000');
  assert.equal(jsonOf(rule({ type: 'boolean' }), 'true'), 'true');
  assert.equal(jsonOf(rule({ type: 'text' }), 'a "b"'), '"a \\"b\\""');
  assert.equal(jsonOf(rule({ type: 'object' }), '{"a": 1}'), '{"a": 1}');
  assert.throws(() => jsonOf(rule({ type: 'object' }), '{a: 1}'), Unreadable);
});

test('a list has a line or a comma each, or is JSON', () => {
  const list = (text: string) => JSON.parse(jsonOf(rule({ type: 'array' }), text)) as unknown;
  assert.deepEqual(list('island-a, island-b\n\nisland-c\n'), ['island-a', 'island-b', 'island-c']);
  assert.deepEqual(list('^layers\\.[0,2]{1,2}\n(a,b),c'), ['^layers\\.[0,2]{1,2}', '(a,b)', 'c']);
  assert.deepEqual(list('["a", "b"]'), ['a', 'b']);
});

test('ranges in words', () => {
  assert.equal(rangeWords(rule({ minimum: 0, exclusive: true, maximum: 1000 })), 'greater than 0 and at most 1000');
  assert.equal(rangeWords(rule({ minimum: 0, exclusive: true, maximum: 0.4999 })), 'greater than 0 and at most 0.4999');
  assert.equal(rangeWords(rule({ minimum: 1, maximum: 100 })), 'between 1 and 100');
  assert.equal(rangeWords(rule({ minimum: 0, maximum: 2 ** 63 })), 'at least 0');
  assert.equal(rangeWords(rule({ type: 'object' })), '');
});

test('the default that is shown is that of the completed config', () => {
  const completed = { k: 0.1 };
  assert.equal(defaultOf(rule({ default_value: 1 }), completed), 0.1);
  assert.equal(defaultOf(rule({ key: 'other', default_value: 1 }), completed), 1);
  assert.equal(defaultOf(rule({}), undefined), undefined);
});

const rulesFor = (...keys: string[]) => keys.map((key) => rule({ key }));
const preset = (name: string, settings: Preset['settings'] = {}): Preset => ({ name, settings, description: '' });
const stages: Stages = {
  aggregation: [preset('mean'), preset('krum', { krum_f: 1 }), preset('new_rule', { new_key: null, krum_f: 2 }), preset('q_fed_avg', { fairness_q: 0.2 })],
  server_optimizer: [preset('fed_avg'), preset('fed_adam', { server_tau: 0.001, server_learning_rate: 0.001 })],
};
const algorithms = [
  preset('fed_avg', { aggregation: 'mean', server_optimizer: 'fed_avg' }),
  preset('fed_adam', { aggregation: 'mean', server_optimizer: 'fed_adam' }),
  preset('q_fed_avg', { aggregation: 'q_fed_avg', server_optimizer: 'fed_avg' }),
];
const algorithmRule = rule({ key: 'algorithm', default_value: 'fed_avg' });

test('every key has a place, also one that nobody has heard of', () => {
  const { always, choices } = groupKeys(rulesFor('algorithm', 'learning_rate', 'seed', 'unheard_of', 'dp_unheard_of', 'new_key'), stages);
  assert.deepEqual(always.map((k) => k.key), ['algorithm', 'learning_rate']);
  const places = choices.map(({ id, keys, rare }) => [id, keys.map((k) => k.key), rare.map((k) => k.key)]);
  assert.deepEqual(places, [['trainer', [], ['seed']], ['noise', [], ['dp_unheard_of']], ['robust', ['new_key'], []], ['other', [], ['unheard_of']]]);
});

// The reference has a row for each key of the server.
test('the form names only keys that the server has', () => {
  const known = [...readFileSync('../../docs/reference/config.md', 'utf8').matchAll(/^\| `(\w+)` \|/gm)].map((row) => row[1]!);
  assert.ok(known.length > 50);
  assert.deepEqual(Object.keys(LABELS).filter((label) => !known.includes(label.split('.')[0]!)), []);
});

test('a group that is off sends nothing, and one that is on says so', () => {
  const rules = rulesFor('secure_aggregation', 'secagg_range', 'price').map((r) => (r.key === 'secure_aggregation' ? { ...r, type: 'boolean' as const } : r));
  const texts = { secagg_range: '2', 'price.per_round': '1.5' };
  const config = (...on: string[]) => configOf(whatCounts(texts, new Set(on), { workloads: [], prices: [], rules, algorithms, stages }).texts, rules).config;
  assert.equal(config(), '{}');
  assert.equal(config('mask'), '{"secure_aggregation":true,"secagg_range":2}');
  assert.equal(config('pay'), '{"price":{"per_round":1.5}}');
});

test('a group that is on and changes nothing is told', () => {
  const rules = [algorithmRule, ...rulesFor('aggregation', 'dp_sigma', 'price', 'seed', 'secure_aggregation'), rule({ key: 'update_encoding', type: 'text', default_value: 'f32' })];
  const schema = { workloads: [], prices: [], rules, algorithms, stages };
  const told = (texts: Record<string, string>, ...ids: string[]) =>
    Object.keys(withoutEffect(new Set(ids), groupKeys(rules, stages).choices, whatCounts(texts, new Set(ids), schema)));
  const all = ['trainer', 'traffic', 'mask', 'noise', 'robust', 'pay'];
  assert.deepEqual(told({}, ...all), ['choice-trainer', 'choice-traffic', 'choice-noise', 'choice-robust', 'choice-pay']);
  assert.deepEqual(told({ aggregation: 'mean', 'price.per_round': '0.0', update_encoding: 'f32' }, 'robust', 'pay', 'traffic'), ['choice-traffic', 'choice-robust', 'choice-pay']);
  assert.deepEqual(told({ aggregation: 'krum', 'price.per_round': '1', update_encoding: 'int8', seed: '1', dp_sigma: '0.5' }, ...all), []);
});

test('what one group sets, another one does not undo unnoticed', () => {
  const rules = [algorithmRule, ...rulesFor('aggregation', 'weighting', 'fairness_q', 'evaluate_every', 'dp_sigma', 'secure_aggregation', 'secagg_metric_bounds')];
  const schema = { workloads: [], prices: [], rules, algorithms, stages };
  const look = (given: Record<string, string>, ...ids: string[]) => {
    const counting = whatCounts(given, new Set(ids), schema);
    return [counting.texts, Object.keys(withoutEffect(new Set(ids), groupKeys(rules, stages).choices, counting))];
  };
  assert.deepEqual(look({ aggregation: 'krum' }, 'adapters'), [{ aggregation: 'product_mean' }, []]);
  assert.deepEqual(look({ aggregation: 'krum' }, 'adapters', 'robust'), [{ aggregation: 'krum' }, ['choice-adapters']]);
  assert.deepEqual(look({ aggregation: 'krum', weighting: 'uniform' }, 'step', 'robust'), [{ aggregation: 'krum' }, ['choice-step']]);
  assert.deepEqual(look({ dp_sigma: '1', secagg_metric_bounds: '{}' }, 'mask', 'noise'), [{ secure_aggregation: 'true', dp_sigma: '1' }, []]);
  assert.deepEqual(look({ algorithm: 'q_fed_avg', fairness_q: '1' }, 'other'), [{ algorithm: 'q_fed_avg', fairness_q: '1' }, []]);
  assert.deepEqual(look({ evaluate_every: '5' }, 'trainer'), [{ evaluate_every: '5' }, []]);
});

test('a key shows and counts only with the rule, the step or the choice that reads it', () => {
  const rules = [algorithmRule, ...rulesFor('aggregation', 'krum_f', 'server_optimizer', 'server_tau', 'weighting', 'sample_cap'), rule({ key: 'server_learning_rate', default_value: 1 })];
  const look = (texts: Record<string, string>) => {
    const counting = whatCounts(texts, new Set(['robust', 'step']), { workloads: [], prices: [], rules, algorithms, stages });
    return { ...counting, shown: counting.shown(rules).map(({ key }) => key).filter((key) => /krum|tau|cap|rate/.test(key)) };
  };
  assert.deepEqual(look({ krum_f: '3' }).shown, ['server_learning_rate']);
  assert.deepEqual(look({ krum_f: '3' }).texts, {});
  assert.deepEqual(look({ aggregation: 'krum', krum_f: '3' }).texts, { aggregation: 'krum', krum_f: '3' });
  assert.deepEqual(look({ algorithm: 'fed_adam', weighting: 'capped' }).shown, ['server_tau', 'sample_cap', 'server_learning_rate']);
});

test('a key with members has a field for each, and its error is at the first', () => {
  assert.deepEqual(fieldsOf(rule({ key: 'target', type: 'object' })).map((field) => field.key), ['target.metric', 'target.value', 'target.goal']);
  assert.equal(firstField('target'), 'target.metric');
  assert.equal(firstField('seed'), 'seed');
});

test('only what was filled in is sent', () => {
  const rules = [rule({ key: 'seed', type: 'integer' }), rule({ key: 'batch_size', type: 'integer' })];
  const texts = { name: ' A ', base_workload_id: '7', total_rounds: ' 03', seed: '9007199254740993', batch_size: ' ' };
  assert.equal(requestBody(texts, rules).body, '{"name":"A","base_workload_id":7,"total_rounds":3,"config":{"seed":9007199254740993}}');
  const { body, problems } = requestBody({}, rules);
  assert.equal(body, undefined);
  assert.deepEqual(Object.keys(problems), ['base_workload_id']);
});

test('an error goes to the field that it names', () => {
  const fields = new Set(['name', 'total_rounds', 'learning_rate']);
  const place = (message: string) => fieldError(new ApiError(400, message, 'Given -1.', null, null), fields);
  assert.deepEqual(place('config key "learning_rate" is not valid'), {
    field: 'learning_rate', text: 'Config key "learning_rate" is not valid. Given -1.',
  });
  assert.equal(place('argument "total_rounds" is out of range').field, 'total_rounds');
  assert.equal(place('config key "unheard_of" is not known').field, null);
  assert.equal(place('workload 3 has no current version').field, null);
  assert.equal(fieldError(new Unreachable(true), fields).field, null);
});

test('a purpose fills in its settings, and takes them away again unless they were changed', () => {
  const [usual, sensitive, devices] = PURPOSES;
  const first = fillFor(devices!, usual, { texts: { name: 'A', grace: '5' }, on: new Set(['stop']) });
  assert.equal(first.texts.grace, '5');
  assert.equal(first.texts.participation_fraction, '0.1');
  assert.deepEqual([...first.on], ['stop', 'islands', 'traffic']);
  const second = fillFor(sensitive!, devices, { ...first, texts: { ...first.texts, participation_fraction: '0.5' } });
  assert.deepEqual(Object.keys(second.texts).sort(), ['grace', 'name', 'participation_fraction', 'secagg_metric_bounds']);
  assert.deepEqual([...second.on], ['stop', 'mask']);
});

test('no purpose overrides the training settings of a workload', () => {
  const filled = PURPOSES.flatMap(({ texts }) => Object.keys(texts));
  assert.deepEqual(filled.filter((key) => /learning_rate|batch_size|^local_|^warmup_/.test(key)), []);
});

test('the search finds boxes, parts of keys, and the choice that puts a key to use', () => {
  const rules = rulesFor('aggregation', 'krum_f', 'secure_aggregation', 'price');
  const { choices } = groupKeys(rules, stages);
  const find = (search: string, aggregation = 'mean') => {
    const found = findSettings(search, choices.flatMap(({ keys }) => keys), choices, () => aggregation, stages);
    return [...found.choices.map(({ id }) => id), ...found.rules.map(({ key }) => key), ...found.notes];
  };
  assert.deepEqual(find('SECURE_agg'), ['mask']);
  assert.deepEqual(find('per update'), ['price']);
  assert.deepEqual(find('krum_f'), ['aggregation', 'Malicious Islands to tolerate (krum_f) applies only if “Aggregation rule” is krum or new_rule.']);
  assert.deepEqual(find('krum_f', 'krum'), ['krum_f']);
});

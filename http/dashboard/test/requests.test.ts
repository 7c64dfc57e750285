// Settings of one session fill the form for the next, whichever keys they have.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { differences } from '../src/config-differences';
import { purposeOf, PURPOSES } from '../src/purposes';
import { fillFrom, readRequest, requestAgain, type SessionRequest } from '../src/session-request';
import { whatCounts, type Schema } from '../src/start-config';
import { requestBody } from '../src/start-request';
import type { ConfigKey, Session } from '../src/types';

const rule = (key: string, type: ConfigKey['type'], default_value: unknown = null): ConfigKey => ({
  key,
  type,
  minimum: null,
  exclusive: false,
  maximum: null,
  choices: null,
  default_value,
  description: '',
});
const schema: Schema = {
  workloads: [],
  prices: [],
  rules: [
    rule('algorithm', 'text', 'fed_avg'),
    rule('aggregation', 'text'),
    rule('learning_rate', 'number'),
    rule('local_epochs', 'integer', 1),
    rule('islands', 'array'),
    rule('price', 'object'),
    rule('hyperparameters', 'object'),
    rule('make_current', 'text'),
    rule('allow_join', 'boolean'),
    rule('secure_aggregation', 'boolean', false),
    rule('seed', 'integer'),
  ],
  algorithms: [{ name: 'fed_avg', settings: { aggregation: 'mean' }, description: '' }],
  stages: { aggregation: [{ name: 'mean', settings: {}, description: '' }, { name: 'product_mean', settings: {}, description: '' }] },
};

function sentAgain(request: SessionRequest): unknown {
  const { texts, on } = fillFrom(request, schema);
  const { body, problems } = requestBody(whatCounts(texts, on, schema).texts, schema.rules);
  assert.deepEqual(problems, {});
  return JSON.parse(body!);
}

const CONFIGS = [
  {},
  { learning_rate: 1.125, local_epochs: 3000, seed: 5 },
  { learning_rate: 1e-7, islands: ['a', 'b'], allow_join: false },
  { price: { per_round: 2, contribution_pool: 1.5 }, hyperparameters: { depth: [1, 2] }, make_current: 'never' },
  { secure_aggregation: true, aggregation: 'product_mean' },
];

for (const config of CONFIGS) {
  test(`what was sent once is sent again: ${JSON.stringify(config)}`, () => {
    const request = { name: 'Digits', base_workload_id: 7, total_rounds: 1500, config };
    assert.deepEqual(sentAgain(request), request);
    assert.deepEqual(sentAgain(readRequest(JSON.stringify(request))), request);
  });
}

test('a session that starts again gets the next name, and only the keys that were given', () => {
  const given = { learning_rate: 0.5 };
  const session = { name: 'Digits 9', workload_id: 7, total_rounds: 2, config: { ...given, seed: 123 }, given };
  const expected = { name: 'Digits 10', base_workload_id: 7, total_rounds: 2, config: given };
  assert.deepEqual(sentAgain(requestAgain(session as unknown as Session, null)), expected);
});

test('a session starts again from the version that was chosen', () => {
  const session = { name: 'A', config: {}, given: { base_version: 'prod', continues: 'x', seed: 1 } } as unknown as Session;
  assert.deepEqual([requestAgain(session, 4).config, requestAgain(session, null).config], [{ base_version: '4', seed: 1 }, { seed: 1 }]);
});

test('a file can be a config alone, and what it is not is said', () => {
  assert.deepEqual(readRequest('{"learning_rate": 1}'), { config: { learning_rate: 1 } });
  assert.throws(() => readRequest('learning_rate = 1'), /not valid JSON/);
  assert.throws(() => readRequest('[1]'), /JSON object/);
  assert.deepEqual(fillFrom({ config: { strange: 1 } }, schema).unknown, ['strange']);
});

test('in what sessions differ, and what of that somebody has set', () => {
  const one = { config: { dp_sigma: 1, keep_versions: 'last', batch_size: 32, seed: 1 }, given: { dp_sigma: 1, batch_size: 32 } };
  const other = { config: { keep_versions: 'best', batch_size: 32, seed: 2 }, given: {} };
  const found = [
    { key: 'dp_sigma', values: [1, undefined], isGiven: true },
    { key: 'keep_versions', values: ['last', 'best'], isGiven: false },
  ];
  assert.deepEqual(differences([one, other]), found);
});

test('loaded settings select the purpose that they serve', () => {
  assert.deepEqual(PURPOSES.map(({ texts, on }) => purposeOf({ texts, on: new Set(on) })), ['usual', 'sensitive', 'devices']);
});

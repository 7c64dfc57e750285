import assert from 'node:assert/strict';
import { test } from 'node:test';
import { curveBasis, evaluationWords } from '../src/evaluation';
import { comparedCurves, describeChart, fewerReportsWords, finalEvaluations, islandCurves, metricCurves, metricNames, tellingIslands, visibleRange } from '../src/metrics';
import type { Participant, Round, Session } from '../src/types';

const round = (number: number, kind: Round['kind'], evaluation: Record<string, number>, training: Record<string, number> = {}) =>
  ({ round: number, kind, evaluation, training }) as Round;

const rounds = [
  round(1, 'train', { accuracy: 0.5, loss: 4 }, { loss: 3, 'a metric': 1 }),
  round(2, 'train', { accuracy: 0.6, loss: 2 }, { loss: 1 }),
  round(2, 'evaluate', { accuracy: 0.7, loss: 1 }),
];

test('loss and accuracy come first', () => {
  assert.deepEqual(metricNames(rounds), ['loss', 'accuracy', 'a metric']);
});

test('an evaluation belongs to the model that was received, training to the round', () => {
  const { rounds: after, curves } = metricCurves(rounds, 'loss');
  assert.deepEqual([after, ...curves.map((curve) => curve.values)], [[0, 1, 2], [4, 2, 1], [null, 3, 1]]);
});

test('the metrics of a regression have labels, and are means over Islands', () => {
  assert.equal(evaluationWords({ mae: 4, r2: 0.8 }, null, 3), 'MAE 4.000, R-squared 0.800 (mean over Islands)');
});

test('a metric that only some Islands reported is marked', () => {
  const participants = [{ metrics: { evaluation: { loss: 1, auc: 0.9 } } }, { metrics: { evaluation: { loss: 1 } } }, { metrics: null }] as Participant[];
  assert.deepEqual(['auc', 'loss', 'other'].map((name) => fewerReportsWords(participants, name)), ['Only 1 of 2 Islands reported AUC in their latest evaluation.', '', '']);
});

test('a chart in words', () => {
  assert.equal(
    describeChart('loss', metricCurves(rounds, 'loss')),
    'Chart of loss by round: Evaluation from 4.000 after round 0 to 1.000 after round 2; Training from 3.000 after round 1 to 1.000 after round 2.',
  );
  assert.equal(describeChart('a metric', metricCurves(rounds, 'a metric')), 'Chart of a metric by round: Training 1.000 after round 1.');
});

test('sessions over each other, of different length', () => {
  const session = (name: string, own: Round[]) => ({ name, rounds: own }) as Session;
  const { rounds: after, curves } = comparedCurves([session('a', rounds), session('b', []), session('c', [round(1, 'train', { loss: 9 })])], 'loss');
  assert.deepEqual(after, [0, 1, 2]);
  assert.deepEqual(curves, [
    { label: 'a', look: 'curve-1', values: [4, 2, 1] },
    { label: 'c', look: 'curve-3', values: [9, null, null] },
  ]);
});

test('each Island beside the mean, and of many those that differ most', () => {
  const row = (number: number, host_id: string, loss: number) => ({ round: number, host_id, metrics: { evaluation: { loss } } });
  const { rounds: after, curves } = islandCurves(rounds, [row(1, 'a', 5), row(1, 'b', 3), row(2, 'b', 1)], ['a', 'b', 'c'], 'loss');
  assert.deepEqual([after, ...curves.map(({ label, values }) => [label, ...values])], [[0, 1, 2], ['Mean', 4, 2, 1], ['a', 5, null, null], ['b', 3, 1, null]]);
  const participants = [1, 1.1, 9, 1, 1.5].map((loss, place) => ({ host_id: `i${place}`, metrics: { evaluation: { loss } } }) as Partial<Participant> as Participant);
  assert.deepEqual(tellingIslands(participants, 'loss', 2), ['i2', 'i4']);
});

test('the number of examples is shown beside the metrics, and has no chart', () => {
  assert.deepEqual(metricNames([round(1, 'train', { num_examples: 38, loss: 1 }, { local_steps: 12 })]), ['loss']);
  assert.equal(evaluationWords({ auc: 0.9, accuracy: 0.5, loss: 1, num_examples: 100 }, [0.404, 0.596], 2), 'loss 1.000, accuracy 0.500 (95% CI 0.404 to 0.596) on 100 examples');
  assert.equal(evaluationWords({ accuracy: 0, num_examples: 1 }, [0, 0.793], 2), 'accuracy 0.000 (95% CI 0.000 to 0.793) on 1 example');
  assert.equal(evaluationWords({ accuracy: 86, num_examples: 38 }, null, 2), 'accuracy 86.0 on 38 examples');
  assert.equal(evaluationWords({ accuracy: 0.5 }, null, 2), 'accuracy 0.500');
});

test('the curve of an Island ends with its final evaluation', () => {
  const participants = [
    { host_id: 'a', status: 'completed', metrics: { evaluation: { loss: 0.9 }, training: {} } },
    { host_id: 'b', status: 'dropped', metrics: { evaluation: { loss: 2 } } },
  ];
  const session = { rounds: rounds.map((one) => ({ ...one, state: 'closed' })), participants } as unknown as Session;
  assert.deepEqual(islandCurves(rounds, finalEvaluations(session), ['a', 'b'], 'loss').curves.map(({ values }) => values), [[4, 2, 1], [null, null, 0.9]]);
  assert.deepEqual(finalEvaluations({ ...session, rounds: session.rounds.slice(0, 2) }), []);
});

test('curves and figures say whether they are pooled', () => {
  const mean = { auc: 0.8 };
  const pooled = { ...mean, pooled_cases: 20 };
  const coarse = { ...pooled, auc_is_mean: 1 };
  assert.equal(curveBasis([mean]), 'Weighted means across Islands');
  assert.equal(curveBasis([pooled, {}]), 'Pooled across Islands');
  assert.match(curveBasis([pooled, mean]), /weighted means in others$/);
  assert.match(curveBasis([coarse]), /the AUC is a mean$/);
  assert.equal(evaluationWords(coarse, null, 3), 'AUC 0.800 (pooled, but the AUC is a mean over Islands)');
});

test('a chart does not magnify a difference that its labels cannot show', () => {
  const range = (low: number, high: number) => visibleRange(low, high).map((end) => Number(end.toPrecision(4)));
  assert.deepEqual(range(0.972222, 0.972241), [0.9622, 0.9822]);
  assert.deepEqual(range(1234, 1234.4), [1134, 1334]);
  assert.deepEqual(range(1, 1), [0.98, 1]);
  assert.deepEqual(range(0, 0), [0, 0.02]);
  assert.deepEqual(range(0.87, 0.91), [0.87, 0.91]);
  assert.deepEqual(range(0.0001, 0.0009), [0.0001, 0.0009]);
});

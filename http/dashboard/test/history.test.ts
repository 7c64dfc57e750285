import assert from 'node:assert/strict';
import { test } from 'node:test';
import { currentFirst, historyOf } from '../src/history';
import { describeChart, legendPoint, withPublished } from '../src/metrics';
import type { Version } from '../src/types';

const cargo = (version: number, day: number, tracked?: object, current = false) =>
  ({ version, current, published_at: `2026-03-${day}T03:00:00Z`, judgement: { tracked } }) as Version;

test('the current version leads, also after a rollback', () => {
  const versions = [cargo(1, 10), cargo(4, 11, undefined, true), cargo(7, 12), cargo(9, 13)];
  assert.deepEqual(currentFirst(versions).map(({ version }) => version), [4, 9, 7, 1]);
});

test('a point stands at its time and value, and the axis encloses all intervals', () => {
  const first = cargo(4, 10, { value: 30, low: 12, high: 48, short: 'MAE 30' });
  const { points, ticks } = historyOf([cargo(9, 30, { value: 20 }), cargo(7, 15, { value: 40 }), first, cargo(1, 10)])!;
  assert.deepEqual(ticks.map(({ value }) => value), [10, 20, 30, 40, 50]);
  const expected = [[0, 0.5, [0.05, 0.95]], [0.25, 0.25, null], [1, 0.75, null]];
  assert.deepEqual(points.map(({ x, y, interval }) => [x, y, interval]), expected);
  assert.equal(historyOf([first, cargo(1, 10)]), null);
});

test('equal figures at one moment stay inside the chart', () => {
  for (const value of [0, 1, -3, 1e9]) {
    const { points } = historyOf([cargo(2, 10, { value }), cargo(3, 10, { value })])!;
    assert.ok(points.every(({ x, y }) => x === 0.5 && y >= 0 && y <= 1));
  }
});

test('the legend of a session shows its published round', () => {
  const data = withPublished({ rounds: [0, 1, 2], curves: [{ label: 'Evaluation', look: '', values: [9, 5, 7] }] }, 1);
  assert.deepEqual(legendPoint(data.curves[0]!, data.rounds, null), { round: 1, value: 5 });
  assert.match(describeChart('loss', data), /Round 1 was published\.$/);
});

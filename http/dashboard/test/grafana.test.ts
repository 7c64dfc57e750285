import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';

// rate() and increase() take a count that falls, as rows are deleted, for one that began again: a peak of all that is left.
test('no panel of Grafana takes deleted rows for new ones', () => {
  const expressions = [...readFileSync('../grafana-dashboard.json', 'utf8').matchAll(/"expr": "(.*)"/g)].map((line) => line[1]!);
  assert.ok(expressions.length > 15);
  assert.deepEqual(expressions.filter((text) => /\b(i?rate|increase)\(/.test(text)), []);
  assert.ok(expressions.some((text) => text.includes('clamp_min(deriv(federated_updates_total')));
});

test('each alert asks for a metric that there is', () => {
  const known = readFileSync('../../docs/reference/operations.md', 'utf8');
  const expressions = [...readFileSync('../alerts.yml', 'utf8').matchAll(/^ +expr: (.*)$/gm)].map((line) => line[1]!);
  const asked = expressions.flatMap((text) => text.match(/federated_\w+/g) ?? []);
  assert.ok(expressions.length > 4);
  assert.deepEqual(asked.filter((name) => !known.includes(`\`${name}\``)), []);
});

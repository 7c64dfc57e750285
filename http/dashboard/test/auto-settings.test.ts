import assert from 'node:assert/strict';
import { test } from 'node:test';
import { asRequested, withAutoSettings } from '../src/auto-settings';
import type { Workload } from '../src/types';

const shown = (training: object | null, texts = {}) => withAutoSettings(texts, { training } as Workload).auto_settings;

test('the form turns auto_settings on where it chooses something', () => {
  assert.equal(shown({ recipe: 'chat' }), 'true');
  assert.equal(shown({ recipe: 'table', config: { local_epochs: 5 } }), 'true');
  for (const training of [null, { recipe: 'regression' }, { recipe: 'chat', privacy: { epsilon: 8 } }]) {
    assert.equal(shown(training), undefined);
  }
});

test('the user, the workload and a repeated session keep their choice', () => {
  assert.equal(shown({ recipe: 'chat' }, { auto_settings: 'false' }), 'false');
  assert.equal(shown({ recipe: 'chat', config: { auto_settings: false } }), undefined);
  assert.equal(shown({ recipe: 'chat' }, asRequested({}, { name: 'Again', config: {} })), '');
  assert.equal(shown({ recipe: 'chat' }, asRequested({}, { config: {} })), 'true');
});

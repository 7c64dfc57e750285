import assert from 'node:assert/strict';
import { test } from 'node:test';
import { enrollCommand, joinCommand } from '../src/commands';

test('an invitation names the address that the server gives', () => {
  assert.equal(joinCommand('https://fed.example.org/fl'), 'fed join fed.example.org/fl my-data.csv');
  assert.match(enrollCommand('clinic', 'https://fed.example.org/fl'), / --url https:\/\/fed\.example\.org\/fl /);
});

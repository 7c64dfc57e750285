import assert from 'node:assert/strict';
import { test } from 'node:test';
import { formatCount, formatCredits, formatExact } from '../src/format';
import { readNumber, Unreadable } from '../src/read-number';

test('numbers are read as people of any country write them', () => {
  const readings: Record<string, string | null> = {
    '3': '3', ' 03 ': '3', '+5': '5', '-1.5': '-1.5', '−2': '-2', '0,4': '0.4', '.4': '0.4', ',25': '0.25', '0.400': '0.400', '1e-3': '1e-3', '2,5e3': '2.5e3',
    '10 000': '10000', '10\u202f000': '10000', '1’000’000': '1000000', '1.000.000': '1000000', '1,000,000': '1000000', '1.000,5': '1000.5', '1,000.5': '1000.5',
    '١٢٫٥': '12.5', '٣': '3', '१०': '10', '9223372036854775807': '9223372036854775807', '1.2345': '1.2345', '0': '0', '0.0': '0.0',
    often: null, '': null, '1.2.3': null, '1,00,000': null, '1 2': null, '0x10': null, '1,5,5': null, '1.000.00': null, '5 %': null,
  };
  assert.deepEqual(Object.fromEntries(Object.keys(readings).map((text) => [text, readNumber(text)])), readings);
});

test('what can be two numbers is refused, unless only one is allowed', () => {
  for (const text of ['1.000', '3,600', '10.000', '-1.125']) assert.throws(() => readNumber(text), Unreadable);
  assert.throws(() => readNumber('1.125'), { message: '“1.125” is ambiguous. Enter either 1125 or 1.1250.' });
  assert.throws(() => readNumber('3.600', 10_000), { message: '“3.600” is ambiguous. Enter either 3600 or 3.6000.' });
  assert.equal(readNumber('1.125', 1000), '1.125');
});

test('what is shown can be typed', () => {
  for (const value of [0, 999, 1000, 3600, 10_000, 1_000_000, 1234567.5]) {
    assert.equal(Number(readNumber(formatCredits(value))), value);
    assert.equal(Number(readNumber(formatExact(value))), value);
  }
  assert.equal(formatCount(1_000_000), '1\u202f000\u202f000');
  assert.equal(formatCount(3600), '3600');
  assert.equal(formatExact(0.4999), '0.4999');
});

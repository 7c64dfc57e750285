// Numbers as people type them: with the separators of any country, as long as only one number can be meant.

// A field's text that is not sent, since it says nothing or two things.
export class Unreadable extends Error {}

const DECIMAL = /^(-?)(\d*)(?:[.,](\d+))?([eE][+-]?\d+)?$/;
const GROUPED = /^(-?)([1-9]\d{0,2}([.,])\d{3}(?:\3\d{3})*)(?:(?!\3)[.,](\d+))?$/; // by thousands

// Digits of all scripts follow each other in tens.
const asciiDigit = (digit: string): string => {
  let value = 0;
  while (value < 9 && /\p{Nd}/u.test(String.fromCodePoint(digit.codePointAt(0)! - value - 1))) value += 1;
  return String(value);
};

const plain = (text: string): string =>
  text
    .trim()
    .replace(/[^\P{Nd}\d]/gu, asciiDigit)
    .replace(/٫/g, '.')
    .replace(/−/g, '-')
    .replace(/(?<=\d)[\s'’_٬](?=\d{3}(?!\d))/g, '')
    .replace(/^\+/, '');

function decimal(text: string): string | null {
  const [, sign, whole = '', decimals, exponent = ''] = DECIMAL.exec(text) ?? [];
  if (sign === undefined || (whole === '' && decimals === undefined)) return null;
  return `${sign}${whole.replace(/^0+(?=\d)/, '') || '0'}${decimals === undefined ? '' : `.${decimals}`}${exponent}`;
}

function grouped(text: string): string | null {
  const [, sign, whole, , decimals] = GROUPED.exec(text) ?? [];
  return whole === undefined ? null : `${sign}${whole.replace(/[.,]/g, '')}${decimals === undefined ? '' : `.${decimals}`}`;
}

// A number as JSON, which keeps all its digits; null for what is none. "1.000" is one or a thousand: most says
// which, if only one of them is allowed.
export function readNumber(text: string, most = Infinity): string | null {
  const given = plain(text);
  const [one, thousands] = [decimal(given), grouped(given)];
  if (one === null || thousands === null || Number(thousands) > most) return one ?? thousands;
  throw new Unreadable(`“${text.trim()}” is ambiguous. Enter either ${thousands} or ${one}0.`);
}

// A number as text that readNumber reads as the same.
export function writeNumber(value: number): string {
  const text = String(value);
  return GROUPED.test(text) && text.includes('.') ? `${text}0` : text;
}

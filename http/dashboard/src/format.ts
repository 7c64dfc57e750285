// Numbers and times in words for people. Times are in the browser's own language and zone. Numbers are the same
// everywhere, with a point before decimals and spaces between thousands: so they can be typed as they are shown.

const numbers = (options: Intl.NumberFormatOptions): ((value: number) => string) => {
  const format = new Intl.NumberFormat('en', { useGrouping: 'min2', ...options });
  return (value) => format.format(value).replaceAll(',', '\u202f');
};

export const formatCount = numbers({});
export const formatExact = numbers({ maximumFractionDigits: 15 });
// The ledger counts millionths; none of them is hidden.
export const formatCredits = numbers({ maximumFractionDigits: 6 });
export const formatShare = numbers({ style: 'percent', maximumFractionDigits: 1 });

const withOneDecimal = numbers({ minimumFractionDigits: 1, maximumFractionDigits: 1 });

export const formatBytes = (bytes: number): string =>
  bytes < 1e9 ? `${withOneDecimal(bytes / 1e6)} MB` : `${withOneDecimal(bytes / 1e9)} GB`;

const withDecimals = Array.from({ length: 13 }, (_, digits) => numbers({ minimumFractionDigits: digits, maximumFractionDigits: digits, useGrouping: false, signDisplay: 'negative' }));

// Formats a model's accuracy, loss or other score like the coordinator's figure_text(), whose tables are on the same pages.
export function formatScore(value: number): string {
  const size = Math.abs(value);
  if (size === 0 || (size >= 0.01 && size <= 10)) return withDecimals[3]!(value);
  return size >= 1e-9 && size < 1e12 ? withDecimals[Math.max(0, 2 - Math.floor(Math.log10(size)))]!(value) : value.toExponential(2);
}

// Other measured values have four significant digits.
export function formatMetric(value: number): string {
  if (value === 0) return '0';
  const size = Math.abs(value);
  return size >= 1e6 || size < 1e-4 ? value.toExponential(3) : String(Number(value.toPrecision(4)));
}

// A number with so many digits, and never less than it is: a promise must not be made smaller by how it is written.
export function roundedUp(value: number, digits = 3): number {
  const short = Number(value.toPrecision(digits));
  return short >= value ? short : Number((short + 10 ** (Math.floor(Math.log10(value)) + 1 - digits)).toPrecision(digits));
}

export const formatEpsilon = (spent = 0): string => formatMetric(roundedUp(spent, 4));

const time = new Intl.DateTimeFormat(undefined, { hour: '2-digit', minute: '2-digit', second: '2-digit' });
const day = new Intl.DateTimeFormat(undefined, { day: 'numeric', month: 'short', hour: '2-digit', minute: '2-digit' });
const dayOfYear = new Intl.DateTimeFormat(undefined, { day: 'numeric', month: 'short', year: 'numeric', hour: '2-digit', minute: '2-digit' });
const absolute = new Intl.DateTimeFormat(undefined, { dateStyle: 'full', timeStyle: 'long' });

// Today's times with seconds, others with their day.
export function formatTime(iso: string | number, now: number): string {
  const at = new Date(iso);
  const today = new Date(now);
  if (at.toDateString() === today.toDateString()) return time.format(at);
  return (at.getFullYear() === today.getFullYear() ? day : dayOfYear).format(at);
}

export const formatAbsolute = (iso: string | number): string => absolute.format(new Date(iso));

// "45 s", "3 min 5 s", "2 h 10 min", "3 d 4 h": the two largest units.
export function formatDuration(seconds: number): string {
  const whole = Math.max(0, Math.floor(seconds));
  const units: [number, string][] = [
    [Math.floor(whole / 86400), 'd'],
    [Math.floor(whole / 3600) % 24, 'h'],
    [Math.floor(whole / 60) % 60, 'min'],
    [whole % 60, 's'],
  ];
  const first = units.findIndex(([amount]) => amount > 0);
  if (first < 0) return '0 s';
  return units
    .slice(first, first + 2)
    .filter(([amount]) => amount > 0)
    .map(([amount, unit]) => `${amount} ${unit}`)
    .join(' ');
}

export function formatAgo(iso: string, now: number): string {
  const seconds = (now - Date.parse(iso)) / 1000;
  return seconds < 5 ? 'just now' : `${formatDuration(seconds)} ago`;
}

// Without the number where nobody may know it.
export const plural = (amount: number | null | undefined, one: string, many = `${one}s`): string =>
  amount == null ? many : `${formatCount(amount)} ${amount === 1 ? one : many}`;

export const listWords = (words: string[]): string => (words.length < 2 ? words.join('') : `${words.slice(0, -1).join(', ')} and ${words.at(-1)}`);

// "a, b, c and 197 more".
export const someNames = (names: string[], most = 4): string => listWords(names.length > most + 1 ? [...names.slice(0, most), `${formatCount(names.length - most)} more`] : names);

// "learning_rate" as a label: "Learning rate".
export function humanize(key: string): string {
  const words = key.replace(/_/g, ' ').trim();
  return words.charAt(0).toUpperCase() + words.slice(1);
}

// What the server says in a message's style: "a metric is missing". A config key keeps its spelling.
export const sentence = (text: string): string => `${/^[a-z]+_/.test(text) ? text : text.charAt(0).toUpperCase() + text.slice(1)}.`;

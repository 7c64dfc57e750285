// A workload's history: its versions with the current one first, and their places in the chart of its one metric.
import { plural } from './format';
import { visibleRange } from './metrics';
import type { TrackedFigure, Version } from './types';

// Coordinates are shares of the chart's width and height, from the top left.
export interface HistoryPoint {
  version: Version;
  figure: TrackedFigure;
  x: number;
  y: number;
  interval: [number, number] | null;
}

export interface History {
  points: HistoryPoint[]; // oldest first
  ticks: { value: number; y: number }[];
}

const MOST_TICKS = 5;

export const currentFirst = (versions: Version[]): Version[] =>
  [...versions].sort((a, b) => Number(b.current) - Number(a.current) || b.version - a.version);

// An import has no rounds. The number of participants is hidden if they were sampled in secret.
export function trainingWords({ round, provenance: { participants } }: Version): string {
  if (round == null) return '';
  return plural(round, 'round') + (participants == null ? '' : ` with ${plural(participants, 'Island')}`);
}

// Returns round, evenly spaced values that enclose a range.
function ticksAround(low: number, high: number): number[] {
  const least = (high - low) / MOST_TICKS;
  const step = [1, 2, 5, 10].map((digit) => digit * 10 ** Math.floor(Math.log10(least))).find((one) => one >= least)!;
  const first = Math.floor(low / step);
  return Array.from({ length: Math.ceil(high / step) - first + 1 }, (_, index) => (first + index) * step);
}

// A single figure is no history.
export function historyOf(versions: Version[]): History | null {
  const measured = versions.flatMap((version) => {
    const figure = version.judgement?.tracked;
    return figure && version.published_at ? [{ version, figure, time: Date.parse(version.published_at) }] : [];
  });
  if (measured.length < 2) return null;
  measured.sort((a, b) => a.time - b.time);
  const values = measured.flatMap(({ figure: { value, low, high } }) => [value, low ?? value, high ?? value]);
  const ticks = ticksAround(...visibleRange(Math.min(...values), Math.max(...values)));
  const yOf = (value: number) => (ticks.at(-1)! - value) / (ticks.at(-1)! - ticks[0]!);
  const [start, end] = [measured[0]!.time, measured.at(-1)!.time];
  return {
    ticks: ticks.map((value) => ({ value, y: yOf(value) })),
    points: measured.map(({ version, figure, time }) => ({
      version,
      figure,
      x: end > start ? (time - start) / (end - start) : 0.5,
      y: yOf(figure.value),
      interval: figure.low == null || figure.high == null ? null : [yOf(figure.high), yOf(figure.low)],
    })),
  };
}

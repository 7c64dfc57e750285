// In what the configs of several sessions differ.
import type { Session } from './types';

interface Difference {
  key: string;
  values: unknown[]; // one of each session
  isGiven: boolean; // somebody has set it; others follow from those and from defaults
}

// A seed is drawn for each session and says nothing. The base version has its own row, whether it was given or not.
const IGNORED = ['seed', 'base_version'];

export function differences(sessions: Pick<Session, 'config' | 'given'>[]): Difference[] {
  const keys = [...new Set(sessions.flatMap(({ config }) => Object.keys(config)))].filter((key) => !IGNORED.includes(key)).sort();
  const isGiven = (key: string): boolean => sessions.some(({ given }) => key in given);
  return keys
    .map((key) => ({ key, values: sessions.map(({ config }) => config[key]), isGiven: isGiven(key) }))
    .filter(({ values }) => new Set(values.map((value) => JSON.stringify(value))).size > 1);
}

// What an update contributed to its round, in words.
import { formatMetric, formatShare, listWords } from './format';
import type { Contribution } from './types';

export const MEANING: [string, string][] = [
  ['Norm share', 'This update’s weighted norm, as a percentage of the total for the round.'],
  ['Cosine similarity', 'Similarity to the aggregated update: 1 means the same direction, 0 orthogonal and −1 the opposite direction.'],
  ['Leave-one-out influence', 'How much the aggregated update would change if this update were left out. With three Islands, values above 100% are normal.'],
];

export function directionWords(cosine: number): string {
  const word = cosine >= 0.1 ? 'aligned' : cosine > -0.1 ? 'orthogonal' : 'opposed';
  return `${word} (${formatMetric(Number(cosine.toFixed(2)))})`;
}

export const influenceWords = (leaveOneOut: number): string => formatShare(Number(leaveOneOut.toFixed(2)));

export interface Judgement {
  isGood: boolean;
  text: string;
}

// Only what stands out in any round: Islands whose data differ do pull in different directions.
export function judge(rows: Contribution[]): Judgement {
  const names = (found: Contribution[]) => listWords(found.map(({ host_id }) => host_id));
  const against = rows.filter(({ cosine }) => cosine !== null && cosine < -0.1);
  const heavy = rows.filter(({ norm_share }) => norm_share !== null && norm_share > Math.max(0.5, 3 / rows.length));
  if (against.length > 0) {
    return { isGood: false, text: `Updates from ${names(against)} point away from the aggregated update. If this happens in every round, check the data and labels there.` };
  }
  if (heavy.length > 0) return { isGood: false, text: `${names(heavy)} dominated this round. Compare its learning rate and data with those of the other Islands.` };
  return { isGood: true, text: 'No outliers: no update opposes or dominates the aggregated update.' };
}

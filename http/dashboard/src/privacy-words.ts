// Differential privacy in human words.
import { formatEpsilon, formatMetric, plural } from './format';
import type { FedEvent, SessionPrivacy } from './types';

export const isPrivate = (privacy: SessionPrivacy | undefined): privacy is SessionPrivacy => privacy !== undefined && privacy.mode !== 'none';

const NOISE: Record<string, string> = {
  central: 'The coordinator clips updates and adds noise to their sum',
  local: 'Each Island clips its update and adds noise to it',
  record: 'Each Island trains with DP-SGD, which clips gradients and adds noise',
  distributed: 'Each Island adds part of the noise to its update before masking it. The coordinator sees only the noisy sum',
};

export const trustWords = (privacy: SessionPrivacy): string => NOISE[privacy.mode] ?? `Noise is added in mode ${privacy.mode}`;

const SECAGG_MODE: Record<string, string> = {
  active: 'secure aggregation in active mode, which protects against a malicious coordinator if the sites have verified each other’s keys',
  semi_honest: 'a coordinator that follows the protocol: a malicious one could see individual updates, each with only part of the noise',
};

// Against whom noise that Islands add protects, and what that rests on; empty in
// other modes, whose statement says it. A server may leave out any of the numbers.
export function protectionOf(privacy: SessionPrivacy): string[] {
  const { mode, guarantee, max_colluding: colluding, honest_updates: honest, secagg_mode } = privacy;
  if (mode !== 'distributed' || guarantee?.epsilon === null) return [];
  const together =
    colluding == null ? '' : colluding === 0 ? ', as long as no Island colludes with it' : `, even if it colludes with up to ${plural(colluding, 'Island')}`;
  const rests = [
    honest == null ? '' : `at least ${plural(honest, 'honest Island')} adding noise to each sum`,
    secagg_mode == null ? '' : (SECAGG_MODE[secagg_mode] ?? `secure aggregation in ${secagg_mode} mode`),
  ].filter((assumption) => assumption !== '');
  return [
    `The guarantee holds against anyone who obtains the model, and against the coordinator${together}.`,
    ...(rests.length === 0 ? [] : [`This relies on ${rests.join(', and on ')}.`]),
  ];
}

// All parts of a continued session draw on one budget.
export const spentEpsilon = (privacy: SessionPrivacy): number => privacy.epsilon_of_parts ?? privacy.epsilon ?? 0;

export const earlierParts = (privacy: SessionPrivacy): string => (privacy.epsilon_of_parts == null ? '' : ' with its earlier parts');

// "3.2 of 8", or "3.2" where there is no budget.
export function spentWords(privacy: SessionPrivacy): string {
  const [spent, budget] = [formatEpsilon(spentEpsilon(privacy)), privacy.epsilon_budget];
  return budget == null ? spent : `${spent} of ${formatMetric(budget)}`;
}

// What a bar of epsilon is measured against: the budget, else what all rounds will cost.
export const mostEpsilon = (privacy: SessionPrivacy): number | null => privacy.epsilon_budget ?? privacy.planned_epsilon ?? null;

// "0.5", or "0.1 to 0.43" where it has moved.
export function clipWords(norms: number[] | null | undefined): string {
  if (!norms || norms.length === 0) return '–';
  const first = norms[0]!;
  const last = norms.at(-1)!;
  return first === last ? formatMetric(last) : `${formatMetric(first)} to ${formatMetric(last)}`;
}

export interface Charge {
  id: number;
  round: number;
  epsilon: number | null; // spent with this round and all before it
  clipNorm: number | null;
}

const number = (value: unknown): number | null => (typeof value === 'number' ? value : null);

export const chargesOf = (events: FedEvent[]): Charge[] =>
  events.map(({ id, detail }) => ({ id, round: Number(detail.round), epsilon: number(detail.epsilon), clipNorm: number(detail.clip_norm) }));

export const roundsWords = (rounds: number): string => (rounds === 0 ? 'none yet' : plural(rounds, 'round'));

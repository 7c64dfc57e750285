// Prices and lines of the ledger in human words.
import { formatCount, formatCredits } from './format';
import type { Price, StatementLine } from './types';

const SHARES: Record<string, string> = { cosine: 'cosine similarity', norm_share: 'norm share', leave_one_out: 'leave-one-out influence' };

// What an update earns; the parts add up.
export function priceWords(price: Price | null | undefined): string {
  const parts = [
    price?.per_round ? `${formatCredits(price.per_round)} per update` : '',
    price?.per_thousand_samples
      ? `${formatCredits(price.per_thousand_samples)} per 1000 samples${price.max_samples ? ` (up to ${formatCount(price.max_samples)} samples)` : ''}`
      : '',
    price?.contribution_pool
      ? `${formatCredits(price.contribution_pool)} per round split by ${SHARES[price.contribution ?? 'cosine'] ?? price.contribution}`
      : '',
  ].filter(Boolean);
  return parts.join(', plus ') || 'nothing';
}

const KINDS: Record<string, string> = {
  grant: 'Grant',
  reserve: 'Reserved for a session',
  payment: 'Payment',
  refund: 'Refund of unspent credits',
};

export function lineWords(line: StatementLine): string {
  const round = line.round === null ? '' : `, round ${line.round}`;
  const host = line.host_id === null ? '' : ` to ${line.host_id}`;
  const kind = line.kind === 'grant' && line.credits < 0 ? 'Withdrawal' : (KINDS[line.kind] ?? line.kind);
  return `${kind}${host}${round}${line.note ? `: ${line.note}` : ''}`;
}

// Returns the cost of each ended session whose reservation is among the lines. A refund is newer than its reservation,
// so a list of the newest lines that has the one also has the other.
export function sessionCosts(lines: StatementLine[], unfinished: string[]): Record<string, number> {
  const costs: Record<string, number> = {};
  for (const { kind, session_id: id, credits } of lines) {
    if (kind !== 'reserve' || id === null || unfinished.includes(id)) continue;
    const refund = lines.find((line) => line.kind === 'refund' && line.session_id === id);
    costs[id] = -credits - (refund?.credits ?? 0);
  }
  return costs;
}

// What a session will cost, before it is started.
import { priceWords } from './credit-words';
import { formatCredits, formatEpsilon, formatShare, plural } from './format';
import type { PlannedCredits, PlannedPrivacy, SessionPlan } from './types';

const sure = (posterior: number): string => (posterior > 0.999 ? 'more than 99.9%' : formatShare(posterior));

export function privacyCost(cost: PlannedPrivacy, { participants, total_rounds: rounds }: SessionPlan): string[] {
  return [
    `${plural(cost.rounds, 'round')} with ${plural(participants, 'Island')} will spend epsilon ${formatEpsilon(cost.epsilon)}. Lower values mean stronger privacy.`,
    ...(cost.rounds < rounds ? [`The session will end after ${cost.rounds} of ${plural(rounds, 'round')}, because another round would exceed the epsilon budget.`] : []),
    `An attacker’s confidence in a guess about one Island can rise from 50% to ${sure(cost.best_posterior)}.`,
  ];
}

export function creditsCost(cost: PlannedCredits, { participants, total_rounds: rounds }: SessionPlan): string[] {
  return [
    `Islands earn ${priceWords(cost.price)}.`,
    `${plural(cost.rounds, 'round')} with ${plural(participants, 'Island')} can cost up to ${formatCredits(cost.expected)} credits.`,
    ...(cost.rounds < rounds ? [`The session will end after ${cost.rounds} of ${plural(rounds, 'round')}, when its budget is used up.`] : []),
    `${formatCredits(cost.reserved)} credits are reserved at the start. Unspent credits are refunded at the end.`,
    ...(cost.balance === null ? [] : [`Your balance is ${formatCredits(cost.balance)} credits.`]),
  ];
}

// A caller without an account starts from nothing.
export function debtWords({ credits }: SessionPlan): string {
  const debt = credits ? credits.reserved - (credits.balance ?? 0) : 0;
  if (debt <= 0) return '';
  return `The reservation exceeds your balance, and puts your account ${formatCredits(debt)} credits in debt.`;
}

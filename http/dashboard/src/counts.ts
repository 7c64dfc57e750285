// Counts Islands. The coordinator lists only a page of a large fleet, so the length of a list is no count.
import type { EligibleIsland, IslandOverview, ParticipantStatus, Session, StatusCount } from './types';

type Counted = Pick<Session, 'participants' | 'counts'>;

export function tally<T extends string>(entries: (readonly [T, number])[]): Partial<Record<T, number>> {
  const sums: Partial<Record<T, number>> = {};
  for (const [key, count] of entries) sums[key] = (sums[key] ?? 0) + count;
  return sums;
}

export const total = (counts: number[]): number => counts.reduce((sum, count) => sum + count, 0);

// An Island that has stopped for new consent is not unresponsive.
export function islandCounts(counts: IslandOverview['counts']) {
  const waiting = total(counts.filter(({ state }) => state === 'silent').map(({ needs_consent }) => needs_consent));
  const sums = tally(counts.map(({ state, count }) => [state, count]));
  return { ...sums, silent: (sums.silent ?? 0) - waiting, needs_consent: waiting };
}

// The response to starting or steering a session has the full list, and no counts.
export const statusCounts = ({ counts, participants }: Counted): StatusCount =>
  counts ?? tally(participants.map(({ status }) => [status, 1]));

export const participantCount = (session: Counted, status?: ParticipantStatus): number =>
  status ? (statusCounts(session)[status] ?? 0) : total(Object.values(statusCounts(session)));

export const listsAll = (session: Counted): boolean => participantCount(session) <= session.participants.length;

export const readyCount = (islands: EligibleIsland[]): number =>
  total(islands.map(({ ready, eligible }) => ready ?? Number(eligible)));

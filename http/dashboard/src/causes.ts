// Many Islands often fail for one cause, and the coordinator records it in many places. A page shows it once.
import { listsAll } from './counts';
import { someNames } from './format';
import { isActive, type FedEvent, type IslandRow, type Session } from './types';

const MAX_CAUSES = 3;

export interface Cause {
  text: string;
  islands: string[];
}

// Islands with the same problem name different keys, so a fingerprint is no part of a cause.
export const causeOf = (reason: string): string => reason.replace(/ [0-9a-f]{16}(?= )/g, '');

// Returns the causes for the top of the page: those of a failure, or those that several Islands share.
export function mainCauses(session: Session): Cause[] {
  const reasons = new Map(session.reason_details?.flatMap(({ causes }) => Object.entries(causes ?? {})));
  // A page of a large fleet would give wrong counts.
  const listed = listsAll(session) ? session.participants : [];
  for (const { host_id, status, reason } of listed) if (status === 'dropped' && reason) reasons.set(host_id, reason);
  const islandsByCause = new Map<string, string[]>();
  for (const [host, reason] of reasons) islandsByCause.set(causeOf(reason), [...(islandsByCause.get(causeOf(reason)) ?? []), host]);
  return [...islandsByCause]
    .map(([text, islands]) => ({ text, islands }))
    .filter(({ islands }) => islands.length > 1 || session.status === 'failed')
    .sort((a, b) => b.islands.length - a.islands.length)
    .slice(0, MAX_CAUSES);
}

// Only the first of the listed Islands with one problem spells it out.
export function problemWords(island: IslandRow, listed: IslandRow[]): string {
  const cause = causeOf(island.problem?.reason ?? '');
  const first = listed.find(({ problem }) => problem && causeOf(problem.reason) === cause) ?? island;
  return first === island ? cause : `the same as at ${first.host_id}`;
}

export interface BriefEvent extends FedEvent {
  times?: number;
}

const secondOf = ({ at }: FedEvent): number => Math.floor(Date.parse(at) / 1000);

// Merges the events that have the same cause, and omits the reasons that the top of the page gives. A line has one
// time, so Islands share a line only if they left in the same second.
export function briefEvents(events: FedEvent[], session: Session): BriefEvent[] {
  const atTop = [...mainCauses(session).map(({ text }) => text), isActive(session) && session.last_error];
  const causeIn = ({ detail }: FedEvent) => causeOf(String(detail.reason ?? detail.message));
  return events.flatMap((event): BriefEvent[] => {
    if (/^session_(failed|completed)$/.test(event.kind)) return [{ ...event, detail: {} }];
    if (!/^(participant_(dropped|uninvited)|step_failed)$/.test(event.kind)) return [event];
    const isRetry = event.kind === 'step_failed';
    const same = events
      .filter((other) => other.kind === event.kind && causeIn(other) === causeIn(event))
      .filter((other) => isRetry || secondOf(other) === secondOf(event));
    if (same[0] !== event) return [];
    const detail = atTop.includes(causeIn(event)) ? {} : event.detail;
    if (isRetry) return [{ ...event, detail, ...(same.length > 1 ? { times: same.length } : {}) }];
    const hosts = [...new Set(same.map((other) => String(other.detail.host_id)))].sort();
    return [{ ...event, detail: { ...detail, host_id: someNames(hosts) } }];
  });
}

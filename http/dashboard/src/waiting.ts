// What an active session is waiting for, how long it will take, and what to do about it.
import { formatDuration, someNames } from './format';
import { openRound, roundsDone } from './phase';
import type { Session } from './types';

const RECENT_ROUNDS = 10;
const QUIET_SECONDS = 45; // several heartbeats

// From the median of the recent rounds, which a pause or a straggler does not distort.
export function secondsLeft(session: Session, now: number): number | null {
  const durations = session.rounds
    .filter(({ kind, state }) => kind === 'train' && state === 'closed')
    .slice(-RECENT_ROUNDS)
    .map(({ opened_at, closed_at }) => (Date.parse(closed_at!) - Date.parse(opened_at)) / 1000)
    .sort((a, b) => a - b);
  const typical = durations[Math.floor((durations.length - 1) / 2)];
  const remaining = session.total_rounds - roundsDone(session);
  const open = openRound(session);
  if (session.status !== 'training' || typical === undefined || remaining <= 0 || open?.kind === 'evaluate') return null;
  const elapsed = open ? (now - Date.parse(open.opened_at)) / 1000 : 0;
  return remaining * typical - Math.min(Math.max(0, elapsed), typical);
}

export const timeLeftWords = (seconds: number): string => (seconds < 60 ? 'less than a minute left' : `about ${formatDuration(60 * Math.round(seconds / 60))} left`);

export interface Waiting {
  text: string;
  isStuck: boolean;
}

export function waitingFor(session: Session, now: number): Waiting | null {
  if (session.status === 'paused') return { text: 'Training continues when the owner or an administrator resumes the session.', isStuck: false };
  const busy = session.participants.filter(({ status }) => status === 'training');
  if (openRound(session)?.state !== 'open' || busy.length === 0) return null;
  const quiet = busy.filter(({ last_seen }) => last_seen !== null && now - Date.parse(last_seen) > QUIET_SECONDS * 1000);
  const names = someNames((quiet.length > 0 ? quiet : busy).map(({ host_id }) => host_id));
  if (quiet.length === 0) return { text: `Waiting for ${names}.`, isStuck: false };
  const timeout = formatDuration(Number(session.config.heartbeat_timeout));
  return { text: `Waiting for ${names}, unresponsive. Ask the site to check “fed status” and its network. An Island drops out after ${timeout} without a heartbeat.`, isStuck: true };
}

const REMEDIES: [reason: RegExp, remedy: string][] = [
  [/^has not accepted/, 'The site joins with the command in its invitation.'],
  [/^has (never|not) connected/, 'Ask the site to start its Island. There, “fed status” shows why it stopped.'],
  [/^suspended/, 'An administrator can reinstate it on the Islands page.'],
  [/^is not registered/, 'Check the name in the setting “Islands to invite”.'],
  [/^has no identity key/, 'Ask the site to create one with “fed island keygen”.'],
];

export interface Absence {
  names: string[];
  reason: string;
  remedy: string;
}

// Hundreds of devices are absent for a few reasons.
export function absencesOf(islands: { host_id: string; reason: string | null }[]): Absence[] {
  const byReason = new Map<string, string[]>();
  for (const { host_id, reason } of islands) {
    const common = (reason ?? '').replace(/^has not connected for \d+ s$/, 'has not connected recently');
    byReason.set(common, [...(byReason.get(common) ?? []), host_id]);
  }
  return [...byReason].map(([reason, names]) => ({ names, reason, remedy: REMEDIES.find(([pattern]) => pattern.test(reason))?.[1] ?? '' }));
}

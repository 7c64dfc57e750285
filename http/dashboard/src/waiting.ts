// What an active session is waiting for, how long it will take, and what to do about it.
import { secondsSinceOutage } from './connection';
import { listsAll, participantCount } from './counts';
import { formatDuration, plural, someNames } from './format';
import { isOpening, openRound, roundsDone } from './phase';
import {
  isActive, type AbsentIsland, type EligibleIsland, type Participant, type ParticipantStatus, type Round, type Session,
  type SessionPlan,
} from './types';

const RECENT_ROUNDS = 10;
const QUIET_SECONDS = 45; // several heartbeats
const OVERDUE_FACTOR = 5; // times a typical round

// The median of the recent rounds, which a pause or a straggler does not distort.
function typicalSeconds({ rounds }: Session): number | undefined {
  const durations = rounds
    .filter(({ kind, state }) => kind === 'train' && state === 'closed')
    .slice(-RECENT_ROUNDS)
    .map(({ opened_at, closed_at }) => (Date.parse(closed_at!) - Date.parse(opened_at)) / 1000)
    .sort((a, b) => a - b);
  return durations[Math.floor((durations.length - 1) / 2)];
}

function elapsedSeconds(session: Session, now: number): number {
  const open = openRound(session);
  return open ? Math.max(0, now - Date.parse(open.opened_at)) / 1000 : 0;
}

const isOverdue = (session: Session, now: number): boolean => elapsedSeconds(session, now) > Math.max(QUIET_SECONDS, OVERDUE_FACTOR * (typicalSeconds(session) ?? Infinity));

export function secondsLeft(session: Session, now: number): number | null {
  const reported = session.expected_duration ? session.expected_duration.seconds / session.total_rounds : undefined;
  const typical = typicalSeconds(session) ?? reported;
  const remaining = session.total_rounds - roundsDone(session);
  if (session.status !== 'training' || typical === undefined || remaining <= 0 || openRound(session)?.kind === 'evaluate' || isOverdue(session, now)) return null;
  return remaining * typical - Math.min(elapsedSeconds(session, now), typical);
}

export const timeLeftWords = (seconds: number): string => (seconds < 60 ? 'less than a minute left' : `about ${formatDuration(60 * Math.round(seconds / 60))} left`);

// After an outage of the coordinator, all heartbeats are old until the Islands have reconnected.
const isRecovering = (): boolean => secondsSinceOutage() < QUIET_SECONDS;

// Devices are expected to go offline.
export function isUnresponsive(session: Session, { status, last_seen }: Participant, now: number): boolean {
  const isExpected = isActive(session) && !session.config.intermittent && !['dropped', 'completed'].includes(status);
  return isExpected && !isRecovering() && last_seen !== null && now - Date.parse(last_seen) > QUIET_SECONDS * 1000;
}

export interface Waiting {
  text: string;
  isStuck: boolean;
}

const namesOf = (participants: Participant[]): string => someNames(participants.map(({ host_id }) => host_id));

// An Island that has not fetched its task has the same status as one that was not sampled.
function awaitedIn({ tasks }: Round, { participants, secure_aggregation }: Session): Participant[] {
  const having = (wanted: ParticipantStatus) => participants.filter(({ status }) => status === wanted);
  const late = tasks !== null && tasks >= participants.length ? having('invited') : [];
  // The others cannot train before the keys are in.
  return secure_aggregation?.state === 'advertise' && late.length > 0 ? late : [...having('training'), ...late];
}

function shortageWords({ participants, config }: Session, round: Round): string {
  const dropped = participants.filter(({ status }) => status === 'dropped');
  const needed = Number(config.min_updates ?? 1);
  if (round.kind !== 'train' || dropped.length === 0 || participants.length - dropped.length >= needed || (round.updates ?? 0) >= needed) return '';
  return `Waiting for ${namesOf(dropped)} to reconnect: a round needs ${plural(needed, 'update')}. Ask the site to check “fed status” and start its Island again.`;
}

const unresponsiveWords = (participants: Participant[]): string =>
  `Waiting for ${namesOf(participants)}, unresponsive. Ask the site to check “fed status” and its network.`;

export function waitingFor(session: Session, now: number): Waiting | null {
  if (session.status === 'paused') return { text: 'Training continues when the owner or an administrator resumes the session.', isStuck: false };
  const round = openRound(session);
  const unresponsive = session.participants.filter((who) => isUnresponsive(session, who, now));
  // An Island that has sent a masked update is still needed to unmask the sum.
  const missing = isOpening(session) ? unresponsive.filter(({ status }) => status === 'gradient_sent') : [];
  if (missing.length > 0) return { text: unresponsiveWords(missing), isStuck: true };
  if (round?.state !== 'open') return null;
  if (!listsAll(session)) {
    const training = participantCount(session, 'training');
    return training > 0 ? { text: `Waiting for ${plural(training, 'Island')}.`, isStuck: false } : null;
  }
  const shortage = shortageWords(session, round);
  if (shortage) return { text: shortage, isStuck: true };
  const awaited = awaitedIn(round, session);
  if (awaited.length === 0) return null;
  const quiet = awaited.filter((who) => unresponsive.includes(who));
  if (quiet.length > 0) {
    const timeout = formatDuration(Number(session.config.heartbeat_timeout));
    const text = `${unresponsiveWords(quiet)} An Island drops out after ${timeout} without a heartbeat.`;
    return { text, isStuck: true };
  }
  if (isRecovering() || !isOverdue(session, now)) return { text: `Waiting for ${namesOf(awaited)}.`, isStuck: false };
  const usual = formatDuration(Math.ceil(typicalSeconds(session)!));
  return { text: `Waiting for ${namesOf(awaited)}, much longer than the usual ${usual}. Ask the site to check “fed status”.`, isStuck: true };
}

const START_ISLAND = 'Ask the site to start its Island. There, “fed status” shows why it stopped.';

export const RENEW_CONSENT = 'Ask the site to review the change with “fed join --resume ISLAND@WORKLOAD”.';

const REMEDIES = new Map<string | null, string>([
  ['not_accepted', 'The site joins with the command in its invitation.'],
  ['needs_consent', RENEW_CONSENT],
  ['never_connected', START_ISLAND],
  ['offline', START_ISLAND],
  ['suspended', 'An administrator can reinstate it on the Islands page.'],
  ['not_registered', 'Check the name in the setting “Islands to invite”.'],
  ['no_identity', 'Ask the site to create one with “fed island keygen”.'],
]);

// An Island that can train the workload may still stay out of a session with certain settings.
export function underPlan(islands: EligibleIsland[], plan: Pick<SessionPlan, 'not_agreed'> | undefined): EligibleIsland[] {
  const reasons = new Map(Object.entries(plan?.not_agreed ?? {}));
  return islands.map((island) => {
    const reason = reasons.get(island.host_id);
    return island.eligible && reason ? { ...island, eligible: false, code: 'not_agreed', reason } : island;
  });
}

export interface Absence {
  names: string[];
  reason: string;
  remedy: string;
}

// Hundreds of devices are absent for a few reasons.
export function absencesOf(islands: AbsentIsland[]): Absence[] {
  const byReason = new Map<string, Absence>();
  for (const island of islands) {
    const reason = island.code === 'offline' ? 'has not connected recently' : (island.reason ?? '');
    const absence = byReason.get(reason) ?? { names: [], reason, remedy: REMEDIES.get(island.code) ?? '' };
    absence.names.push(island.host_id);
    byReason.set(reason, absence);
  }
  return [...byReason.values()];
}

// What a session is doing right now, in words.
import { listsAll } from './counts';
import { roundEvaluationWords } from './evaluation';
import { formatCount, plural, someNames } from './format';
import type { IslandRow, ParticipantStatus, Round, Session, SessionStatus } from './types';
import { isActive } from './types';

// A participant of a session that ended early stays in the state it was in.
export type ShownStatus =
  | SessionStatus | ParticipantStatus | IslandRow['state']
  | 'unseen' | 'has_invitation' | 'ready' | 'unready' | 'needs_consent' | 'ended';

export const STATUS_WORDS: Record<ShownStatus, string> = {
  recruiting: 'Recruiting',
  training: 'Training',
  paused: 'Paused',
  completed: 'Completed',
  failed: 'Failed',
  cancelled: 'Cancelled',
  invited: 'Waiting',
  gradient_sent: 'Update sent',
  dropped: 'Dropped out',
  ended: 'Ended',
  alive: 'Connected',
  silent: 'Unresponsive',
  unseen: 'Never connected',
  has_invitation: 'Invited',
  ready: 'Ready',
  unready: 'Not ready',
  needs_consent: 'Needs consent',
  suspended: 'Suspended',
};

export function participantStatus(session: Session, status: ParticipantStatus): ShownStatus {
  return isActive(session) || status === 'dropped' || status === 'completed' ? status : 'ended';
}

// An Island that was only just invited is not unresponsive, nor is one that has stopped for new consent.
export function islandStatus(island: Pick<IslandRow, 'state' | 'last_seen'> & Partial<IslandRow>): ShownStatus {
  if (island.state !== 'silent') return island.state;
  if (island.last_seen === null) return 'unseen';
  return island.workloads?.some(({ code }) => code === 'needs_consent') ? 'needs_consent' : 'silent';
}

export interface Phase {
  text: string;
  round: Round | null; // the one that is under way
  deadline: string | null;
}

export const openRound = (session: Session): Round | null =>
  session.rounds.findLast((round) => round.state === 'open' || round.state === 'aggregating') ?? null;

// From which version of the model to which; the second is still to come while the session goes on.
export const versionsText = (session: Session): string =>
  `${session.base_version ?? '–'} → ${session.result_version ?? (isActive(session) ? '…' : 'none')}`;

export const roundsDone = (session: Session): number =>
  session.rounds.filter((round) => round.kind === 'train' && round.state === 'closed').length;

export const progressWords = (done: number, total: number): string =>
  total === 0 ? 'evaluation only' : `${formatCount(done)} of ${plural(total, 'round')}`;

export const roundsText = (session: Session): string => progressWords(roundsDone(session), session.total_rounds);

function recruitingText(session: Session): string {
  if (session.notice_details?.some(({ code }) => code === 'queued')) return 'Queued';
  const there = session.recruiting?.ready ?? session.participants.filter((p) => p.status !== 'dropped').length;
  const wanted = session.recruiting?.needed ?? Number(session.config.min_participants ?? 1);
  if (there < wanted) return `Waiting for Islands: ${there} ready, ${wanted} required`;
  const awaited = session.notice_details?.find(({ code }) => code === 'sites_awaited');
  return `${plural(there, 'Island')} ready${awaited ? `, waiting for ${someNames(awaited.subjects)}` : ''}`;
}

// Masked updates are combined only after Islands have opened their sum.
export const isOpening = ({ secure_aggregation: secagg }: Session): boolean =>
  secagg?.state === 'agree' || secagg?.state === 'reveal';

function roundText(round: Round, session: Session): string {
  const evaluates = round.kind === 'evaluate';
  const name = evaluates ? 'Final evaluation' : `Round ${round.round}`;
  const one = evaluates ? 'result' : 'update';
  if (round.state === 'open' && (round.tasks === null || round.updates === null)) return `${name}: Islands are training`;
  if (round.state === 'open') return `${name}: ${round.updates} of ${plural(round.tasks, one)} received`;
  return isOpening(session) ? `${name}: unmasking the sum of ${plural(round.updates, `masked ${one}`)}` : `${name}: aggregating ${plural(round.updates, one)}`;
}

const ENDINGS: Partial<Record<SessionStatus, string>> = {
  completed: 'The session is complete',
  failed: 'The session has failed',
  cancelled: 'The session was cancelled',
};

export function phaseOf(session: Session): Phase {
  const round = isActive(session) ? openRound(session) : null;
  const ending = ENDINGS[session.status];
  if (ending) return { text: ending, round: null, deadline: null };
  if (session.status === 'paused') {
    return { text: round ? `Paused in round ${round.round}. Islands can still send updates` : 'Paused', round, deadline: null };
  }
  if (session.status === 'recruiting') return { text: recruitingText(session), round: null, deadline: null };
  if (round) return { text: roundText(round, session), round, deadline: round.state === 'open' ? round.deadline : null };
  return { text: 'Preparing the next round', round: null, deadline: null };
}

// What is worth telling somebody who does not see the page: the differences
// between two documents of one session.
export function changes(before: Session, after: Session): string[] {
  const said: string[] = [];
  if (before.status !== after.status) {
    said.push(`Session is now ${STATUS_WORDS[after.status].toLowerCase()}${after.reason ? `: ${after.reason}` : ''}.`);
  }
  if (roundsDone(after) > roundsDone(before)) {
    const closed = after.rounds.findLast((round) => round.kind === 'train' && round.state === 'closed')!;
    said.push(`Round ${closed.round} of ${after.total_rounds} is done${roundEvaluationWords(closed.round, closed.evaluation, closed.accuracy_interval, 2)}.`);
  }
  const earlier = new Map(before.participants.map((p) => [p.host_id, p.status]));
  for (const p of listsAll(after) ? after.participants : []) {
    const was = earlier.get(p.host_id);
    if (was === undefined) said.push(`${p.host_id} has joined.`);
    else if (was !== 'dropped' && p.status === 'dropped') said.push(`${p.host_id} has dropped out${p.reason ? `: ${p.reason}` : ''}.`);
    else if (was === 'dropped' && p.status !== 'dropped') said.push(`${p.host_id} has reconnected.`);
  }
  return said;
}

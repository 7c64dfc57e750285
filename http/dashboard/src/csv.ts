// The evaluations of sessions as CSV: a row for each session and round, with all digits.
import { participantCount } from './counts';
import { sortMetrics } from './evaluation';
import { roundsTrained } from './metrics';
import type { Session } from './types';

function cell(value: string | number | null | undefined): string {
  if (typeof value !== 'string') return String(value ?? '');
  const text = /^\s*[=+@-]/.test(value) ? `'${value}` : value; // a spreadsheet would run it as a formula
  return /[",\r\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
}

export function evaluationsCsv(sessions: Session[]): string {
  const evaluated = sessions.flatMap((session) => session.rounds.filter(({ evaluation }) => Object.keys(evaluation).length > 0).map((round) => ({ session, round })));
  const names = [...sortMetrics([...new Set(evaluated.flatMap(({ round }) => Object.keys(round.evaluation)))]), 'num_examples'];
  const header = ['session', 'session_id', 'base_version', 'round', 'updates', 'participants', ...names];
  const rows = evaluated.map(({ session, round }) => [
    session.name,
    session.id,
    session.base_version,
    roundsTrained(round),
    round.updates,
    participantCount(session),
    ...names.map((name) => round.evaluation[name]),
  ]);
  return [header, ...rows].map((row) => `${row.map(cell).join(',')}\r\n`).join('');
}

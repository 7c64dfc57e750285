// Evaluations and coefficients as CSV, with all digits.
import { participantCount } from './counts';
import { sortMetrics } from './evaluation';
import { roundsTrained } from './metrics';
import type { Fit, Session } from './types';

function cell(value: string | number | null | undefined): string {
  if (typeof value !== 'string') return String(value ?? '');
  const text = /^\s*[=+@-]/.test(value) ? `'${value}` : value; // a spreadsheet would run it as a formula
  return /[",\r\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
}

const csvOf = (rows: Parameters<typeof cell>[0][][]): string =>
  rows.map((row) => `${row.map(cell).join(',')}\r\n`).join('');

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
  return csvOf([header, ...rows]);
}

// The columns are those of fed ask --coefficients --out.
export function coefficientsCsv({ coefficients, adjusted, notes }: Fit): string {
  const keys = ['estimate', 'std_error', 'ratio', 'low', 'high', 'p_value', 'note'];
  const more = adjusted ? keys : [];
  const rows = coefficients.map((pooled) => {
    const own = adjusted?.find(({ term }) => term === pooled.term);
    return [pooled.term, ...keys.map((key) => pooled[key]), ...more.map((key) => own?.[key]), notes.join(' ')];
  });
  return `\uFEFF${csvOf([['term', ...keys, ...more.map((key) => `adjusted_${key}`), 'fit_notes'], ...rows])}`;
}

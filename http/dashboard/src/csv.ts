// Evaluations, coefficients and credits as CSV, with all digits.
import { participantCount } from './counts';
import { sortMetrics } from './evaluation';
import { roundsTrained } from './metrics';
import { save } from './save';
import type { Fit, Session, StatementLine } from './types';

type Cell = string | number | null | undefined;

function cellText(value: Cell, decimalMark: string): string {
  if (typeof value !== 'string') return String(value ?? '').replace('.', decimalMark);
  const text = /^\s*[=+@-]/.test(value) ? `'${value}` : value; // a spreadsheet would run it as a formula
  return /[",;\r\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
}

// Excel assumes UTF-8 only after a byte order mark. Where the decimal mark is a comma, it expects semicolons.
function csvOf(rows: Cell[][]): string {
  const [decimalMark, separator] = (0.5).toLocaleString().includes(',') ? [',', ';'] : ['.', ','];
  const lines = rows.map((row) => row.map((value) => cellText(value, decimalMark)).join(separator));
  return `\uFEFF${lines.join('\r\n')}\r\n`;
}

export const saveCsv = (csv: string, name: string): void => save(new Blob([csv], { type: 'text/csv' }), `${name}.csv`);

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

// The columns are those of fed ask --coefficients --out. Beside an adjusted fit, which is the one that the page shows, a
// plain "estimate" would be taken for that, so the pooled columns say what they are.
export function coefficientsCsv({ coefficients, adjusted, notes }: Fit): string {
  const keys = ['estimate', 'std_error', 'ratio', 'low', 'high', 'p_value', 'note'];
  const more = adjusted ? keys : [];
  const rows = coefficients.map((pooled) => {
    const own = adjusted?.find(({ term }) => term === pooled.term);
    return [pooled.term, ...keys.map((key) => pooled[key]), ...more.map((key) => own?.[key]), notes.join(' ')];
  });
  const first = adjusted ? keys.map((key) => `pooled_${key}`) : keys;
  return csvOf([['term', ...first, ...more.map((key) => `adjusted_${key}`), 'fit_notes'], ...rows]);
}

export function statementCsv(lines: StatementLine[], names: Record<string, string>): string {
  const keys = ['entry_id', 'at', 'kind', 'credits', 'balance', 'round', 'host_id', 'note', 'session_id'] as const;
  const rows = lines.map((line) => [...keys.map((key) => line[key]), names[line.session_id ?? '']]);
  return csvOf([[...keys, 'session'], ...rows]);
}

// The coordinator words its advice for SQL users. The pages name their own buttons and fed instead.
import { plural } from './format';
import type { Check, SessionStatus } from './types';

const BUTTONS = new Map([
  ['rollback', 'a button in “Lineage”'],
  ['suspend_island', 'a button on the Islands page'],
  ['reinstate_island', 'a button on the Islands page'],
  ['invite_island', 'a button on the Islands page'],
  ['share_workload', 'the panel “Access” on the workload’s page'],
  ['versions', 'the panel “Model versions” on the workload’s page'],
  ['workloads', 'the Workloads page'],
  ['enroll_identity', '“fed island keygen” at its site'],
  ['import_model', 'SQL'],
  ['version_islands', 'its panel “Departed sites”'],
]);

const SQL_CALL = /(?:SELECT )?federated_(\w+)\([^)]*\)/g;
const HTTP_CALL = /(?:GET|POST) \/api\/v1\/federated\/(?:rpc\/)?(\w+)(?:\?\S*\w| \([^)]*\)| \{[^}]*\})?/g;

// Replaces calls of SQL functions and their routes, whose names are stable. Nobody can type a route, so one that has no
// button leads to the manual.
export const withoutSql = (message: string): string =>
  message
    .replace(SQL_CALL, (call, name: string) => BUTTONS.get(name) ?? call)
    .replace(HTTP_CALL, (_, name: string) => BUTTONS.get(name) ?? `“${name}” (see “HTTP API” in the manual)`);

export interface Advice {
  detail: string;
  action: string;
  sessions?: SessionStatus; // the list to link to
  sql?: string; // a remedy that exists only in the database
}

// These replace a hint in SQL, by the name of the check.
const REMEDIES = new Map<string, [action: string, sessions?: SessionStatus]>([
  ['failed sessions', ['A session’s page gives the cause, and offers “Continue” or “Start again”.', 'failed']],
  ['waiting sessions', ['Fix the cause, then press “Resume” on the session’s page.', 'paused']],
  ['cluster', ['If the other cluster no longer runs them, press “Resume” on each session’s page.', 'paused']],
  ['sessions', ['Each session’s page shows its error.', 'training']],
  [
    'islands',
    ['Ask these sites to run “fed status”. If one has left permanently, an administrator can suspend it below.'],
  ],
  ['disk', ['Less than 5% is free. Free up disk space on the coordinator.']],
]);

const SQL = /\b(SELECT|ALTER|DROP) |federated[._]\w+\(/;

export function adviceOf(check: Check): Advice {
  const hint = check.hint ?? '';
  const detail = check.subjects?.length ? `${plural(check.subjects.length, 'session')} in the last day` : check.detail;
  if (!SQL.test(hint)) return { detail, action: hint };
  const [action, sessions] = REMEDIES.get(check.check) ?? [];
  if (!action) return { detail, action: 'Ask the database administrator to fix this.', sql: hint };
  return { detail, action, ...(sessions ? { sessions } : {}) };
}

// A dismissed check returns when it has a new subject, but not when a figure in it changes.
export const subjectsOf = ({ check, detail, subjects }: Check): string[] =>
  subjects?.length ? subjects : [`${check}: ${detail.replace(/(?<!\S)\d+(?= )/g, '')}`];

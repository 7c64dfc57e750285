// A cross-validation is many sessions, which lists show as one row.
import type { SessionRow, SessionStatus, ValidationRun } from './types';

export function runTitle({ kind, parts, version, changed }: ValidationRun): string {
  const method = kind === 'folds' ? `${parts}-fold cross-validation` : 'Leave-one-site-out validation';
  return `${method} of version ${version}${changed ? ', with changed training' : ''}`;
}

export function runStatus({ status, sessions }: ValidationRun): SessionStatus {
  if (status !== 'incomplete') return status === 'running' ? 'training' : status;
  return sessions.every((part) => part.whole || part.status === 'cancelled') ? 'cancelled' : 'failed';
}

export type Listed = SessionRow & { run?: ValidationRun };

// The first listed part of each run stands for all of them.
export const withoutRepeatedRuns = (rows: Listed[]): Listed[] =>
  rows.filter((row) => !row.run || rows.find(({ run }) => run === row.run) === row);

// Each session is evaluated on its own Islands' data, so the figures of two sessions may not be comparable.
import { someNames } from './format';

export interface Evaluated {
  workload: string;
  islands: string[] | undefined; // undefined if they are not known
}

export function sitesWarning(sessions: Evaluated[], noun = 'sessions'): string {
  if (sessions.length < 2) return '';
  if (new Set(sessions.map(({ workload }) => workload)).size > 1) return 'These sessions belong to different workloads, so their figures may rest on different data.';
  const known = sessions.flatMap(({ islands }) => (islands?.length ? [new Set(islands)] : []));
  const missing = [...new Set(known.flatMap((islands) => [...islands]))].filter((host) => known.some((islands) => !islands.has(host))).sort();
  const subject = `These ${noun} of “${sessions[0]!.workload}”`;
  if (missing.length > 0) return `${subject} were evaluated at different Islands, so their figures are not comparable: only some include ${someNames(missing)}.`;
  return known.length < sessions.length ? `${subject} may have been evaluated at different Islands.` : '';
}

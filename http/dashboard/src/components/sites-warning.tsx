// Notes that the listed sessions of a workload had different participants. That needs no action, so it is no banner.
import { ifAllowed } from '../api';
import { listParticipants } from '../calls';
import { sitesWarning } from '../comparability';
import { SELDOM, useKept, usePoll } from '../poll';
import type { SessionRow } from '../types';

const MAX_PARTICIPANTS = 100; // the names of whole fleets are not worth loading for a list

async function loadWarnings(sessions: SessionRow[], signal: AbortSignal): Promise<string[]> {
  const small = sessions.filter(({ participant_count: count = 0 }) => count <= MAX_PARTICIPANTS);
  const rows = await ifAllowed(listParticipants(small.map(({ id }) => id), signal));
  const evaluated = sessions.map(({ id, workload }) => ({ workload, islands: rows.filter((row) => row.session_id === id && row.status !== 'dropped').map((row) => row.host_id) }));
  return [...new Set(sessions.map(({ workload }) => workload))].map((name) => sitesWarning(evaluated.filter(({ workload }) => workload === name))).filter(Boolean);
}

export function SitesWarning({ sessions }: { sessions: SessionRow[] }) {
  const evaluated = sessions.filter(({ evaluation }) => Object.keys(evaluation ?? {}).length > 0);
  const { data } = usePoll(`participants ${evaluated.map(({ id }) => id).join()}`, (signal) => loadWarnings(evaluated, signal), () => SELDOM);
  const warnings = useKept(data) ?? [];
  return <>{warnings.map((warning) => <p key={warning} class="note below">{warning}</p>)}</>;
}

// The Islands of one workload. Its owner also sees what they report about their data, and invites sites.
import { maySteer, type Account } from '../account';
import { useIsStale } from '../connection';
import { readyCount } from '../counts';
import { plural } from '../format';
import { OFTEN, usePoll } from '../poll';
import { loadSites } from '../sites';
import type { Workload } from '../types';
import { Alert } from './alert';
import { InviteSite } from './invite-island';
import { Panel } from './panel';
import { SiteTable } from './site-table';

export function WorkloadIslands({ workload, who }: { workload: Workload; who: Account }) {
  const isOwner = maySteer(who, workload);
  const load = (signal: AbortSignal) => loadSites(workload.id, isOwner, signal);
  const { data: sites, error } = usePoll(`islands of ${workload.id} ${isOwner}`, load, () => 5 * OFTEN);
  const isStale = useIsStale();
  if (!isOwner && !error && !sites?.length) return null;
  const note = sites && !isStale && `${plural(readyCount(sites), 'Island')} can take part now`;
  return (
    <Panel id="islands" title="Islands" note={note}>
      <Alert error={error} />
      {sites && <SiteTable workloadId={workload.id} sites={sites} />}
      {isOwner && (
        <details class="invite below">
          <summary>Invite a site</summary>
          <InviteSite workload={workload} who={who} />
        </details>
      )}
    </Panel>
  );
}

// The Islands of one workload. Its owner also sees what they report about their data, and invites sites.
import { maySteer, mayTrain, mayWatch, type Account } from '../account';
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

interface Props {
  workload: Workload;
  who: Account;
}

function Sites({ workload, who }: Props) {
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

export function WorkloadIslands({ workload, who }: Props) {
  if (mayWatch(who) || mayTrain(who, workload)) return <Sites workload={workload} who={who} />;
  return (
    <Panel id="islands" title="Islands">
      <p class="muted">The Islands of this workload are hidden from you, because you may not start its sessions.</p>
    </Panel>
  );
}

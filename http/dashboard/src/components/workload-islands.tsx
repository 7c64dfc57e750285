// The Islands of one workload. Its owner also sees what they report about their data, and invites sites.
import { useState } from 'preact/hooks';
import { maySteer, type Account } from '../account';
import { ifAllowed } from '../api';
import { listEligible, listSiteData } from '../calls';
import { declaredWords } from '../data-words';
import { plural } from '../format';
import { OFTEN, usePoll } from '../poll';
import type { EligibleIsland, Workload } from '../types';
import { Alert } from './alert';
import { InviteSite } from './invite-island';
import { Panel } from './panel';

const FEW = 24;

interface Row extends EligibleIsland {
  data: string;
}

async function loadRows(workloadId: number, isOwner: boolean, signal: AbortSignal): Promise<Row[]> {
  const [islands, sites] = await Promise.all([ifAllowed(listEligible(workloadId, signal)), isOwner ? ifAllowed(listSiteData(workloadId, signal)) : []]);
  const data = new Map(sites.map((site) => [site.host_id, declaredWords({ samples: null, data: site.data })]));
  return islands.map((island) => ({ ...island, data: data.get(island.host_id) ?? '' })).sort((a, b) => Number(b.eligible) - Number(a.eligible));
}

function Table({ rows }: { rows: Row[] }) {
  const [isAll, setAll] = useState(false);
  const shown = isAll ? rows : rows.slice(0, FEW);
  return (
    <>
      <table class="list">
        <caption class="visually-hidden">Islands, eligible ones first</caption>
        <thead>
          <tr>
            <th scope="col">Island</th>
            <th scope="col">Status</th>
          </tr>
        </thead>
        <tbody>
          {shown.map(({ host_id, reason, data }) => (
            <tr key={host_id}>
              <th scope="row">{host_id}</th>
              <td>
                {reason ?? 'ready'}
                {data && <span class="muted"> · {data}</span>}
              </td>
            </tr>
          ))}
        </tbody>
      </table>
      {shown.length < rows.length && (
        <button type="button" class="button" onClick={() => setAll(true)}>
          Show all {rows.length}
        </button>
      )}
    </>
  );
}

export function WorkloadIslands({ workload, who }: { workload: Workload; who: Account }) {
  const isOwner = maySteer(who, workload);
  const { data: rows, error, refresh } = usePoll(`islands of ${workload.id} ${isOwner}`, (signal) => loadRows(workload.id, isOwner, signal), () => 5 * OFTEN);
  if (!isOwner && !error && !rows?.length) return null;
  return (
    <Panel id="islands" title="Islands" note={rows && `${plural(rows.filter(({ eligible }) => eligible).length, 'Island')} can take part now`}>
      <Alert error={error} />
      {rows && rows.length > 0 && <Table rows={rows} />}
      {isOwner && workload.training && <InviteSite workload={workload} onInvited={refresh} />}
      {isOwner && !workload.training && <p class="muted below">This workload has no recipe, so each Island needs its own trainer and an invitation from an administrator.</p>}
    </Panel>
  );
}

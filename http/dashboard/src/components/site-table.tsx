// The sites of a workload with their data. Many are summarised by status.
import { useState } from 'preact/hooks';
import { revokeInvitation } from '../calls';
import { declaredWords } from '../data-words';
import { formatCount, plural, someNames } from '../format';
import { allLabels, labelCounts, type Site } from '../sites';
import { RENEW_CONSENT } from '../waiting';
import { OpenInvitation } from './open-invitation';
import { Status } from './status';
import { StatusCounts } from './status-counts';

const MANY = 12;
const COLOURS = 6; // further labels share one

function Labels({ site, labels }: { site: Site; labels: string[] }) {
  const counts = labelCounts(site);
  if (counts.size === 0) return null;
  const others = labels.slice(COLOURS).reduce((sum, label) => sum + (counts.get(label) ?? 0), 0);
  const parts = [...labels.slice(0, COLOURS).map((label, place) => ({ label, look: `curve-${place + 1}`, count: counts.get(label) ?? 0 })), { label: 'others', look: 'baseline', count: others }].filter(({ count }) => count > 0);
  const missing = labels.filter((label) => !counts.has(label));
  return (
    <>
      <div class="shares" aria-hidden="true">
        {parts.map(({ look, count }) => (
          <span key={look} class={look} style={{ flexGrow: count }} />
        ))}
      </div>
      <ul class="legend">
        {parts.map(({ label, look, count }) => (
          <li key={look}>
            <span class={`swatch ${look}`} />
            {label} <strong>{formatCount(count)}</strong>
          </li>
        ))}
        {missing.length > 0 && <li class="mark mark-warn">no examples of {someNames(missing, 3)}</li>}
      </ul>
    </>
  );
}

interface Props {
  workloadId: number;
  sites: Site[];
}

function Table({ workloadId, sites }: Props) {
  const labels = allLabels(sites);
  const hasData = sites.some(({ data }) => data !== null);
  return (
    <table class="list islands sites" role="table">
      <caption class="visually-hidden">Islands, ready ones first</caption>
      <thead>
        <tr>
          <th scope="col">Island</th>
          <th scope="col">Status</th>
          {hasData && <th scope="col">Data</th>}
          {labels.length > 0 && <th scope="col">Labels</th>}
        </tr>
      </thead>
      <tbody>
        {sites.map((site) => (
          <tr key={site.host_id}>
            <th scope="row">{site.host_id}</th>
            <td>
              <Status status={site.status} /> {site.status === 'unready' && <span class="muted small-lines">{site.reason}</span>}
              {site.status === 'needs_consent' && <span class="muted small-lines">{RENEW_CONSENT}</span>}
              {site.members && ` ${formatCount(site.ready ?? 0)} of ${plural(site.members, 'member')}`}
              {site.invitedUntil && (
                <OpenInvitation
                  hostId={site.host_id}
                  until={site.invitedUntil}
                  revoke={() => revokeInvitation(workloadId, site.host_id)}
                />
              )}
            </td>
            {hasData && <td class="small-lines">{declaredWords({ samples: null, data: site.data })}</td>}
            {labels.length > 0 && (
              <td class="cell-labels">
                <Labels site={site} labels={labels} />
              </td>
            )}
          </tr>
        ))}
      </tbody>
    </table>
  );
}

export function SiteTable({ workloadId, sites }: Props) {
  const [isAll, setAll] = useState(false);
  if (sites.length === 0) return null;
  if (sites.length <= MANY || isAll) return <Table workloadId={workloadId} sites={sites} />;
  return (
    <div class="crowd">
      <StatusCounts statuses={sites.map(({ status, ready, members }) => [status, ready || members || 1])} />
      <button type="button" class="button small" onClick={() => setAll(true)}>
        Show all {plural(sites.length, 'Island')}
      </button>
    </div>
  );
}

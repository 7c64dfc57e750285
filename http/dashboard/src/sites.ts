// The sites of a workload: whether each is ready, and how its data fit those of the others.
import { ifAllowed } from './api';
import { listEligible, listInvited, listSiteData } from './calls';
import type { EligibleIsland } from './types';

export interface Site extends EligibleIsland {
  status: 'ready' | 'needs_consent' | 'has_invitation' | 'unready' | 'suspended';
  data: Record<string, unknown> | null; // what it reports; only the workload's owner gets this
  invitedUntil: string | null; // the expiry of its open invitation; only the workload's owner gets this
}

const ORDER = ['ready', 'needs_consent', 'has_invitation', 'unready', 'suspended'];

// A site that has joined can hold a new code too, for another machine.
export function siteStatus({ eligible, code }: EligibleIsland, isInvited: boolean): Site['status'] {
  if (eligible) return 'ready';
  if (code === 'needs_consent' || code === 'suspended') return code;
  return isInvited && code === 'not_accepted' ? 'has_invitation' : 'unready';
}

export async function loadSites(workloadId: number, isOwner: boolean, signal: AbortSignal): Promise<Site[]> {
  const [islands, reports, invited] = await Promise.all([
    ifAllowed(listEligible(workloadId, signal)),
    isOwner ? ifAllowed(listSiteData(workloadId, signal)) : [],
    isOwner ? ifAllowed(listInvited(workloadId, signal)) : [],
  ]);
  const data = new Map(reports.map((report) => [report.host_id, report.data]));
  const expiries = new Map(invited.map(({ host_id, expires_at }) => [host_id, expires_at]));
  // The coordinator lists all of its Islands, but no group as such.
  const groups = invited
    .filter(({ host_id }) => !islands.some((island) => island.host_id === host_id))
    .map(({ host_id }): EligibleIsland => ({ host_id, eligible: false, code: 'not_accepted', reason: null }));
  return [...islands, ...groups]
    .filter(({ host_id, accepted }) => accepted || expiries.has(host_id))
    .map((island): Site => ({
      ...island,
      status: siteStatus(island, expiries.has(island.host_id)),
      data: data.get(island.host_id) ?? null,
      invitedUntil: expiries.get(island.host_id) ?? null,
    }))
    .sort((a, b) => ORDER.indexOf(a.status) - ORDER.indexOf(b.status));
}

// An Island may report anything here.
export function labelCounts({ data }: Pick<Site, 'data'>): Map<string, number> {
  return new Map(Object.entries(data?.labels ?? {}).filter((entry): entry is [string, number] => typeof entry[1] === 'number' && entry[1] > 0));
}

// The labels of all sites, the most common first.
export function allLabels(sites: Pick<Site, 'data'>[]): string[] {
  const totals = new Map<string, number>();
  for (const [label, count] of sites.flatMap((site) => [...labelCounts(site)])) totals.set(label, (totals.get(label) ?? 0) + count);
  return [...totals].sort((a, b) => b[1] - a[1]).map(([label]) => label);
}

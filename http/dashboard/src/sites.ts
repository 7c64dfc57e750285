// The sites of a workload: whether each is ready, and how its data fit those of the others.
import { ifAllowed } from './api';
import { listEligible, listInvited, listSiteData } from './calls';
import type { EligibleIsland } from './types';

export interface Site extends EligibleIsland {
  status: 'ready' | 'needs_consent' | 'unseen' | 'unready';
  data: Record<string, unknown> | null; // what it reports; only the workload's owner gets this
}

const ORDER = ['ready', 'needs_consent', 'unseen', 'unready'];

export function siteStatus({ eligible, code }: EligibleIsland, isInvited: boolean): Site['status'] {
  if (eligible) return 'ready';
  if (code === 'needs_consent') return code;
  return isInvited ? 'unseen' : 'unready';
}

export async function loadSites(workloadId: number, isOwner: boolean, signal: AbortSignal): Promise<Site[]> {
  const [islands, reports, invited] = await Promise.all([
    ifAllowed(listEligible(workloadId, signal)),
    isOwner ? ifAllowed(listSiteData(workloadId, signal)) : [],
    isOwner ? ifAllowed(listInvited(workloadId, signal)) : [],
  ]);
  const data = new Map(reports.map((report) => [report.host_id, report.data]));
  const waiting = new Set(invited.map(({ host_id }) => host_id));
  // A suspension hides whether the Island has accepted the workload.
  const accepted = islands.filter((island) => island.accepted).map(({ host_id }) => host_id);
  const sites = islands
    .map((island): Site => ({
      ...island, status: siteStatus(island, waiting.has(island.host_id)), data: data.get(island.host_id) ?? null,
    }))
    .sort((a, b) => ORDER.indexOf(a.status) - ORDER.indexOf(b.status));
  return ownSites(sites, accepted);
}

// The coordinator lists all of its Islands. Those of this workload are invited or have accepted it.
export const ownSites = (sites: Site[], accepted: string[]): Site[] =>
  sites.filter(({ host_id, status, code, data }) => {
    if (status !== 'unready') return true;
    return code === 'suspended' ? data !== null || accepted.includes(host_id) : code !== 'not_accepted';
  });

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

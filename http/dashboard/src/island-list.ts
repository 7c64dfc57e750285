// What the Islands page lists. A group of tenants is one row, and of many Islands only the first are shown.
import { islandStatus } from './phase';
import type { IslandRow } from './types';

export const MOST_LISTED = 25;

// A group never trains, and its retired members no longer do.
export const isTrainer = ({ max_islands, retired_at }: IslandRow): boolean => max_islands == null && retired_at == null;

export const membersOf = (group: IslandRow, islands: IslandRow[]): IslandRow[] => islands.filter((island) => island.group_name === group.host_id && isTrainer(island));

// Groups first, then the Islands that need attention. A search also finds members.
export function listed(islands: IslandRow[], search: string): IslandRow[] {
  const wanted = search.trim().toLowerCase();
  const found = islands.filter(({ host_id, group_name, retired_at }) => retired_at == null && (wanted === '' ? group_name == null : host_id.toLowerCase().includes(wanted)));
  const rank = (island: IslandRow): number => (island.max_islands != null ? 0 : islandStatus(island) === 'alive' ? 2 : 1);
  return found.length > MOST_LISTED ? found.sort((a, b) => rank(a) - rank(b)) : found;
}

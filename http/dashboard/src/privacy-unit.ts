// The start form's choice of the unit that differential privacy protects: each row, or each Island.
import type { Choice } from './config-groups';
import type { Texts } from './start-request';
import type { SessionPlan, Workload } from './types';

export type Unit = 'row' | 'island';

// With these recipes the coordinator chooses the mode itself, and prefers rows.
const hasOpenMode = (workload: Workload | undefined): boolean =>
  !workload?.dp_mode && !workload?.training?.privacy &&
  ['table', 'text', 'image'].includes(workload?.training?.recipe ?? '');

const prefersRows = (workload: Workload | undefined): boolean =>
  workload?.dp_mode === 'record' || hasOpenMode(workload);

// The form's text "unit" is no config key. It remembers the choice of Islands, whose mode depends on other settings.
export function unitOf({ dp_mode, unit }: Texts, workload: Workload | undefined): Unit {
  if (dp_mode) return dp_mode === 'record' ? 'row' : 'island';
  return unit !== 'island' && prefersRows(workload) ? 'row' : 'island';
}

export function withUnit(texts: Texts, unit: Unit): Texts {
  const islandMode = texts.dp_mode === 'record' ? '' : (texts.dp_mode ?? '');
  return { ...texts, unit, dp_mode: unit === 'row' ? 'record' : islandMode };
}

// A request that names no mode could get another unit than the form shows.
export function withMode(texts: Texts, workload: Workload | undefined, isMasked: boolean): Texts {
  if (texts.dp_mode || !prefersRows(workload)) return texts;
  if (texts.unit === 'island') return { ...texts, dp_mode: isMasked ? 'distributed' : 'central' };
  return hasOpenMode(workload) ? { ...texts, dp_mode: 'record' } : texts;
}

// For rows, a budget alone chooses the noise, and the unit's buttons set the mode.
export const rowChoice = (noise: Choice): Choice => ({
  ...noise,
  rare: noise.rare.filter(({ key }) => key !== 'dp_mode'),
  works: { ...noise.works, epsilon_budget: [] },
});

const hasNotice = (plan: SessionPlan, wanted: string): boolean =>
  plan.notice_details?.some(({ code }) => code === wanted) ?? false;

// Takes the coordinator's plan for each unit, or null where it refuses. Islands are the stronger unit.
export function proposedUnit(plans: Record<Unit, SessionPlan | null>, workload: Workload | undefined): Unit | null {
  const { row, island } = plans;
  const rowsWork = row !== null && row.ready.length >= Number(row.config.min_participants);
  const islandsWork = island !== null && !hasNotice(island, 'noise_drowns_updates');
  if (rowsWork && (!islandsWork || prefersRows(workload))) return 'row';
  return islandsWork ? 'island' : null;
}

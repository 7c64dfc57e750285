// The start form's choice of the unit that differential privacy protects: each row, or each Island.
import type { Choice } from './config-groups';
import type { Texts } from './start-request';
import type { SessionPlan, Workload } from './types';

export type Unit = 'row' | 'island';

// The form's text "unit" is no config key. It remembers the choice of Islands, whose mode depends on other settings.
export function unitOf({ dp_mode, unit }: Texts, workload: Workload | undefined): Unit {
  const mode = dp_mode || (unit === 'island' ? null : workload?.dp_mode);
  return mode === 'record' ? 'row' : 'island';
}

export function withUnit(texts: Texts, unit: Unit): Texts {
  const islandMode = texts.dp_mode === 'record' ? '' : (texts.dp_mode ?? '');
  return { ...texts, unit, dp_mode: unit === 'row' ? 'record' : islandMode };
}

// A request that names no mode would get the workload's default.
export function withMode(texts: Texts, workload: Workload | undefined, isMasked: boolean): Texts {
  if (texts.dp_mode || texts.unit !== 'island' || workload?.dp_mode !== 'record') return texts;
  return { ...texts, dp_mode: isMasked ? 'distributed' : 'central' };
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
  if (rowsWork && (!islandsWork || workload?.dp_mode === 'record')) return 'row';
  return islandsWork ? 'island' : null;
}

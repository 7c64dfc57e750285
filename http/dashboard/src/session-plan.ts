// What the server says of the session that is being filled in: its complete config, its cost, and what is wrong with it.
import { planSession } from './calls';
import { SELDOM, useKept, usePoll, useSettled } from './poll';
import { partsOf, type Texts } from './start-request';
import type { ConfigKey, SessionPlan } from './types';

export interface Planned {
  plan: SessionPlan | undefined; // undefined while any setting is refused, because its figures would be wrong
  defaults: SessionPlan | undefined; // the last plan that could be made
  error: unknown; // why none can be made now
  problems: Texts; // of fields that cannot be read
}

export function useSessionPlan(texts: Texts, rules: ConfigKey[]): Planned {
  const typed = JSON.parse(useSettled(JSON.stringify({ ...texts, name: '' }))) as Texts;
  const { body, problems } = partsOf(typed, rules);
  const load = async (signal: AbortSignal) => (typed.base_workload_id ? planSession(body, signal) : null);
  const { data, error } = usePoll(`plan ${body}`, load, () => SELDOM);
  const defaults = useKept(data, typed.base_workload_id) ?? undefined;
  const isRefused = error !== undefined || Object.keys(problems).length > 0;
  return { plan: isRefused ? undefined : defaults, defaults, error, problems };
}

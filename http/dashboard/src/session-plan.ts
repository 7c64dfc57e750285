// What the server says of the session that is being filled in: its complete config, its cost, and what is wrong with it.
import { planSession } from './calls';
import { jsonObject } from './config-form';
import { SELDOM, useKept, usePoll, useSettled } from './poll';
import { numberIn } from './read-number';
import { configOf, type Texts } from './start-request';
import type { ConfigKey, SessionPlan } from './types';

// Defaults depend on little more than the config: one round will do until their number is given.
function questionOf(texts: Texts, config: string): string | null {
  const rounds = numberIn(texts.total_rounds);
  if (!texts.base_workload_id) return null;
  return jsonObject([
    ['base_workload_id', texts.base_workload_id],
    ['total_rounds', String(Number.isInteger(rounds) && rounds > 0 ? rounds : 1)],
    ['config', config],
  ]);
}

export interface Planned {
  plan: SessionPlan | undefined; // the last one that could be made
  error: unknown; // why none can be made now
  problems: Texts; // of fields that cannot be read
}

export function useSessionPlan(texts: Texts, rules: ConfigKey[]): Planned {
  const typed = JSON.parse(useSettled(JSON.stringify(texts))) as Texts;
  const { config, problems } = configOf(typed, rules);
  const question = questionOf(typed, config);
  const { data, error } = usePoll(`plan ${question}`, async (signal) => (question === null ? null : planSession(question, signal)), () => SELDOM);
  const plan = useKept(data, typed.base_workload_id) ?? undefined;
  return { plan, error, problems };
}

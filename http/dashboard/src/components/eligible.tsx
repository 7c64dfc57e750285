// Which Islands could take part in a session of a workload, so that one does not
// start a session that waits forever.
import { useIsStale } from '../connection';
import { readyCount } from '../counts';
import { plural, someNames } from '../format';
import { unverifiedWords } from '../secagg-words';
import type { EligibleIsland, SessionPlan } from '../types';
import { underPlan } from '../waiting';
import { MissingIslands } from './missing-islands';
import { Notice } from './notice';

export function Eligible({ islands: all, plan }: { islands: EligibleIsland[]; plan: SessionPlan | undefined }) {
  if (useIsStale()) return null;
  const islands = underPlan(all, plan);
  const ready = islands.filter((island) => island.eligible);
  const needed = Number(plan?.config.min_participants ?? 0);
  const others = islands.filter((island) => !island.eligible);
  return (
    <div class="launch-notes" role="status">
      <p>
        <strong>{plural(readyCount(ready), 'Island')}</strong> can take part now
        {ready.length > 0 && `: ${someNames(ready.map((island) => island.host_id))}`}.
      </p>
      {others.length > 0 && (
        <details>
          <summary>{plural(others.length, 'Island')} cannot take part</summary>
          <MissingIslands islands={others} />
        </details>
      )}
      {plan && !plan.refusal && plan.ready.length < needed && (
        <Notice>
          With these settings, the session requires {plural(needed, 'Island')}, but {plan.ready.length === 0 ? 'none is' : `only ${plan.ready.length} ${plan.ready.length === 1 ? 'is' : 'are'}`} ready. It
          will wait for more.
        </Notice>
      )}
      {plan?.unverified && plan.unverified.length > 0 && <Notice>{unverifiedWords(plan.unverified)}</Notice>}
    </div>
  );
}

// The unit that differential privacy protects. The coordinator plans the session for both, to find one that can work.
import { proposedUnit, type Unit } from '../privacy-unit';
import { useSessionPlan } from '../session-plan';
import type { StartState } from '../start-state';
import type { SessionPlan } from '../types';
import { Option } from './option';

// Returns null if the coordinator refuses the settings, and undefined until it has judged all of them.
function usePlan(form: StartState, unit: Unit): SessionPlan | null | undefined {
  const { counting, schema } = form.settingsFor(unit);
  const { plan, error } = useSessionPlan(counting.texts, schema.rules);
  return error ? null : plan;
}

export function UnitChoice({ form }: { form: StartState }) {
  const [row, island] = [usePlan(form, 'row'), usePlan(form, 'island')];
  // Settings that are refused for both units have their own error.
  const isKnown = row !== undefined && island !== undefined && (row !== null || island !== null);
  const proposed = isKnown ? proposedUnit({ row, island }, form.workload) : undefined;
  const record = form.workload?.training?.options?.group ? 'person' : 'row';
  const option = (unit: Unit, title: string) => ({
    group: 'unit',
    title: unit === proposed ? `${title} (recommended)` : title,
    isChosen: unit === form.unit,
    choose: () => form.chooseUnit(unit),
  });
  return (
    <fieldset class="options units below">
      <legend class="label">What to protect</legend>
      <Option {...option('row', `Each ${record}`)}>
        Islands train with DP-SGD, which replaces the local training settings. This works with a few Islands.
      </Option>
      <Option {...option('island', 'Each Island')}>
        Noise hides an Island’s entire contribution. This protects more, but needs many Islands.
      </Option>
      {proposed === null && <p class="muted">Neither can work with these Islands and settings.</p>}
    </fieldset>
  );
}

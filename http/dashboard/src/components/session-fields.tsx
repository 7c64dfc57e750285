// What every session needs: a name, rounds, a workload and an algorithm.
import { defaultOf, showValue } from '../config-form';
import type { Texts } from '../start-request';
import type { ConfigKey, Preset, Workload } from '../types';
import { Field } from './field';

interface Props {
  workloads: Workload[];
  algorithms: Preset[];
  rules: ConfigKey[];
  algorithm: Preset | undefined;
  texts: Texts;
  problems: Texts;
  set: (name: string, value: string) => void;
}

export function SessionFields({ workloads, algorithms, rules, algorithm, texts, problems, set }: Props) {
  const algorithmRule = rules.find(({ key }) => key === 'algorithm');
  const input = (name: string) => ({
    value: texts[name] ?? '',
    onInput: (event: { currentTarget: { value: string } }) => set(name, event.currentTarget.value),
  });
  return (
    <div class="fields two">
      <Field name="name" label="Name" hint="Shown in the list of sessions" error={problems.name}>
        {(control) => <input {...control} type="text" required maxLength={200} autocomplete="off" {...input('name')} />}
      </Field>
      <Field name="total_rounds" label="Rounds" hint="In each round, the Islands train and the coordinator aggregates their updates" error={problems.total_rounds}>
        {(control) => <input {...control} type="text" required inputMode="numeric" autocomplete="off" {...input('total_rounds')} />}
      </Field>
      <Field name="base_workload_id" label="Workload" hint="Training starts from its current model version" error={problems.base_workload_id}>
        {(control) => (
          <select {...control} required {...input('base_workload_id')}>
            <option value="">Choose …</option>
            {workloads.map((workload) => (
              <option key={workload.id} value={String(workload.id)}>
                {workload.name} (version {workload.current_version})
              </option>
            ))}
          </select>
        )}
      </Field>
      {algorithmRule && (
        <Field name="algorithm" label="Algorithm" hint={algorithm?.description} error={problems.algorithm}>
          {(control) => (
            <select {...control} {...input('algorithm')}>
              <option value="">Default ({showValue(defaultOf(algorithmRule, undefined))})</option>
              {algorithms.map((candidate) => (
                <option key={candidate.name} value={candidate.name}>
                  {candidate.name}
                </option>
              ))}
            </select>
          )}
        </Field>
      )}
    </div>
  );
}

// What every session needs: a workload, a number of rounds and a name.
import type { StartState } from '../start-state';
import type { SessionPlan } from '../types';
import { Field } from './field';

export function SessionFields({ form, plan }: { form: StartState; plan: SessionPlan | undefined }) {
  const { schema, workload, texts, counting, problems, set } = form;
  const input = (name: string) => ({
    value: texts[name] ?? '',
    onInput: (event: { currentTarget: { value: string } }) => set(name, event.currentTarget.value),
  });
  // A plan has the rounds that were asked for, and the coordinator's default only if none were.
  const rounds = { ...input('total_rounds'), placeholder: texts.total_rounds ? '' : String(plan?.total_rounds ?? '') };
  const base = counting.texts.base_version?.trim();
  const start = workload && (base ? `Starts from version ${base}` : `Starts from the current version, ${workload.current_version}`);
  return (
    <div class="fields three">
      <Field name="base_workload_id" label="Workload" hint={problems.base_version ? undefined : start} error={problems.base_workload_id}>
        {(control) => (
          <select {...control} required {...input('base_workload_id')}>
            <option value="">Choose …</option>
            {schema.workloads.map(({ id, name }) => (
              <option key={id} value={String(id)}>
                {name}
              </option>
            ))}
          </select>
        )}
      </Field>
      <Field name="total_rounds" label="Rounds" hint="In each round, the Islands train and send updates" error={problems.total_rounds}>
        {(control) => <input {...control} type="text" inputMode="numeric" autocomplete="off" {...rounds} />}
      </Field>
      <Field name="name" label="Name" hint="Optional. Shown in the list of sessions" error={problems.name}>
        {(control) => <input {...control} type="text" maxLength={200} autocomplete="off" placeholder={workload?.name} {...input('name')} />}
      </Field>
    </div>
  );
}

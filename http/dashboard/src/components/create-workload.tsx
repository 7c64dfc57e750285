// The command that creates a workload, made from a few answers. It runs in a terminal, where the files and the base model are.
import { useState } from 'preact/hooks';
import type { Account } from '../account';
import { createCommand, WORKLOAD_KINDS } from '../commands';
import { useServerUrl } from '../server-url';
import { Chips } from './chips';
import { Command } from './command';
import { FedSetup } from './fed-setup';
import { Field } from './field';

const PROTECTIONS: [string, string][] = [
  ['no', 'Each session decides'],
  ['row', 'Yes, each has one row'],
  ['person', 'Yes, some have several rows'],
];
const OPTIONAL = 'A session can turn on differential privacy. A budget for all sessions cannot be added later.';
const ENFORCED = 'Every session has record-level differential privacy, which costs some accuracy and limits the total'
  + ' training. It does not cover a sample file, so use made-up rows.';
const PRIVACY_FIELDS = [
  { label: 'Epsilon for all sessions', example: '3', key: '--epsilon' },
  { label: 'Column that identifies a patient', example: 'patient_id', key: '--group' },
];
// Without public examples, the noise leaves little of a chat model.
const PUBLIC_FIELD = { label: 'Examples that everybody may see', example: 'faq.csv', key: '--public-examples' };

export function CreateWorkload({ who }: { who: Account }) {
  const url = useServerUrl();
  const [id, choose] = useState(WORKLOAD_KINDS[0]!.id);
  const [typed, setTyped] = useState<Record<string, string>>({});
  const [protection, protect] = useState('no');
  const kind = WORKLOAD_KINDS.find((one) => one.id === id)!;
  const fields = [['Workload name', 'my-model'] as const, ...kind.fields].map(([label, example], place) => ({ label, example, key: place === 0 ? 'name' : `${id}-${place}` }));
  const [name, ...values] = fields.map(({ key, example }) => typed[key]?.trim() || example);
  const hasEpsilon = !['regression', 'own'].includes(id);
  const privacy = PRIVACY_FIELDS.slice(0, hasEpsilon ? PROTECTIONS.findIndex(([one]) => one === protection) : 0);
  if (privacy.length > 0 && id === 'chat') privacy.push(PUBLIC_FIELD);
  const options = privacy.flatMap(({ key, example }) => [key, typed[key]?.trim() || example]);
  return (
    <div class="create">
      <div>
        <Chips legend="What the sites train on" choices={WORKLOAD_KINDS.map((one) => [one.id, one.title])} chosen={id} choose={choose} />
        <p class="muted">{kind.text}</p>
      </div>
      {hasEpsilon && (
        <div>
          <Chips legend="Protect each patient?" showsLegend choices={PROTECTIONS} chosen={protection} choose={protect} />
          <p class="muted">{privacy.length > 0 ? ENFORCED : OPTIONAL}</p>
        </div>
      )}
      <div class="fields">
        {[...fields, ...privacy].map(({ label, example, key }) => (
          <Field key={key} name={`create-${key}`} label={label}>
            {(control) => <input {...control} type="text" autocomplete="off" autocapitalize="off" placeholder={example} value={typed[key] ?? ''} onInput={(event) => setTyped({ ...typed, [key]: event.currentTarget.value })} />}
          </Field>
        ))}
      </div>
      <FedSetup who={who} />
      <div>
        <p>Run this command in a terminal. The workload then appears here.</p>
        {url && <Command label="Create a workload">{createCommand(kind, name!, values, url, options)}</Command>}
      </div>
    </div>
  );
}

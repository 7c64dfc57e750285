// Who may do what with a workload. Its owner names the other creators who may start sessions.
import { useState } from 'preact/hooks';
import { maySteer, type Account } from '../account';
import { describe } from '../api';
import { changeSharing } from '../calls';
import { listWords } from '../format';
import type { Workload } from '../types';
import { ActionDialog } from './action-dialog';
import { Fact } from './fact';
import { Field } from './field';
import { Panel } from './panel';

// null stands for all creators.
type Grantee = string | null;

const granteesOf = ({ shared_with, shared_with_all }: Workload): Grantee[] =>
  shared_with_all ? [...(shared_with ?? []), null] : (shared_with ?? []);

const nameOf = (grantee: Grantee): string => grantee ?? 'all creators';

function ShareForm({ workload }: { workload: Workload }) {
  const [name, setName] = useState('');
  const [error, setError] = useState<string>();
  const submit = async (event: Event) => {
    event.preventDefault();
    if (name.trim() === '') return setError('Enter the name of a creator.');
    try {
      await changeSharing('share', workload.id, name.trim());
      setName('');
      setError(undefined);
    } catch (problem) {
      setError(describe(problem));
    }
  };
  const hint = 'They can then train with the sites’ data, and a result can replace the current version.';
  const onInput = (event: { currentTarget: HTMLInputElement }) => setName(event.currentTarget.value);
  return (
    <form class="inline-form below" onSubmit={submit} noValidate>
      <Field name="creator" label="Let another creator start sessions" hint={hint} error={error}>
        {(control) => <input {...control} type="text" autocapitalize="off" value={name} onInput={onInput} />}
      </Field>
      <button type="submit" class="button">Allow</button>
    </form>
  );
}

function Grantees({ workload }: { workload: Workload }) {
  const [asked, ask] = useState<Grantee>();
  const run = async () => void (await changeSharing('unshare', workload.id, asked ?? null));
  const onClose = () => ask(undefined);
  return (
    <div class="buttons below">
      {granteesOf(workload).map((grantee) => (
        <button key={nameOf(grantee)} type="button" class="button small" onClick={() => ask(grantee)}>
          Remove {nameOf(grantee)}
        </button>
      ))}
      {asked !== undefined && (
        <ActionDialog title={`Remove ${nameOf(asked)}?`} confirm="Remove" dismiss="Back" danger {...{ run, onClose }}>
          Creators who lose the right can start no further session, and their running sessions are paused.
        </ActionDialog>
      )}
    </div>
  );
}

const DOWNLOADERS = 'Other creators can download the versions that their own sessions produced.';
const ISLANDS = 'Islands that have accepted this workload. They receive the model versions of their sessions.';
const BASE_READERS = 'Once it is uploaded: anyone who can download or receive a model version, and invited sites.';

export function WorkloadAccess({ workload, who }: { workload: Workload; who: Account }) {
  const starters = listWords([workload.owner, ...granteesOf(workload).map(nameOf), 'administrators']);
  return (
    <Panel id="users" title="Access">
      <dl class="meaning">
        <Fact name="Download and roll back" value={`${workload.owner} and administrators. ${DOWNLOADERS}`} />
        <Fact name="Take part in training" value={ISLANDS} />
        {workload.training?.base && <Fact name="Download the base model" value={BASE_READERS} />}
        <Fact name="Start sessions" value={`${starters}.`} />
      </dl>
      {maySteer(who, workload) && (
        <>
          <Grantees workload={workload} />
          <ShareForm workload={workload} />
        </>
      )}
    </Panel>
  );
}

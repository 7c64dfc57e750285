// An invitation: a single-use code and the command that asks for it. For a workload with a recipe the code is
// short, and the site needs no trainer of its own.
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { describe } from '../api';
import { inviteIsland, inviteSite, listWorkloads } from '../calls';
import { enrollCommand, joinCommand } from '../commands';
import { SELDOM, usePoll } from '../poll';
import type { Workload } from '../types';
import { Command } from './command';
import { Field } from './field';

const NAME_HINT = 'Use letters, digits, dots and hyphens, for example clinic-north.';

interface Invited {
  hostId: string;
  command: string;
  code: string;
}

async function invite(hostId: string, workloadId: string): Promise<Invited> {
  if (workloadId === '') {
    const { invite: code, url } = await inviteIsland(hostId);
    return { hostId, command: enrollCommand(hostId, url), code };
  }
  const { code, url } = await inviteSite(Number(workloadId), hostId);
  return { hostId, command: joinCommand(url), code };
}

function Code({ invited: { hostId, command, code } }: { invited: Invited }) {
  return (
    <div class="prose" role="status">
      <p>Send this command and code to {hostId}. The code can be used once, expires in a week, and will not be shown again.</p>
      <Command label="Command for the site">{command}</Command>
      <Command label="Invitation code">{code}</Command>
    </div>
  );
}

interface FormProps {
  workloadId: string; // '' for an Island with its own trainer
  hint: string;
  onInvited: () => void;
  children?: ComponentChildren;
}

function InvitationForm({ workloadId, hint, onInvited, children }: FormProps) {
  const [hostId, setHostId] = useState('');
  const [busy, setBusy] = useState(false);
  const [error, setError] = useState<string>();
  const [invited, setInvited] = useState<Invited>();
  const submit = async (event: Event) => {
    event.preventDefault();
    if (busy) return;
    setBusy(true);
    setError(undefined);
    try {
      setInvited(await invite(hostId.trim(), workloadId));
      setHostId('');
      onInvited();
    } catch (problem) {
      setError(describe(problem));
    }
    setBusy(false);
  };
  return (
    <>
      <form onSubmit={submit} noValidate>
        <Field name="host_id" label="Island name" hint={`${NAME_HINT} ${hint}`} error={error}>
          {(control) => <input {...control} type="text" required autocomplete="off" autocapitalize="off" value={hostId} onInput={(event) => setHostId(event.currentTarget.value)} />}
        </Field>
        {children}
        <button type="submit" class="button primary" aria-disabled={busy}>
          {busy ? 'Please wait …' : 'Create an invitation'}
        </button>
      </form>
      {invited && <Code invited={invited} />}
    </>
  );
}

// For a workload's owner. Only the coordinator knows whether owners may invite; its refusal names the remedy.
export function InviteSite({ workload, onInvited }: { workload: Workload; onInvited: () => void }) {
  return (
    <details class="invite below">
      <summary>Invite a site</summary>
      <InvitationForm workloadId={String(workload.id)} hint="To replace a lost code, invite the same name again." onInvited={onInvited} />
    </details>
  );
}

// For administrators.
export function InviteIsland({ onInvited }: { onInvited: () => void }) {
  const [workloadId, setWorkloadId] = useState('');
  const { data: workloads } = usePoll('workloads', listWorkloads, () => SELDOM);
  const withRecipe = (workloads ?? []).filter(({ training }) => training);
  return (
    <details class="panel invite">
      <summary>Invite a site</summary>
      <InvitationForm workloadId={workloadId} hint="If an Island has lost its token, invite it again under the same name." onInvited={onInvited}>
        {withRecipe.length > 0 && (
          <Field name="workload" label="Workload" hint="To join a workload that has a recipe, the site needs only a data file.">
            {(control) => (
              <select {...control} value={workloadId} onInput={(event) => setWorkloadId(event.currentTarget.value)}>
                <option value="">Any (the site has its own trainer)</option>
                {withRecipe.map((workload) => (
                  <option key={workload.id} value={String(workload.id)}>
                    {workload.name}
                  </option>
                ))}
              </select>
            )}
          </Field>
        )}
      </InvitationForm>
    </details>
  );
}

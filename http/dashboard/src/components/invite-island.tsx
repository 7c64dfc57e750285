// Invites a site. For a workload with a recipe the code is short, and the site needs no trainer of its own.
import type { ComponentChildren } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { mayAdminister, type Account } from '../account';
import { describe } from '../api';
import {
  getAddress, getInvitationNotice, getWorkload, hasInstaller, inviteIsland, inviteSite, listWorkloads, mayInvite,
} from '../calls';
import { serverUrl } from '../commands';
import { invitationText } from '../invitation';
import { SELDOM, useOnce, usePoll } from '../poll';
import type { Workload } from '../types';
import { Alert } from './alert';
import { Command } from './command';
import { Field } from './field';
import { lastRevoked } from './open-invitation';

interface Invitation {
  hostId: string;
  message: string;
}

// A new workload gets its recipe after its weights, so the page's copy may lack it.
async function reload(shown: Workload | undefined): Promise<Workload | undefined> {
  const workload = shown && (await getWorkload(shown.id, new AbortController().signal));
  if (shown && !workload) throw new Error(`Workload “${shown.name}” no longer exists`);
  return workload;
}

// The address is the public one, because this page may have been opened under another name.
async function invite(hostId: string, workload: Workload | undefined): Promise<Invitation> {
  const [{ url, ca }, installer] = await Promise.all([getAddress(), hasInstaller()]);
  const code = workload?.training
    ? (await inviteSite(workload.id, hostId)).code
    : (await inviteIsland(workload?.id ?? null, hostId)).invite;
  const coordinator = { url: url ?? serverUrl(), ca, hasInstaller: installer };
  return { hostId, message: invitationText(coordinator, hostId, workload, code) };
}

interface FormProps {
  workload: Workload | undefined;
  children?: ComponentChildren;
}

function InvitationForm({ workload, children }: FormProps) {
  const [hostId, setHostId] = useState('');
  const [busy, setBusy] = useState(false);
  const [error, setError] = useState<string>();
  const [invited, setInvited] = useState<Invitation>();
  const [warning, setWarning] = useState<string>();
  useEffect(() => setWarning(undefined), [hostId, workload?.id]);
  const withdraw = (name?: string) => setInvited((shown) => (shown?.hostId === name ? undefined : shown));
  useEffect(() => lastRevoked.subscribe((revoked) => withdraw(revoked?.hostId)), []);
  const submit = async (event: Event) => {
    event.preventDefault();
    if (busy) return;
    setBusy(true);
    setError(undefined);
    try {
      const current = await reload(workload);
      const { notice } = await getInvitationNotice(current?.id ?? null, hostId.trim());
      // The code can shut out a site's machine, so it is only created once its notice has been shown.
      if (notice && notice !== warning) {
        setWarning(notice);
        setInvited(undefined);
      } else {
        setInvited(await invite(hostId.trim(), current));
        setWarning(undefined);
        setHostId('');
      }
    } catch (problem) {
      setError(describe(problem).replace('Argument "host_id"', 'This name'));
    }
    setBusy(false);
  };
  const hint = 'Letters, digits, dots and hyphens. For a new code, invite the same name again. This revokes '
    + (workload ? 'the earlier codes that admit it to this workload.' : 'all its earlier codes.');
  return (
    <div class="invitation">
      <form class="inline-form" onSubmit={submit} noValidate>
        <Field name="host_id" label="Island name" hint={hint} error={error}>
          {(control) => <input {...control} type="text" required autocomplete="off" autocapitalize="off" placeholder="clinic-north" value={hostId} onInput={(event) => setHostId(event.currentTarget.value)} />}
        </Field>
        {children}
        {warning && <p role="alert">{warning}.</p>}
        <button type="submit" class="button" aria-disabled={busy}>
          {busy ? 'Please wait …' : `Create an invitation${warning ? ' anyway' : ''}`}
        </button>
      </form>
      {invited && (
        <div class="prose">
          <p role="status">
            Send this to <strong>{invited.hostId}</strong> in an encrypted message. It will not be shown again.
          </p>
          <Command label={`Invitation for ${invited.hostId}`} isPrimary>
            {invited.message}
          </Command>
        </div>
      )}
    </div>
  );
}

function InviteAsOwner({ workload }: { workload: Workload }) {
  const { data: isAllowed, error } = useOnce(`may invite ${workload.id}`, (signal) => mayInvite(workload.id, signal));
  if (isAllowed === undefined) return <Alert error={error} />;
  if (isAllowed) return <InvitationForm workload={workload} />;
  return (
    <p class="muted">
      Only administrators can invite sites to this coordinator. Ask one for the invitation, or to turn on the
      setting <code>federated.owner_invites</code>.
    </p>
  );
}

// For a workload's owner, and for administrators.
export function InviteSite({ workload, who }: { workload: Workload; who: Account }) {
  if (mayAdminister(who)) return <InvitationForm workload={workload} />;
  if (workload.training) return <InviteAsOwner workload={workload} />;
  return <p class="muted">This workload has no recipe, so each Island needs its own trainer and an invitation from an administrator.</p>;
}

// For administrators.
export function InviteIsland() {
  const [chosen, choose] = useState<string>();
  const { data: workloads = [] } = usePoll('workloads', listWorkloads, () => SELDOM);
  const workload = chosen === undefined ? (workloads.find(({ training }) => training) ?? workloads[0]) : workloads.find(({ id }) => String(id) === chosen);
  const hint = workload?.training ? 'The site needs only a data file.' : 'The site needs its own trainer.';
  return (
    <details class="panel invite">
      <summary>Invite a site</summary>
      <InvitationForm workload={workload}>
        <Field name="workload" label="Workload" hint={hint}>
          {(control) => (
            <select {...control} value={workload?.id ?? ''} onInput={(event) => choose(event.currentTarget.value)}>
              {workloads.map(({ id, name }) => (
                <option key={id} value={String(id)}>
                  {name}
                </option>
              ))}
              <option value="">Any workload</option>
            </select>
          )}
        </Field>
      </InvitationForm>
    </details>
  );
}

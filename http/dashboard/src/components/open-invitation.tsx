// A site's unused invitation: when it expires, and the button that revokes it.
import { useState } from 'preact/hooks';
import { Store } from '../store';
import { ActionDialog } from './action-dialog';
import { focusPageTitle } from './page-title';
import { Time } from './time';

// The form that has created a code stops showing it when its Island is named here.
export const lastRevoked = new Store<{ hostId: string } | null>(null);

interface Props {
  hostId: string;
  scope?: string; // the workloads that it is for, unless the page is about one
  until: string;
  revoke: () => Promise<unknown>;
}

export function OpenInvitation({ hostId, scope, until, revoke }: Props) {
  const [isAsking, setAsking] = useState(false);
  const run = async () => {
    await revoke();
    lastRevoked.set({ hostId });
    // The button, to which the closing dialog returns the focus, is about to disappear.
    setTimeout(focusPageTitle);
  };
  const forScope = scope ? ` for ${scope}` : '';
  const invitation = `the invitation of ${hostId}${forScope}`;
  const onClose = () => setAsking(false);
  return (
    <div class="open-invitation">
      <span class="muted small-lines">Code{forScope} valid until <Time at={until} /></span>
      <button type="button" class="button small" onClick={() => setAsking(true)}>
        Revoke<span class="visually-hidden"> {invitation}</span>
      </button>
      {isAsking && (
        <ActionDialog title={`Revoke ${invitation}?`} confirm="Revoke" dismiss="Back" danger {...{ run, onClose }}>
          Nobody can join with this code afterwards. You can invite the site again.
        </ActionDialog>
      )}
    </div>
  );
}

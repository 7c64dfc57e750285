// A site's unused invitation: when it expires, and the button that revokes it.
import { useState } from 'preact/hooks';
import { revokeInvitation } from '../calls';
import { ActionDialog } from './action-dialog';
import { focusPageTitle } from './page-title';
import { Time } from './time';

export function OpenInvitation({ workloadId, hostId, until }: { workloadId: number; hostId: string; until: string }) {
  const [isAsking, setAsking] = useState(false);
  const run = async () => {
    await revokeInvitation(workloadId, hostId);
    // The button, to which the closing dialog returns the focus, is about to disappear.
    setTimeout(focusPageTitle);
  };
  const title = `Revoke the invitation of ${hostId}?`;
  const onClose = () => setAsking(false);
  return (
    <div class="open-invitation">
      <span class="muted small-lines">Code valid until <Time at={until} /></span>
      <button type="button" class="button small" onClick={() => setAsking(true)}>
        Revoke<span class="visually-hidden"> the invitation of {hostId}</span>
      </button>
      {isAsking && (
        <ActionDialog confirm="Revoke" dismiss="Back" danger {...{ title, run, onClose }}>
          Nobody can join with this code afterwards. You can invite the site again.
        </ActionDialog>
      )}
    </div>
  );
}

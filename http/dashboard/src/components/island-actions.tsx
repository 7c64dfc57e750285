// Suspend, let in again or remove an Island, each after a question.
import { useState } from 'preact/hooks';
import { changeIsland, type IslandAction } from '../calls';
import type { IslandRow } from '../types';
import { ActionDialog } from './action-dialog';
import { lastRevoked } from './open-invitation';
import { focusPageTitle } from './page-title';

const DIALOGS: Record<IslandAction, { verb: string; text: string }> = {
  suspend: {
    verb: 'Suspend',
    text: 'The coordinator drops this Island from open rounds and rejects its requests until you reinstate it.'
      + ' The site is told your reason, and its “fed join” exits.',
  },
  reinstate: {
    verb: 'Reinstate',
    text: 'This Island may take part in sessions again. If it has exited, it stays offline until the site starts it,'
      + ' for example with “fed join --resume”.',
  },
  remove: { verb: 'Remove', text: 'This Island’s tokens will be revoked, and its name can be reused.' },
};

export function IslandActions({ island: { host_id, state, removable } }: { island: IslandRow }) {
  const [asking, setAsking] = useState<IslandAction | null>(null);
  const actions: IslandAction[] = [state === 'suspended' ? 'reinstate' : 'suspend', ...(removable ? (['remove'] as const) : [])];
  const run = async (reason: string) => {
    await changeIsland(host_id, asking!, reason);
    if (asking === 'remove') lastRevoked.set({ hostId: host_id });
  };
  const close = () => {
    setAsking(null);
    setTimeout(() => document.activeElement === document.body && focusPageTitle());
  };
  return (
    <span class="row-actions">
      {actions.map((action) => (
        <button key={action} type="button" class="button small" onClick={() => setAsking(action)}>
          {DIALOGS[action].verb}
          <span class="visually-hidden"> {host_id}</span>
        </button>
      ))}
      {asking && (
        <ActionDialog
          title={`${DIALOGS[asking].verb} ${host_id}?`}
          confirm={DIALOGS[asking].verb}
          dismiss="Back"
          danger={asking !== 'reinstate'}
          asksReason={asking === 'suspend'}
          run={run}
          onClose={close}
        >
          {DIALOGS[asking].text}
        </ActionDialog>
      )}
    </span>
  );
}

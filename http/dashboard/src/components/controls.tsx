// Pause, resume and cancel of a session, each after a question.
import { useState } from 'preact/hooks';
import { steerSession, type Action } from '../calls';
import { isActive, type Session } from '../types';
import { ActionDialog } from './action-dialog';
import { focusPageTitle } from './page-title';

const DIALOGS: Record<Action, { title: string; text: string; confirm: string; dismiss: string }> = {
  pause: {
    title: 'Pause this session?',
    text: 'Training and deadlines stop until you resume it. Islands can still send updates for the open round.',
    confirm: 'Pause',
    dismiss: 'Keep it running',
  },
  resume: {
    title: 'Resume this session?',
    text: 'Training continues where it stopped, and the timeout of the open round restarts.',
    confirm: 'Resume',
    dismiss: 'Leave it paused',
  },
  cancel: {
    title: 'Cancel this session?',
    text: 'The session ends without a result. Its finished rounds are kept, and its page then shows how to go on.',
    confirm: 'Cancel the session',
    dismiss: 'Keep the session',
  },
};

interface Props {
  session: Session;
  mayResume: boolean;
  onChange: (session: Session) => void;
}

export function Controls({ session, mayResume, onChange }: Props) {
  const [asking, setAsking] = useState<Action | null>(null);
  const toggle: Action = session.status === 'paused' ? 'resume' : 'pause';
  const dialog = asking && DIALOGS[asking];

  const run = async (reason: string) => {
    onChange(await steerSession(session.id, asking!, reason));
  };
  // The button that opened the dialog has the focus again, or the heading if that is gone.
  const close = () => {
    setAsking(null);
    setTimeout(() => document.activeElement === document.body && focusPageTitle());
  };

  return (
    <>
      {isActive(session) && (
        <>
          {(toggle === 'pause' || mayResume) && (
            <button type="button" class="button" onClick={() => setAsking(toggle)}>
              {toggle === 'pause' ? 'Pause' : 'Resume'}
            </button>
          )}
          <button type="button" class="button danger-quiet" onClick={() => setAsking('cancel')}>
            Cancel
          </button>
        </>
      )}
      {asking && dialog && (
        <ActionDialog
          key={asking}
          title={dialog.title}
          confirm={dialog.confirm}
          dismiss={dialog.dismiss}
          danger={asking === 'cancel'}
          asksReason={asking !== 'resume'}
          run={run}
          onClose={close}
        >
          {dialog.text}
        </ActionDialog>
      )}
    </>
  );
}

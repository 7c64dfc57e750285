// Makes another version the current one, after saying which departed sites it contains.
import { useRef } from 'preact/hooks';
import { announce } from '../announce';
import { listDeparted, rollBack } from '../calls';
import { someNames } from '../format';
import { useOnce } from '../poll';
import type { Version } from '../types';
import { ActionDialog } from './action-dialog';
import { Alert } from './alert';
import { Notice } from './notice';

interface Props {
  version: Version;
  head: number | null; // the current version
}

export function RollbackButton({ version, head, onClick }: Props & { onClick: () => void }) {
  if (version.current || version.status !== 'ready' || version.published_at === null) return null;
  const number = version.version;
  const isLater = head !== null && number > head;
  return (
    <button type="button" class="button small" onClick={onClick}>
      {isLater ? 'Make current' : 'Roll back'}
      <span class="visually-hidden">{isLater ? ` (version ${number})` : ` to version ${number}`}</span>
    </button>
  );
}

// The dialog is separate from its button, which disappears if a request succeeds although its answer is lost.
export function RollbackDialog(props: Props & { workload: string; onClose: (isDone: boolean) => void }) {
  const { version, head, workload } = props;
  const isDone = useRef(false);
  const onClose = () => props.onClose(isDone.current);
  const { version_id: id, version: number } = version;
  const { data: departed = [], error } = useOnce(`departed ${id}`, (signal) => listDeparted(id, signal));
  const run = async () => {
    await rollBack(version.workload_id, number);
    isDone.current = true;
    announce([`Version ${number} is now the current version.`]);
  };
  const fields = (
    <>
      {departed.length > 0 && (
        <Notice>Version {number} contains updates from sites that no longer take part: {someNames(departed)}.</Notice>
      )}
      <Alert error={error} />
    </>
  );
  const hasOther = head !== null && head !== number;
  const [confirm, dismiss] = [`Make version ${number} current`, hasOther ? `Keep version ${head}` : 'Back'];
  return (
    <ActionDialog title={`${confirm}?`} {...{ confirm, dismiss, fields, run, onClose }}>
      The next session of {workload} will start from version {number}
      {hasOther && ` instead of version ${head}`}. Running sessions continue, but their results replace it only if they
      were set to always become current. You can undo this.
    </ActionDialog>
  );
}

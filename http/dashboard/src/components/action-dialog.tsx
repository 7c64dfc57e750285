// Asks before something is done, does it, and shows what the server says to it.
import type { ComponentChildren } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { mayHaveActed } from '../api';
import { reloadAll } from '../connection';
import { Alert } from './alert';

interface Props {
  title: string;
  children: ComponentChildren; // what will happen
  confirm: string;
  dismiss: string;
  danger?: boolean;
  asksReason?: boolean;
  isLoading?: boolean; // the fields are not complete yet
  fields?: ComponentChildren;
  run: (reason: string) => Promise<void>;
  onClose: () => void;
}

export function ActionDialog({ title, children, confirm, dismiss, danger, asksReason, isLoading, fields, run, onClose }: Props) {
  const dialog = useRef<HTMLDialogElement>(null);
  const [reason, setReason] = useState('');
  const [busy, setBusy] = useState(false);
  const [error, setError] = useState<unknown>();

  useEffect(() => dialog.current?.showModal(), []);

  const submit = async (event: Event) => {
    event.preventDefault();
    if (busy || isLoading) return;
    setBusy(true);
    setError(undefined);
    try {
      await run(reason.trim());
      dialog.current?.close();
    } catch (problem) {
      setError(problem);
      setBusy(false);
    }
  };

  // The coordinator may have finished the request only after the page's first reload.
  const isUncertain = mayHaveActed(error);
  const close = () => {
    if (isUncertain) reloadAll();
    onClose();
  };

  return (
    <dialog ref={dialog} class="dialog" aria-labelledby="dialog-title" onClose={close}>
      <form onSubmit={submit}>
        <h2 id="dialog-title">{title}</h2>
        <p>{children}</p>
        {fields}
        {asksReason && (
          <label class="field">
            <span class="label">Reason (optional)</span>
            <input type="text" value={reason} maxLength={500} autocomplete="off" onInput={(e) => setReason(e.currentTarget.value)} />
          </label>
        )}
        <Alert error={error} />
        <div class="buttons">
          <button type="button" class="button" onClick={() => dialog.current?.close()}>
            {isUncertain ? 'Close' : dismiss}
          </button>
          <button type="submit" class={`button ${danger ? 'danger' : 'primary'}`} aria-disabled={busy || Boolean(isLoading)}>
            {busy ? 'Please wait …' : confirm}
          </button>
        </div>
      </form>
    </dialog>
  );
}

// A button that fetches a version with the token and hands it to the browser as a file.
import { useState } from 'preact/hooks';
import { announce } from '../announce';
import { exportModel } from '../calls';
import { fileName, save } from '../save';
import { Alert } from './alert';
import { Icon } from './icon';

interface Props {
  workloadId: number;
  workload: string;
  version: number;
  isPrimary?: boolean;
}

export function Download({ workloadId, workload, version, isPrimary }: Props) {
  const [busy, setBusy] = useState(false);
  const [error, setError] = useState<unknown>();
  const run = async () => {
    if (busy) return;
    setBusy(true);
    setError(undefined);
    try {
      save(await exportModel(workloadId, version), `${fileName(workload)}-${version}.safetensors`);
      announce([`Version ${version} downloaded.`]);
    } catch (problem) {
      setError(problem);
    }
    setBusy(false);
  };
  return (
    <>
      <button type="button" class={`button ${isPrimary ? 'primary' : 'small'}`} aria-disabled={busy} onClick={run}>
        <Icon name="download" />
        {busy ? 'Downloading …' : 'Download'}
        <span class="visually-hidden"> version {version}</span>
      </button>
      <Alert error={error} />
    </>
  );
}

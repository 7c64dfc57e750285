// A workload's base model: whether the coordinator has it, and where it came from.
import { useState } from 'preact/hooks';
import { maySteer, type Account } from '../account';
import { cancelUpload, getBaseFiles } from '../calls';
import { uploadBaseCommand } from '../commands';
import { formatBytes } from '../format';
import { SELDOM, usePoll } from '../poll';
import { useServerUrl } from '../server-url';
import type { BaseFiles, BaseOrigin, Workload } from '../types';
import { ActionDialog } from './action-dialog';
import { Alert } from './alert';
import { Command } from './command';
import { Fact } from './fact';
import { FedSetup } from './fed-setup';
import { focusPageTitle } from './page-title';
import { Panel } from './panel';

const STATUS: Record<BaseFiles['status'], string> = {
  stored: 'Yes',
  uploading: 'Upload not complete',
  absent: 'No',
  none: 'No, the workload records no files',
};

export function BaseOriginNote({ origin }: { origin: BaseOrigin | undefined }) {
  if (!origin) return null;
  return (
    <p class="muted">
      The base model is the merged export of version {origin.version} of {origin.workload}, whose digest begins
      with <code>{origin.digest.slice(0, 12)}</code>.
    </p>
  );
}

function Upload({ workload, who, isBegun }: { workload: Workload; who: Account; isBegun: boolean }) {
  const url = useServerUrl();
  const source = workload.training?.base?.revision ? 'downloads it from the Hugging Face Hub' : 'needs its own copy';
  if (!maySteer(who, workload)) return <p class="note">Until {workload.owner} uploads it, each site {source}.</p>;
  return (
    <div class="prose">
      <p>
        Until you upload it, each site {source}. To {isBegun ? 'resume' : 'start'} the upload, run this command on the
        machine that created the workload. The database and its backups grow by the size of the model.
      </p>
      <FedSetup who={who} />
      {url && <Command label="Upload the base model">{uploadBaseCommand(workload.name, url)}</Command>}
    </div>
  );
}

function CancelUpload({ workload }: { workload: Workload }) {
  const [isAsking, setAsking] = useState(false);
  const run = async () => {
    await cancelUpload(workload.id);
    // The button, to which the closing dialog returns the focus, is about to disappear.
    setTimeout(() => focusPageTitle());
  };
  return (
    <div class="prose">
      <button type="button" class="button" onClick={() => setAsking(true)}>
        Cancel upload
      </button>
      {isAsking && (
        <ActionDialog
          title="Cancel the upload?"
          confirm="Cancel upload"
          dismiss="Back"
          danger
          run={run}
          onClose={() => setAsking(false)}
        >
          The coordinator deletes the unfinished upload, and any unfinished import into this workload. Complete bases
          and model versions are kept.
        </ActionDialog>
      )}
    </div>
  );
}

export function BaseModel({ workload, who }: { workload: Workload; who: Account }) {
  const load = (signal: AbortSignal) => getBaseFiles(workload.id, signal);
  const { data: files, error } = usePoll(`base ${workload.id}`, load, () => SELDOM);
  const examples = workload.training?.public_examples;
  if (!files && !error) return null;
  return (
    <Panel id="base" title="Base model">
      <Alert error={error} />
      {files && (
        <dl class="facts first">
          <Fact name="Name" value={workload.training?.base?.name} />
          <Fact name="On the coordinator" value={STATUS[files.status]} />
          {files.bytes !== null && <Fact name="Size" value={formatBytes(files.bytes)} />}
          <Fact name="License" value={files.license ?? 'not stated'} />
          {examples && <Fact name="Public examples" value={`${examples.examples} from ${examples.file}`} />}
        </dl>
      )}
      {(files?.status === 'absent' || files?.status === 'uploading') && (
        <Upload workload={workload} who={who} isBegun={files.status === 'uploading'} />
      )}
      {files?.status === 'uploading' && maySteer(who, workload) && <CancelUpload workload={workload} />}
    </Panel>
  );
}

// One workload: its Islands, its versions, who may use them, and how to export one.
import { useState } from 'preact/hooks';
import { mayCreate, mayDownload, type Account } from '../account';
import { getCard, getWorkload, listCurrent } from '../calls';
import { exportCommand, EXPORT_FORMATS } from '../commands';
import { Alert } from '../components/alert';
import { Command } from '../components/command';
import { MetricWords } from '../components/metric-words';
import { PageTitle } from '../components/page-title';
import { Panel } from '../components/panel';
import { Time } from '../components/time';
import { VersionTree } from '../components/version-tree';
import { WorkloadIslands } from '../components/workload-islands';
import { beginWith } from '../draft';
import { formatCount } from '../format';
import { SELDOM, usePoll } from '../poll';
import { termsWords } from '../record-privacy';
import { Link, navigate, sessionsPath, startPath, workloadsPath } from '../route';
import type { Version, Workload } from '../types';

interface Model {
  workload: Workload;
  version: Version | undefined; // the current one
}

async function loadModel(id: number, signal: AbortSignal): Promise<Model | null> {
  const [workload, current] = await Promise.all([getWorkload(id, signal), listCurrent(signal)]);
  return workload ? { workload, version: current.find((version) => version.workload_id === id) } : null;
}

function Card({ version }: { version: Version }) {
  const [isOpen, setOpen] = useState(false);
  const { data, error } = usePoll(`card ${isOpen && version.version_id}`, async (signal) => (isOpen ? getCard(version.version_id, signal) : null), () => SELDOM);
  return (
    <details onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>Model card of version {version.version}</summary>
      <Alert error={error} />
      {data && <Command label="Model card">{data}</Command>}
    </details>
  );
}

function Facts({ model: { workload, version } }: { model: Model }) {
  return (
    <section class="panel" aria-label="Overview">
      <dl class="facts first">
        <div>
          <dt>Current version</dt>
          <dd>{version ? version.version : 'none'}</dd>
        </div>
        <div>
          <dt>Evaluation</dt>
          <dd>{version && Object.keys(version.metrics).length > 0 ? <MetricWords metrics={version.metrics} most={3} /> : '–'}</dd>
        </div>
        <div>
          <dt>Trained parameters</dt>
          <dd>{version ? formatCount(version.parameters) : '–'}</dd>
        </div>
        <div>
          <dt>Owner</dt>
          <dd>{workload.owner}</dd>
        </div>
        <div>
          <dt>Created</dt>
          <dd>
            <Time at={workload.created_at} />
          </dd>
        </div>
        {workload.training && (
          <div>
            <dt>Recipe</dt>
            <dd>
              {workload.training.recipe}
              {workload.training.base?.name && `, with base model ${workload.training.base.name}`}
            </dd>
          </div>
        )}
        {workload.training?.privacy && (
          <div>
            <dt>Record-level differential privacy</dt>
            <dd>{termsWords(workload.training.privacy)}</dd>
          </div>
        )}
        {workload.trainable !== null && (
          <div>
            <dt>Trained tensors</dt>
            <dd>
              <code>{workload.trainable}</code>
            </dd>
          </div>
        )}
      </dl>
      {version && (
        <div class="prose">
          <Card version={version} />
        </div>
      )}
    </section>
  );
}

function Export({ workload, version }: { workload: Workload; version: Version }) {
  const [format, setFormat] = useState('');
  return (
    <Panel id="export" title="Export" note="To save a safetensors file from the browser instead, click “Download” next to a version">
      <div class="prose">
        <label class="inline-field">
          <span class="label">Export format</span>
          <select value={format} onChange={(event) => setFormat(event.currentTarget.value)}>
            {Object.entries(EXPORT_FORMATS).map(([name, purpose]) => (
              <option key={name} value={name}>
                {purpose}
              </option>
            ))}
          </select>
        </label>
        <Command label="Export a version">{exportCommand(workload.name, version.version, format)}</Command>
        <p>
          {format === ''
            ? 'The command resumes interrupted downloads, which helps with large models.'
            : 'This format is available for transformers and PEFT models. It requires the federated Python package.'}
        </p>
      </div>
    </Panel>
  );
}

function Access({ workload }: { workload: Workload }) {
  return (
    <Panel id="users" title="Access">
      <dl class="meaning">
        <div>
          <dt>Download and roll back</dt>
          <dd>{workload.owner} and administrators. Other creators can download the versions that their own sessions produced.</dd>
        </div>
        <div>
          <dt>Start sessions</dt>
          <dd>Anyone with the creator role. The result becomes a new model version of this workload.</dd>
        </div>
        <div>
          <dt>Take part in training</dt>
          <dd>Islands that have accepted this workload. They receive the model versions of the sessions that they take part in.</dd>
        </div>
      </dl>
    </Panel>
  );
}

export function WorkloadPage({ id, who }: { id: number; who: Account }) {
  const { data: model, error } = usePoll(`model ${id}`, (signal) => loadModel(id, signal), () => SELDOM);
  const start = () => {
    beginWith({ base_workload_id: id, config: {} });
    navigate(startPath);
  };
  return (
    <>
      <p class="crumb">
        <Link to={workloadsPath}>Workloads</Link>
      </p>
      <div class="page-head">
        <PageTitle>{model ? model.workload.name : model === null ? 'Workload not found' : 'Workload'}</PageTitle>
        <div class="buttons">
          {model && (
            <Link to={sessionsPath({ workload: model.workload.name })} class="button">
              View sessions
            </Link>
          )}
          {model?.version && mayCreate(who) && (
            <button type="button" class="button primary" onClick={start}>
              Start a session
            </button>
          )}
        </div>
      </div>
      <Alert error={error} />
      {model === undefined && !error && <p class="loading">Loading …</p>}
      {model && (
        <div class="main-column">
          <Facts model={model} />
          <WorkloadIslands workload={model.workload} who={who} />
          <VersionTree title="Model versions" workload={model.workload} mark={String(model.version?.version)} />
          {model.version && mayDownload(who, model.version, model.workload) && <Export workload={model.workload} version={model.version} />}
          <Access workload={model.workload} />
        </div>
      )}
    </>
  );
}

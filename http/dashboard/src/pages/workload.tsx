// One workload: its Islands, its versions, and who may use them.
import { mayCreate, mayDownload, type Account } from '../account';
import { getCurrent, getWorkload } from '../calls';
import { Alert } from '../components/alert';
import { BaseModel } from '../components/base-model';
import { DepartedSites } from '../components/departed-sites';
import { PageTitle } from '../components/page-title';
import { Panel } from '../components/panel';
import { StartButton } from '../components/start-button';
import { Task } from '../components/task';
import { Time } from '../components/time';
import { ValidateButton } from '../components/validate-button';
import { Validations } from '../components/validations';
import { Verdict, VersionResult } from '../components/verdict';
import { VersionTree } from '../components/version-tree';
import { WorkloadIslands } from '../components/workload-islands';
import { SELDOM, usePoll } from '../poll';
import { termsWords } from '../record-privacy';
import { sizeWords } from '../regression';
import { Link, sessionsPath, versionPath, workloadsPath } from '../route';
import type { Version, Workload } from '../types';
import { isUntrained } from '../version-marks';

interface Model {
  workload: Workload;
  version: Version | undefined; // the current one
}

async function loadModel(id: number, signal: AbortSignal): Promise<Model | null> {
  const [workload, version] = await Promise.all([getWorkload(id, signal), getCurrent(id, signal)]);
  return workload ? { workload, version } : null;
}

function Facts({ model: { workload, version } }: { model: Model }) {
  return (
    <section class="panel" aria-label="Overview">
      {version?.judgement && <Verdict judgement={version.judgement} />}
      <dl class="facts first">
        <div>
          <dt>Current version</dt>
          <dd>{version ? version.version : 'none'}</dd>
        </div>
        {version && !version.judgement && (
          <div>
            <dt>Evaluation</dt>
            <dd><VersionResult version={version} /></dd>
          </div>
        )}
        <div>
          <dt>Trained parameters</dt>
          <dd>{version ? sizeWords(workload, version) : '–'}</dd>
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
        {workload.dp_mode === 'record' && !workload.training?.privacy && (
          <div>
            <dt>Differential privacy</dt>
            <dd>protects each row, if a session turns it on</dd>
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
    </section>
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
        {workload.training?.base && (
          <div>
            <dt>Download the base model</dt>
            <dd>Once it is uploaded: anyone who can download or receive a model version, and invited sites.</dd>
          </div>
        )}
      </dl>
    </Panel>
  );
}

export function WorkloadPage({ id, who }: { id: number; who: Account }) {
  const { data: model, error } = usePoll(`model ${id}`, (signal) => loadModel(id, signal), () => SELDOM);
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
          {model?.version && (
            <Link to={versionPath(id, model.version.version)} class="button">
              {mayDownload(who, model.version, model.workload) && !isUntrained(model.version, model.workload) ? 'Use this model' : 'Model card'}
            </Link>
          )}
          {model?.version && <ValidateButton workload={model.workload} version={model.version} who={who} />}
          {model?.version && mayCreate(who) && <StartButton workloadId={id} isPrimary />}
        </div>
      </div>
      <Alert error={error} />
      {model === undefined && !error && <p class="loading">Loading …</p>}
      {model && (
        <div class="main-column">
          <Facts model={model} />
          {model.workload.training && <Task training={model.workload.training} />}
          {model.workload.training?.base && <BaseModel workload={model.workload} who={who} />}
          {who.role !== 'island' && <DepartedSites workloadId={id} current={model.version?.version} />}
          <Validations workloadId={id} />
          <WorkloadIslands workload={model.workload} who={who} />
          <VersionTree title="Model versions" workload={model.workload} mark={String(model.version?.version)} />
          <Access workload={model.workload} />
        </div>
      )}
    </>
  );
}

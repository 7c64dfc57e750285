// One workload: its Islands, its versions, and who may use them.
import { isIsland, mayDownload, maySteer, mayTrain, type Account } from '../account';
import { getCurrent, getWorkload } from '../calls';
import { Alert } from '../components/alert';
import { BaseModel } from '../components/base-model';
import { DepartedSites } from '../components/departed-sites';
import { NotFound } from '../components/not-found';
import { PageTitle } from '../components/page-title';
import { StartButton } from '../components/start-button';
import { Task } from '../components/task';
import { Time } from '../components/time';
import { ValidateButton } from '../components/validate-button';
import { Validations } from '../components/validations';
import { Verdict, VersionResult } from '../components/verdict';
import { VersionTree } from '../components/version-tree';
import { WorkloadAccess } from '../components/workload-access';
import { WorkloadIslands } from '../components/workload-islands';
import { SELDOM, usePoll } from '../poll';
import { termsWords } from '../record-privacy';
import { sizeWords } from '../regression';
import { Link, sessionsPath, versionPath, workloadsPath } from '../route';
import type { Version, Workload } from '../types';
import { isUntrained, withoutVersion } from '../version-marks';

interface Model {
  workload: Workload;
  version: Version | undefined; // the current one
}

async function loadModel(id: number, signal: AbortSignal): Promise<Model | null> {
  const [workload, version] = await Promise.all([getWorkload(id, signal), getCurrent(id, signal)]);
  return workload ? { workload, version } : null;
}

function Facts({ model: { workload, version }, who }: { model: Model; who: Account }) {
  return (
    <section class="panel" aria-label="Overview">
      {version?.judgement && <Verdict judgement={version.judgement} />}
      <dl class="facts first">
        <div>
          <dt>Current version</dt>
          <dd>{version ? version.version : withoutVersion(who)}</dd>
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
          {model?.version && mayTrain(who, model.workload) && <StartButton workloadId={id} isPrimary />}
        </div>
      </div>
      <Alert error={error} />
      {model === undefined && !error && <p class="loading">Loading …</p>}
      {model === null && <NotFound noun="workload" />}
      {model && (
        <div class="main-column">
          <Facts model={model} who={who} />
          {model.workload.training && <Task training={model.workload.training} />}
          {model.workload.training?.base && <BaseModel workload={model.workload} who={who} />}
          {!isIsland(who) && (
            <DepartedSites workloadId={id} current={model.version?.version} isOwner={maySteer(who, model.workload)} />
          )}
          <Validations workloadId={id} />
          <WorkloadIslands workload={model.workload} who={who} />
          <VersionTree title="Model versions" workload={model.workload} mark={String(model.version?.version)} />
          <WorkloadAccess workload={model.workload} who={who} />
        </div>
      )}
    </>
  );
}

// One model version: how to use it, and its model card.
import { useState } from 'preact/hooks';
import { mayDownload, maySteer, type Account } from '../account';
import { getProvenance, getVersion, getWorkload, sessionNames } from '../calls';
import { usesOf } from '../commands';
import { useServerUrl } from '../server-url';
import { Alert } from '../components/alert';
import { Command } from '../components/command';
import { Download } from '../components/download';
import { FedSetup } from '../components/fed-setup';
import { Marks } from '../components/marks';
import { ModelCard } from '../components/model-card';
import { NotFound } from '../components/not-found';
import { focusPageTitle, PageTitle } from '../components/page-title';
import { Panel } from '../components/panel';
import { Coefficients, Performance } from '../components/performance';
import { RollbackButton, RollbackDialog } from '../components/rollback';
import { ValidateButton } from '../components/validate-button';
import { Validations } from '../components/validations';
import { predictionWords } from '../invitation';
import { SELDOM, usePoll } from '../poll';
import { hasFailedTest, isDiscouraged } from '../result';
import { Link, workloadPath, workloadsPath } from '../route';
import { isPart, type Provenance, type Version, type Workload } from '../types';
import { isUntrained } from '../version-marks';

async function load(workloadId: number, number: number, signal: AbortSignal) {
  const [workload, version] = await Promise.all([getWorkload(workloadId, signal), getVersion(workloadId, number, signal)]);
  if (!workload || !version) return null;
  const facts = await getProvenance(version.version_id, signal);
  return { workload, version, facts, names: await sessionNames(facts.lineage.map(({ session_id }) => session_id), signal) };
}

function Uses({ workload, version, recipe, who }: { workload: Workload; version: Version; recipe: string | null; who: Account }) {
  const url = useServerUrl();
  if (isPart(version) && !version.current) return <p class="empty">Use the version that was validated instead.</p>;
  if (version.status !== 'ready') return <p class="empty">The weights of this version are not available.</p>;
  if (!mayDownload(who, version, workload)) return <p class="empty">Only {workload.owner}, administrators and the creator who trained this version can download it.</p>;
  // An earlier version may have been trained with other columns.
  const prediction = version.current && workload.training && predictionWords(workload.training);
  const examples = workload.training?.public_examples;
  const mayBeCorrected = !!examples?.tokens && version.version !== examples.version;
  // A regression has neither coefficients nor predictions before its first fit.
  const usableAs = recipe === 'regression' && isUntrained(version, workload) ? null : recipe;
  return (
    <div class="uses">
      {prediction && <p>{prediction}</p>}
      <div class="buttons centred">
        <Download workloadId={workload.id} workload={workload.name} version={version.version} isPrimary />
        <span class="muted">The weights, as a safetensors file</span>
      </div>
      <FedSetup who={who} />
      {url && usesOf(workload.name, usableAs, version.version, url, mayBeCorrected).map(({ title, command }) => (
        <div key={title}>
          <h3>{title}</h3>
          <Command label={title}>{command}</Command>
        </div>
      ))}
      {recipe && version.current && !isUntrained(version, workload) && (
        <p class="note">
          The sites that trained it receive it automatically. There, “fed status” shows whether joining paid, and the
          model tuned for that site.
        </p>
      )}
    </div>
  );
}

function titleOf(version: Version, workload: Workload): string {
  if (isPart(version)) return 'One part of a cross-validation';
  return isUntrained(version, workload) ? 'Initial weights, before any training' : 'Use this model';
}

function UsePanel(props: { workload: Workload; version: Version; facts: Provenance; who: Account }) {
  const { workload, version, facts: { recipe, judgement }, who } = props;
  const uses = <Uses workload={workload} version={version} recipe={recipe} who={who} />;
  if (!isDiscouraged(judgement, version)) return <Panel id="use" title={titleOf(version, workload)}>{uses}</Panel>;
  return (
    <Panel id="use" title={`This version ${hasFailedTest(judgement) ? 'failed its test' : 'is not recommended'}`}>
      <details>
        <summary>Use it anyway</summary>
        {uses}
      </details>
    </Panel>
  );
}

function Actions({ workload, version, who }: { workload: Workload; version: Version; who: Account }) {
  const [isAsking, setAsking] = useState(false);
  const head = workload.current_version;
  const close = (isDone: boolean) => {
    setAsking(false);
    if (isDone) setTimeout(focusPageTitle);
  };
  return (
    <div class="buttons">
      {maySteer(who, workload) && <RollbackButton version={version} head={head} onClick={() => setAsking(true)} />}
      {isAsking && <RollbackDialog version={version} head={head} workload={workload.name} onClose={close} />}
      <ValidateButton workload={workload} version={version} who={who} />
    </div>
  );
}

export function VersionPage({ workloadId, number, who }: { workloadId: number; number: number; who: Account }) {
  const { data: model, error } = usePoll(`version ${workloadId} ${number}`, (signal) => load(workloadId, number, signal), () => SELDOM);
  return (
    <>
      <p class="crumb">
        <Link to={workloadsPath}>Workloads</Link>
        {model && <Link to={workloadPath(workloadId)}>{model.workload.name}</Link>}
      </p>
      <div class="page-head">
        <div class="title-line">
          <PageTitle>{model ? `${model.workload.name}, version ${number}` : model === null ? 'Model version not found' : 'Model version'}</PageTitle>
          {model && <Marks version={model.version} />}
        </div>
        {model && <Actions workload={model.workload} version={model.version} who={who} />}
      </div>
      <Alert error={error} />
      {model === undefined && !error && <p class="loading">Loading …</p>}
      {model === null && <NotFound noun="model version" />}
      {model?.facts.recipe === 'regression' && (
        <Coefficients workloadId={workloadId} workload={model.workload.name} number={number} />
      )}
      {model && (
        <div class="columns halves">
          <UsePanel {...model} who={who} />
          <ModelCard {...model} />
        </div>
      )}
      {model && <Validations workloadId={workloadId} version={number} />}
      {model && <Performance workloadId={workloadId} workload={model.workload.name} number={number} />}
    </>
  );
}

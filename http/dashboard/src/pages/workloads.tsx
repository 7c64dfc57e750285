// What can be trained here, each with the version that sessions start from.
import { mayCreate, type Account } from '../account';
import { listCurrent, listWorkloads } from '../calls';
import { Alert } from '../components/alert';
import { CreateWorkload } from '../components/create-workload';
import { PageTitle } from '../components/page-title';
import { Time } from '../components/time';
import { VersionResult } from '../components/verdict';
import { OFTEN, usePoll } from '../poll';
import { sizeWords } from '../regression';
import { Link, workloadPath } from '../route';
import type { Version, Workload } from '../types';
import { withoutVersion } from '../version-marks';

interface Model {
  workload: Workload;
  version: Version | undefined;
}

async function loadModels(signal: AbortSignal): Promise<Model[]> {
  const [workloads, current] = await Promise.all([listWorkloads(signal), listCurrent(signal)]);
  const versions = new Map(current.map((version) => [version.workload_id, version]));
  return workloads.map((workload) => ({ workload, version: versions.get(workload.id) }));
}

function Row({ model: { workload, version }, who }: { model: Model; who: Account }) {
  return (
    <tr>
      <th scope="row">
        <Link to={workloadPath(workload.id)}>{workload.name}</Link>
        <span class="muted">{workload.owner}</span>
      </th>
      <td>{version ? `Version ${version.version}` : withoutVersion(who)}</td>
      <td class="cell-metrics">
        {version ? <VersionResult version={version} /> : '–'}
      </td>
      <td class="optional">{version ? sizeWords(workload, version) : '–'}</td>
      <td class="cell-time optional">
        <Time at={version?.published_at ?? workload.created_at} />
      </td>
    </tr>
  );
}

function Table({ models, who }: { models: Model[]; who: Account }) {
  return (
    <table class="list boxed workloads">
      <caption class="visually-hidden">Workloads by name</caption>
      <thead>
        <tr>
          <th scope="col">Workload</th>
          <th scope="col">Current version</th>
          <th scope="col">Result</th>
          <th scope="col" class="optional">
            Trained parameters
          </th>
          <th scope="col" class="optional">
            Updated
          </th>
        </tr>
      </thead>
      <tbody>
        {models.map((model) => (
          <Row key={model.workload.id} model={model} who={who} />
        ))}
      </tbody>
    </table>
  );
}

export function Workloads({ who }: { who: Account }) {
  const { data: models, error } = usePoll('models', loadModels, () => 3 * OFTEN);
  return (
    <>
      <div class="page-head">
        <PageTitle>Workloads</PageTitle>
      </div>
      <Alert error={error} />
      {!models && !error && <p class="loading">Loading …</p>}
      {models && models.length > 0 && <Table models={models} who={who} />}
      {models?.length === 0 && <p class="empty">There are no workloads yet.</p>}
      {models && mayCreate(who) && (
        <details class="panel invite below" open={models.length === 0}>
          <summary>Create a workload</summary>
          <CreateWorkload who={who} />
        </details>
      )}
    </>
  );
}

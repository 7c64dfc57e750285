// Start a session.
import { mayCreate, type Account } from '../account';
import { listAlgorithms, listConfigKeys, listPrices, listStages, listWorkloads } from '../calls';
import { Alert } from '../components/alert';
import { PageTitle } from '../components/page-title';
import { StartForm } from '../components/start-form';
import { useOnce } from '../poll';
import { Link, workloadsPath } from '../route';
import type { Schema } from '../start-config';

async function loadSchema(): Promise<Schema> {
  const [all, rules, algorithms, stages, prices] = await Promise.all([listWorkloads(), listConfigKeys(), listAlgorithms(), listStages(), listPrices()]);
  const workloads = all.filter((workload) => workload.current_version !== null);
  return { workloads, rules, algorithms, stages, prices };
}

function Form() {
  const { data: schema, error } = useOnce('schema', loadSchema);
  return (
    <>
      <Alert error={error} />
      {!schema && !error && <p class="loading">Loading …</p>}
      {schema && schema.workloads.length === 0 && (
        <div class="panel empty">
          <p>There is no workload to train yet. The <Link to={workloadsPath}>Workloads</Link> page shows how to create one.</p>
        </div>
      )}
      {schema && schema.workloads.length > 0 && <StartForm schema={schema} />}
    </>
  );
}

export function Start({ who }: { who: Account }) {
  return (
    <>
      <div class="page-head">
        <PageTitle>Start a session</PageTitle>
      </div>
      {mayCreate(who) ? (
        <Form />
      ) : (
        <div class="panel empty">
          <p>Your role is {who.role}. To start a session, sign in with a creator token.</p>
        </div>
      )}
    </>
  );
}

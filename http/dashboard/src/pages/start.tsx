// Start a session.
import { mayCreate, mayTrain, type Account } from '../account';
import { listAlgorithms, listConfigKeys, listPrices, listStages, listWorkloads } from '../calls';
import { Alert } from '../components/alert';
import { PageTitle } from '../components/page-title';
import { StartForm } from '../components/start-form';
import { useOnce } from '../poll';
import { Link, workloadsPath } from '../route';
import type { Schema } from '../start-config';

async function loadSchema(who: Account): Promise<Schema> {
  const [all, rules, algorithms, stages, prices] = await Promise.all([listWorkloads(), listConfigKeys(), listAlgorithms(), listStages(), listPrices()]);
  const workloads = all.filter((workload) => workload.current_version !== null && mayTrain(who, workload));
  return { workloads, rules, algorithms, stages, prices };
}

function Form({ who }: { who: Account }) {
  const { data: schema, error } = useOnce('schema', () => loadSchema(who));
  return (
    <>
      <Alert error={error} />
      {!schema && !error && <p class="loading">Loading …</p>}
      {schema && schema.workloads.length === 0 && (
        <div class="panel empty">
          <p>
            There is no workload that you may train. Create one on the <Link to={workloadsPath}>Workloads</Link> page,
            or ask the owner of one to let you start sessions.
          </p>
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
        <Form who={who} />
      ) : (
        <div class="panel empty">
          <p>Your role is {who.role}. To start a session, sign in with a creator token.</p>
        </div>
      )}
    </>
  );
}

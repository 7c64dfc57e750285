// The cross-validations of a workload or of one version, with one row for each.
import { listValidations } from '../calls';
import { reloadAll } from '../connection';
import { plural } from '../format';
import { OFTEN, SELDOM, usePoll, useRefreshed } from '../poll';
import { Link, sessionPath, versionPath } from '../route';
import type { ValidationRun } from '../types';
import { runStatus, runTitle } from '../validation-runs';
import { Panel } from './panel';
import { Status } from './status';
import { Time } from './time';

export function RunParts({ run }: { run: ValidationRun }) {
  const done = run.status === 'completed' ? run.parts : run.parts_done;
  return (
    <details>
      <summary>{done} of {plural(run.parts, 'part')}</summary>
      <ul>
        {run.sessions.map(({ id, name, status, whole }) => (
          <li key={id}>
            <Link to={sessionPath(id)}>{name}</Link>: {status === 'completed' && !whole ? 'incomplete' : status}
          </li>
        ))}
      </ul>
    </details>
  );
}

function Row({ workloadId, run }: { workloadId: number; run: ValidationRun }) {
  return (
    <tr>
      <th scope="row">
        <Link to={versionPath(workloadId, run.version)}>{runTitle(run)}</Link>
        {run.departed && <p class="note">Without the sites that have left: {run.departed}</p>}
        {run.status === 'incomplete' && <p class="note">Validate again to resume it. Finished parts are kept.</p>}
      </th>
      <td><Status status={runStatus(run)} /></td>
      <td><RunParts run={run} /></td>
      <td class="cell-time optional"><Time at={run.created_at} /></td>
    </tr>
  );
}

export function Validations({ workloadId, version }: { workloadId: number; version?: number }) {
  const { data = [] } = usePoll(
    `validations ${workloadId}`,
    (signal) => listValidations(workloadId, signal),
    (all) => (all.some(({ status }) => status === 'running') ? OFTEN : SELDOM),
  );
  const runs = data.filter((run) => version === undefined || run.version === version);
  // The rest of the page shows the new estimate.
  useRefreshed(String(runs.some(({ status }) => status === 'running')), reloadAll);
  if (runs.length === 0) return null;
  return (
    <Panel id="validations" title="Validations" note="To stop one, cancel its running part">
      <table class="list runs">
        <thead>
          <tr>
            <th scope="col">Validation</th>
            <th scope="col">Status</th>
            <th scope="col">Progress</th>
            <th scope="col" class="optional">Started</th>
          </tr>
        </thead>
        <tbody>{runs.map((run) => <Row key={run.run} workloadId={workloadId} run={run} />)}</tbody>
      </table>
    </Panel>
  );
}

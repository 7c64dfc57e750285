// Some sessions laid over each other: their curves, and what differs in their configs.
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { ApiError } from '../api';
import { getSession } from '../calls';
import { Alert } from '../components/alert';
import { Chart } from '../components/chart';
import { MetricWords } from '../components/metric-words';
import { PageTitle } from '../components/page-title';
import { Panel } from '../components/panel';
import { Status } from '../components/status';
import { differences } from '../config-differences';
import { showValue } from '../config-form';
import { labelOf } from '../config-labels';
import { formatCount, formatDuration, plural } from '../format';
import { comparedCurves, metricNames } from '../metrics';
import { roundsDone, versionsText } from '../phase';
import { OFTEN, SELDOM, usePoll } from '../poll';
import { Link, sessionPath, sessionsPath, workloadPath } from '../route';
import { isActive, type Session } from '../types';

// One that was deleted meanwhile is left out.
async function load(ids: string[], signal: AbortSignal): Promise<Session[]> {
  const found = await Promise.all(
    ids.map((id) =>
      getSession(id, signal).catch((error) => {
        if (error instanceof ApiError && error.status === 404) return null;
        throw error;
      }),
    ),
  );
  return found.filter((session) => session !== null);
}

const trainingTime = ({ started_at: began, finished_at: ended }: Session): string =>
  began === null ? '–' : formatDuration(((ended === null ? Date.now() : Date.parse(ended)) - Date.parse(began)) / 1000);

const FACTS: [name: string, fact: (session: Session) => ComponentChildren][] = [
  ['Workload', ({ workload_id, workload }) => <Link to={workloadPath(workload_id)}>{workload}</Link>],
  ['Versions', versionsText],
  ['Status', ({ status }) => <Status status={status} />],
  ['Rounds', (session) => `${formatCount(roundsDone(session))} of ${formatCount(session.total_rounds)}`],
  ['Training time', trainingTime],
  ['Last evaluation', ({ rounds }) => <MetricWords metrics={rounds.findLast((round) => Object.keys(round.evaluation).length > 0)?.evaluation} most={4} />],
];

function Differences({ sessions }: { sessions: Session[] }) {
  const [isAll, setAll] = useState(false);
  const found = differences(sessions);
  const given = found.filter(({ isGiven }) => isGiven);
  return (
    <Panel id="differences" title="Differences">
      <div class="scrolls" tabIndex={0} role="region" aria-label="Differences as a table">
        <table class="list">
          <thead>
            <tr>
              <th scope="col">Setting</th>
              {sessions.map((session) => (
                <th key={session.id} scope="col">
                  <Link to={sessionPath(session.id)}>{session.name}</Link>
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {FACTS.map(([name, fact]) => (
              <tr key={name}>
                <th scope="row">{name}</th>
                {sessions.map((session) => (
                  <td key={session.id}>{fact(session)}</td>
                ))}
              </tr>
            ))}
            {(isAll ? found : given).map(({ key, values }) => (
              <tr key={key}>
                <th scope="row">
                  {labelOf(key)} <code>{key}</code>
                </th>
                {values.map((value, place) => (
                  <td key={sessions[place]!.id}>{value === undefined ? '–' : showValue(value)}</td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      {found.length > given.length && (
        <label class="turn below">
          <input type="checkbox" checked={isAll} onChange={() => setAll(!isAll)} />
          Also show {plural(found.length - given.length, 'default')} that differ{found.length - given.length === 1 && 's'}
        </label>
      )}
    </Panel>
  );
}

export function Compare({ ids }: { ids: string[] }) {
  const { data: sessions, error } = usePoll(
    `compare ${ids.join()}`,
    (signal) => load(ids, signal),
    (found) => (found.some(isActive) ? 2 * OFTEN : SELDOM),
  );
  const names = metricNames(sessions?.flatMap((session) => session.rounds) ?? []);
  return (
    <>
      <p class="crumb">
        <Link to={sessionsPath()}>Sessions</Link>
      </p>
      <div class="page-head">
        <PageTitle>Compare sessions</PageTitle>
      </div>
      <Alert error={error} />
      {!sessions && !error && <p class="loading">Loading …</p>}
      {sessions && (
        <div class="main-column">
          <Panel id="metrics" title="Evaluation" note="Model metrics after each round">
            {names.length === 0 && <p class="empty">These sessions have no metrics yet.</p>}
            <div class="charts">
              {names.map((name) => {
                const curves = comparedCurves(sessions, name);
                return curves.curves.length > 0 && <Chart key={name} name={name} data={curves} />;
              })}
            </div>
          </Panel>
          <Differences sessions={sessions} />
        </div>
      )}
    </>
  );
}

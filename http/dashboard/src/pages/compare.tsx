// Some sessions laid over each other: their curves, and what differs in their configs.
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { ApiError } from '../api';
import { getSession, getVersion, getWorkload } from '../calls';
import { sitesWarning } from '../comparability';
import { Alert } from '../components/alert';
import { Banner } from '../components/banner';
import { FewerIslands } from '../components/fewer-islands';
import { Icon } from '../components/icon';
import { MetricChart } from '../components/metric-chart';
import { applicableConfig, configWords } from '../config-words';
import { participantCount } from '../counts';
import { basisWords } from '../evaluation';
import { MetricWords } from '../components/metric-words';
import { NotFound } from '../components/not-found';
import { PageTitle } from '../components/page-title';
import { Panel } from '../components/panel';
import { Status } from '../components/status';
import { BriefVerdict } from '../components/verdict';
import { differences } from '../config-differences';
import { labelOf } from '../config-labels';
import { evaluationsCsv, saveCsv } from '../csv';
import { loadEvaluations, withEvaluators } from '../evaluators';
import { formatDuration, plural, someNames } from '../format';
import { comparedCurves, metricNames, roundsTrained } from '../metrics';
import { roundsText, versionsText } from '../phase';
import { OFTEN, SELDOM, usePoll } from '../poll';
import { isRecordLevel } from '../record-privacy';
import { evaluatorCount, partialWords, resultRound } from '../result';
import { Link, sessionPath, sessionsPath, workloadPath } from '../route';
import { isActive, type Round, type Session } from '../types';

interface Compared extends Session {
  evaluated: Round | undefined; // has the evaluation of its result, or its newest one
}

// A session that was deleted, or is hidden from the caller, is left out.
async function load(id: string, signal: AbortSignal): Promise<Compared[]> {
  try {
    const session = await getSession(id, signal);
    const result = session.result_version === null ? undefined : await getVersion(session.workload_id, session.result_version, signal);
    const evaluations = await loadEvaluations(resultRound(session, result)?.base_version_id, signal);
    const workload = await getWorkload(session.workload_id, signal);
    return [{ ...session, config: applicableConfig(session.config, workload?.training?.recipe), evaluated: resultRound(withEvaluators(session, evaluations), result) }];
  } catch (error) {
    if (error instanceof ApiError && error.status === 404) return [];
    throw error;
  }
}

// The parts of a session have one name. The start of the id, which fed also takes, tells them apart.
function withDistinctNames(sessions: Compared[]): Compared[] {
  const isShared = (name: string) => sessions.filter((other) => other.name === name).length > 1;
  return sessions.map((one) => (isShared(one.name) ? { ...one, name: `${one.name} (${one.id.slice(0, 8)})` } : one));
}

function Evaluation({ session }: { session: Compared }) {
  const { evaluated, privacy } = session;
  if (!evaluated) return <>–</>;
  return (
    <>
      <MetricWords metrics={evaluated.evaluation} interval={evaluated.accuracy_interval} most={4} isNoisy={isRecordLevel(privacy)} />
      {basisWords(evaluated.evaluation, Object.keys(evaluated.evaluation))}
      <FewerIslands evaluators={evaluatorCount(evaluated)} participants={participantCount(session)} />
    </>
  );
}

const evaluatorsOf = ({ evaluated, participants }: Compared): string[] | undefined =>
  evaluated?.evaluators ?? (evaluated?.updates === participants.length ? participants.map(({ host_id }) => host_id) : undefined);

// Why the curves may not be comparable.
function caveatsOf(all: Compared[]): string[] {
  const sessions = all.filter(({ rounds }) => rounds.some(({ evaluation }) => Object.keys(evaluation).length > 0));
  const sites = sitesWarning(sessions.map((session) => ({ workload: session.workload, islands: evaluatorsOf(session) })));
  const starts = new Set(sessions.map(({ workload_id, base_version }) => `${workload_id} ${base_version}`));
  const partial = sessions.flatMap(({ name, evaluated, ...session }) => {
    const words = partialWords(evaluated && evaluatorCount(evaluated), participantCount(session));
    return words ? [`“${name}” was evaluated by only ${words}.`] : [];
  });
  return [sites, starts.size > 1 ? 'These sessions started from different model versions.' : '', ...partial].filter(Boolean);
}

const trainingTime = ({ started_at: began, finished_at: ended }: Session): string =>
  began === null ? '–' : formatDuration(((ended === null ? Date.now() : Date.parse(ended)) - Date.parse(began)) / 1000);

const FACTS: [name: string, fact: (session: Compared) => ComponentChildren][] = [
  ['Workload', ({ workload_id, workload }) => <Link to={workloadPath(workload_id)}>{workload}</Link>],
  ['Versions', versionsText],
  ['Status', ({ status }) => <Status status={status} />],
  ['Result', ({ outcome }) => (outcome?.judgement ? <BriefVerdict judgement={outcome.judgement} /> : '–')],
  ['Progress', roundsText],
  ['Participants', (session) => plural(participantCount(session), 'Island')],
  ['Training time', trainingTime],
  ['Evaluated at', (session) => someNames(evaluatorsOf(session) ?? [], 8) || '–'],
  ['Evaluated after round', ({ evaluated }) => (evaluated ? roundsTrained(evaluated) : '–')],
  ['Evaluation', (session) => <Evaluation session={session} />],
];

function Differences({ sessions }: { sessions: Compared[] }) {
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
                  <td key={sessions[place]!.id}>{value === undefined ? '–' : configWords(key, value)}</td>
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
    async (signal) => withDistinctNames((await Promise.all(ids.map((id) => load(id, signal)))).flat()),
    (found) => (found.some(isActive) ? 2 * OFTEN : SELDOM),
  );
  const names = metricNames(sessions?.flatMap((session) => session.rounds.map((round) => ({ ...round, training: {} }))) ?? []);
  const caveats = caveatsOf(sessions ?? []);
  return (
    <>
      <p class="crumb">
        <Link to={sessionsPath()}>Sessions</Link>
      </p>
      <div class="page-head">
        <PageTitle>{sessions?.length === 0 ? 'Sessions not found' : 'Compare sessions'}</PageTitle>
        {sessions && names.length > 0 && (
          <button type="button" class="button" onClick={() => saveCsv(evaluationsCsv(sessions), 'sessions')}>
            <Icon name="download" />
            Export CSV
          </button>
        )}
      </div>
      <Alert error={error} />
      {!sessions && !error && <p class="loading">Loading …</p>}
      {sessions && <NotFound count={ids.length - sessions.length} noun="session" />}
      {sessions && sessions.length > 0 && (
        <div class="main-column comparison">
          <Panel id="metrics" title="Evaluation" note="Model metrics after each round">
            <Banner subjects={caveats.map((caveat) => `${ids.join()} ${caveat}`)}>{caveats.join(' ')}</Banner>
            {names.length === 0 ? (
              <p class="empty">These sessions have no metrics that you may see.</p>
            ) : (
              <MetricChart names={names} curvesOf={(name) => comparedCurves(sessions, name)} />
            )}
          </Panel>
          <Differences sessions={sessions} />
        </div>
      )}
    </>
  );
}

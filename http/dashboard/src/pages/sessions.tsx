// All sessions that one may see, newest first.
import { mayCreate, mayWatch, type Account } from '../account';
import { listContinuations, listSessions, listValidations, listWorkloads, type ListQuery } from '../calls';
import { Alert } from '../components/alert';
import { Checklist } from '../components/checklist';
import { Chips } from '../components/chips';
import { CurrentModels } from '../components/current-models';
import { FewerIslands } from '../components/fewer-islands';
import { MetricWords } from '../components/metric-words';
import { More } from '../components/more';
import { PageTitle } from '../components/page-title';
import { RoundsBar } from '../components/progress';
import { SitesWarning } from '../components/sites-warning';
import { Status } from '../components/status';
import { Time } from '../components/time';
import { RunParts } from '../components/validations';
import { BriefVerdict } from '../components/verdict';
import { progressWords, STATUS_WORDS } from '../phase';
import { OFTEN, SELDOM, useKept, usePoll, useSettled } from '../poll';
import { inUseWords } from '../result';
import {
  comparePath, Link, navigate, sessionPath, sessionsPath, startPath, useRemembered, useScrollBack, versionPath,
  type Route,
} from '../route';
import { isActive, type SessionRow, type ValidationRun } from '../types';
import { runStatus, runTitle, withoutRepeatedRuns, type Listed } from '../validation-runs';

const STEP = 50;
const STATUSES = ['recruiting', 'training', 'paused', 'completed', 'failed', 'cancelled'] as const;

type At = Extract<Route, { page: 'sessions' }>;

function Filter({ at }: { at: At }) {
  const choices = STATUSES.map((status): [string, string] => [status, STATUS_WORDS[status]]);
  return <Chips legend="Show sessions with status" choices={[['', 'All'], ...choices]} chosen={at.status ?? ''} choose={(status) => navigate(sessionsPath({ ...at, status }), true)} />;
}

const ORDER_WORDS: Record<string, string> = { name: 'Name', loss: 'Lowest loss', accuracy: 'Highest accuracy' };

function Search({ at }: { at: At }) {
  const change = (changed: Partial<At>) => navigate(sessionsPath({ ...at, ...changed }), true);
  const { data: workloads = [] } = usePoll('workloads', listWorkloads, () => SELDOM);
  return (
    <div class="search">
      {(workloads.length > 1 || at.workload) && (
        <label class="inline-field">
          <span class="label">Workload</span>
          <select value={at.workload ?? ''} onChange={(event) => change({ workload: event.currentTarget.value })}>
            <option value="">All</option>
            {workloads.map(({ id, name }) => (
              <option key={id} value={name}>
                {name}
              </option>
            ))}
          </select>
        </label>
      )}
      <label class="inline-field">
        <span class="label">Search</span>
        <input type="search" value={at.search} placeholder="Part of a name" onInput={(event) => change({ search: event.currentTarget.value })} />
      </label>
      <label class="inline-field">
        <span class="label">Sort by</span>
        <select value={at.order ?? ''} onChange={(event) => change({ order: event.currentTarget.value })}>
          <option value="">Newest</option>
          {Object.entries(ORDER_WORDS).map(([order, words]) => (
            <option key={order} value={order}>
              {words}
            </option>
          ))}
        </select>
      </label>
    </div>
  );
}

interface RowOptions {
  marked: string[]; // ids of sessions to compare
  mark: (id: string) => void;
  isSortedByMetric: boolean;
}

function Parts({ previous, next }: { previous: string | null | undefined; next: string | null | undefined }) {
  return (
    <>
      {previous && <> · continues <Link to={sessionPath(previous)}>an earlier part</Link></>}
      {next && <> · continued in <Link to={sessionPath(next)}>the next part</Link></>}
    </>
  );
}

// The session's own evaluation is lesser evidence than a judgement, but it explains the order by loss or accuracy.
function Result({ session, isSortedByMetric }: { session: SessionRow; isSortedByMetric: boolean }) {
  const { judgement, evaluation } = session;
  const isSuperseded = (session.current_version ?? 0) > (session.result_version ?? 0);
  if (judgement && !isSortedByMetric) return <BriefVerdict judgement={judgement} isSuperseded={isSuperseded} />;
  return (
    <>
      <MetricWords metrics={evaluation} interval={session.accuracy_interval} most={2} isNoisy={session.dp_mode === 'record'} />
      <FewerIslands evaluators={session.evaluated_by} participants={session.participant_count ?? 0} />
    </>
  );
}

// The roles stay those of a table when a narrow screen lays it out otherwise.
function Row({ session, marked, mark, isSortedByMetric }: { session: SessionRow } & RowOptions) {
  const done = session.rounds_done;
  return (
    <tr role="row">
      <td role="cell" class="cell-mark">
        <input type="checkbox" aria-label={`Compare ${session.name}`} checked={marked.includes(session.id)} onChange={() => mark(session.id)} />
      </td>
      <th scope="row" role="rowheader">
        <Link to={sessionPath(session.id)}>{session.name}</Link>
        <span class="muted">
          {session.workload} · {session.owner}
          <Parts previous={session.continues} next={session.continued_by} />
        </span>
      </th>
      <td role="cell" class="cell-status">
        <Status status={session.status} />
      </td>
      <td role="cell" class="cell-progress">
        <RoundsBar done={done} total={session.total_rounds} label={`Rounds completed in ${session.name}`} status={session.status} />
        <span class="muted">{progressWords(done, session.total_rounds)}</span>
      </td>
      <td role="cell" class="cell-metrics">
        <Result session={session} isSortedByMetric={isSortedByMetric} />
        {!isActive(session) && <span class="metric muted">{inUseWords(session)}</span>}
      </td>
      <td role="cell" class="cell-time">
        <Time at={session.created_at} />
      </td>
      <td role="cell" class="cell-time optional">
        <Time at={session.finished_at} />
      </td>
    </tr>
  );
}

function ValidationRow({ session, run, isSortedByMetric }: { session: SessionRow; run: ValidationRun } & RowOptions) {
  const judgement = !isSortedByMetric && run.judgement;
  return (
    <tr role="row">
      <td role="cell" class="cell-mark" />
      <th scope="row" role="rowheader">
        <Link to={versionPath(session.workload_id, run.version)}>{runTitle(run)}</Link>
        <span class="muted">
          {session.workload} · {session.owner}
        </span>
      </th>
      <td role="cell" class="cell-status"><Status status={runStatus(run)} /></td>
      <td role="cell" class="cell-progress"><RunParts run={run} /></td>
      <td role="cell" class="cell-metrics">{judgement && <BriefVerdict judgement={judgement} />}</td>
      <td role="cell" class="cell-time"><Time at={run.created_at} /></td>
      <td role="cell" class="cell-time optional" />
    </tr>
  );
}

async function loadRows(query: ListQuery, signal: AbortSignal): Promise<Listed[]> {
  // A session's next part need not pass the filter.
  const [sessions, continuations] = await Promise.all([listSessions(query, signal), listContinuations(signal)]);
  const nextParts = new Map(continuations.map(({ id, continues }) => [continues, id]));
  const workloads = new Set(sessions.filter((one) => one.validation_run).map((one) => one.workload_id));
  const runs = (await Promise.all([...workloads].map((id) => listValidations(id, signal)))).flat();
  const runOf = new Map(runs.flatMap((run) => run.sessions.map(({ id }) => [id, { run }])));
  return sessions.map((session) => ({ ...session, continued_by: nextParts.get(session.id) ?? null, ...runOf.get(session.id) }));
}

function Table({ sessions, ...options }: { sessions: Listed[] } & RowOptions) {
  return (
    <table class="list boxed sessions" role="table">
      <caption class="visually-hidden">Training sessions, newest first</caption>
      <thead role="rowgroup">
        <tr role="row">
          <th scope="col" role="columnheader">
            <span class="visually-hidden">Compare</span>
          </th>
          <th scope="col" role="columnheader">
            Session
          </th>
          <th scope="col" role="columnheader">
            Status
          </th>
          <th scope="col" role="columnheader">
            Progress
          </th>
          <th scope="col" role="columnheader">
            {options.isSortedByMetric ? 'Evaluation' : 'Result'}
          </th>
          <th scope="col" role="columnheader">
            Created
          </th>
          <th scope="col" role="columnheader" class="optional">
            Ended
          </th>
        </tr>
      </thead>
      <tbody role="rowgroup">
        {withoutRepeatedRuns(sessions).map((session) =>
          session.run ? (
            <ValidationRow key={session.id} session={session} run={session.run} {...options} />
          ) : (
            <Row key={session.id} session={session} {...options} />
          ),
        )}
      </tbody>
    </table>
  );
}

function emptyWords({ status, workload, search }: At, who: Account): string {
  const sessions = mayWatch(who) ? 'sessions' : 'sessions that you may see';
  if (search) return `No ${sessions} match your search.`;
  if (status) return `No ${sessions} have the status “${status}”.`;
  return workload ? `Workload “${workload}” has no ${sessions}.` : `There are no ${sessions}.`;
}

function Empty({ at, who }: { at: At; who: Account }) {
  const { status, search } = at;
  return (
    <div class="panel empty">
      <p>{emptyWords(at, who)}</p>
      {!status && !search && mayCreate(who) && (
        <Link to={startPath} class="button primary">
          Start a session
        </Link>
      )}
    </div>
  );
}

const MOST_COMPARED = 10;

// Sessions that are laid over each other; more than can be told apart are not.
function Compare({ marked, clear }: { marked: string[]; clear: () => void }) {
  const fits = marked.length >= 2 && marked.length <= MOST_COMPARED;
  return (
    <div class="compare">
      <p role="status" class="muted">
        {fits ? <Link to={comparePath(marked)}>Compare {marked.length} sessions</Link> : `Select 2 to ${MOST_COMPARED} sessions to compare them.`}
      </p>
      {marked.length > 0 && (
        <button type="button" class="button small" onClick={clear}>
          Clear the selection
        </button>
      )}
    </div>
  );
}

export function Sessions({ at, who }: { at: At; who: Account }) {
  const [limit, setLimit] = useRemembered('limit', STEP);
  const [marked, setMarked] = useRemembered<string[]>('marked', []);
  const { status, workload, order } = at;
  const search = useSettled(at.search.trim());
  const question = JSON.stringify([status, workload, search, order]);
  const { data, error } = usePoll(
    `sessions ${question} ${limit}`,
    (signal) => loadRows({ status, workload, search, order, limit }, signal),
    (sessions) => (sessions.some(isActive) ? OFTEN : 2 * OFTEN),
  );
  const sessions = useKept(data, question);
  const isFirstVisit = sessions?.length === 0 && !status && !workload && !search && mayCreate(who);
  useScrollBack(sessions !== undefined);
  const mark = (id: string) => setMarked(marked.includes(id) ? marked.filter((other) => other !== id) : [...marked, id]);
  const rowOptions = { marked, mark, isSortedByMetric: order === 'loss' || order === 'accuracy' };
  return (
    <>
      <div class="page-head">
        <PageTitle>Sessions</PageTitle>
        {mayCreate(who) && !isFirstVisit && (
          <Link to={startPath} class="button primary">
            Start a session
          </Link>
        )}
      </div>
      {!isFirstVisit && <CurrentModels mark={sessions?.map((one) => one.current_version).join() ?? ''} />}
      {!isFirstVisit && (
        <div class="tools">
          <Filter at={at} />
          <Search at={at} />
        </div>
      )}
      {(marked.length > 0 || (sessions?.length ?? 0) > 1) && <Compare marked={marked} clear={() => setMarked([])} />}
      <Alert error={error} />
      {!sessions && !error && <p class="loading">Loading …</p>}
      {isFirstVisit && <Checklist who={who} />}
      {sessions && !isFirstVisit && (sessions.length > 0 ? <Table sessions={sessions} {...rowOptions} /> : <Empty at={at} who={who} />)}
      {sessions && <SitesWarning sessions={sessions.filter(({ run }) => !run)} />}
      {sessions && sessions.length > 0 && <More shown={sessions.length} limit={limit} isLoading={data === undefined} onMore={() => setLimit(limit + STEP)} />}
    </>
  );
}

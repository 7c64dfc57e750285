// Who is there, what each Island can train, and how the server is; administrators invite, suspend and remove.
import { useState } from 'preact/hooks';
import { mayAdminister, mayWatch, type Account } from '../account';
import { listHealth, listIslands } from '../calls';
import { problemWords } from '../causes';
import { Alert } from '../components/alert';
import { Health } from '../components/health';
import { InviteIsland } from '../components/invite-island';
import { IslandActions } from '../components/island-actions';
import { PageTitle } from '../components/page-title';
import { Status } from '../components/status';
import { Ago, Time } from '../components/time';
import { tally, total } from '../counts';
import { declaredWords, measuredWords } from '../data-words';
import { formatCount, plural } from '../format';
import { islandStatus, STATUS_WORDS } from '../phase';
import { OFTEN, useKept, usePoll, useSettled } from '../poll';
import { Link, sessionPath, workloadPath } from '../route';
import type { Accepted, IslandOverview, IslandRow } from '../types';

const PAGE = 25;
const MANY = 12; // from which on one looks for a name

function Ready({ workloads }: { workloads: Accepted[] }) {
  if (workloads.length === 0) return <span class="muted">No workloads accepted</span>;
  return (
    <ul>
      {workloads.map((workload) => (
        <li key={workload.workload_id}>
          <Link to={workloadPath(workload.workload_id)}>{workload.name}</Link>
          {`: ${[workload.reason ?? 'ready', workload.keys_verified === false && 'keys not verified for secure aggregation', declaredWords(workload)].filter(Boolean).join(', ')}`}
        </li>
      ))}
    </ul>
  );
}

interface RowProps {
  island: IslandRow;
  counts: IslandOverview['counts'];
  find: (search: string) => void;
  mayAct: boolean;
  onChange: () => void;
}

function Members({ island, counts, find }: RowProps) {
  const members = counts.filter(({ group_name }) => group_name === island.host_id);
  return (
    <p>
      Group of {plural(total(members.map(({ count }) => count)), 'Island')}, at most {formatCount(island.max_islands!)}
      {members.length > 0 && `: ${countWords(members)}`}.{' '}
      {members.length > 0 && (
        <button type="button" class="button small" onClick={() => find(`${island.host_id}.`)}>
          Show members<span class="visually-hidden"> of {island.host_id}</span>
        </button>
      )}
    </p>
  );
}

function Row(props: RowProps & { shown: IslandRow[] }) {
  const { island, mayAct, onChange } = props;
  const { host_id, state, last_seen, registered_at, client, suspend_reason, workloads, measured, problem } = island;
  const fit = measured ? measuredWords(measured) : '';
  return (
    <tr>
      <th scope="row">
        {host_id}
        <span class="muted">
          {client && `${client} · `}registered <Time at={registered_at} />
        </span>
      </th>
      <td>
        {(island.max_islands == null || state === 'suspended') && <Status status={islandStatus(island)} />}
        <span class="muted small-lines">{state === 'suspended' ? suspend_reason : last_seen !== null && <Ago at={last_seen} />}</span>
      </td>
      <td class="small-lines">
        {island.max_islands == null ? <Ready workloads={workloads} /> : <Members {...props} />}
        {measured && fit && (
          <p class="muted">
            <Link to={sessionPath(measured.session_id)}>Last session</Link>: {fit}
          </p>
        )}
        {problem && (
          <p class="muted">
            Last problem, <Ago at={problem.at} /> in <Link to={sessionPath(problem.session_id)}>round {problem.round}</Link>: {problemWords(island, props.shown)}
          </p>
        )}
      </td>
      {mayAct && (
        <td class="end">
          <IslandActions island={island} onChange={onChange} />
        </td>
      )}
    </tr>
  );
}

function Table({ islands, ...rest }: { islands: IslandRow[] } & Omit<RowProps, 'island'>) {
  return (
    <table class="list boxed islands" role="table">
      <caption class="visually-hidden">Islands</caption>
      <thead>
        <tr>
          <th scope="col">Island</th>
          <th scope="col">State</th>
          <th scope="col">Workloads</th>
          {rest.mayAct && (
            <th scope="col" class="end">
              <span class="visually-hidden">Actions</span>
            </th>
          )}
        </tr>
      </thead>
      <tbody>
        {islands.map((island) => (
          <Row key={island.host_id} island={island} shown={islands} {...rest} />
        ))}
      </tbody>
    </table>
  );
}

function countWords(counts: IslandOverview['counts']): string {
  const sums = tally(counts.map(({ state, count }) => [state, count]));
  return (['alive', 'silent', 'unseen', 'suspended'] as const)
    .flatMap((state) => (sums[state] ? [`${formatCount(sums[state])} ${STATUS_WORDS[state].toLowerCase()}`] : []))
    .join(', ');
}

function Pager({ skip, matches, turn }: { skip: number; matches: number; turn: (skip: number) => void }) {
  if (matches <= PAGE && skip === 0) return null;
  return (
    <p class="muted below">
      {formatCount(skip + 1)} to {formatCount(Math.min(skip + PAGE, matches))} of {plural(matches, 'Island')}{' '}
      <button type="button" class="button small" disabled={skip === 0} onClick={() => turn(skip - PAGE)}>
        Previous
      </button>{' '}
      <button type="button" class="button small" disabled={skip + PAGE >= matches} onClick={() => turn(skip + PAGE)}>
        Next
      </button>
    </p>
  );
}

function Watched({ who }: { who: Account }) {
  const [{ search, skip }, setPage] = useState({ search: '', skip: 0 });
  const setSearch = (text: string) => setPage({ search: text, skip: 0 });
  const asked = useSettled(search);
  const health = usePoll('health', listHealth, () => 5 * OFTEN);
  const load = (signal: AbortSignal) => listIslands(asked, skip, signal);
  const { data, error, refresh } = usePoll(`islands ${skip} ${asked}`, load, () => 2 * OFTEN);
  const { islands, counts = [], total: matches = 0 } = useKept(data) ?? {};
  return (
    <>
      {health.data && <Health checks={health.data} />}
      {mayAdminister(who) && <InviteIsland onInvited={refresh} />}
      <Alert error={error ?? health.error} />
      {!islands && !error && <p class="loading">Loading …</p>}
      {(counts.length > 0 || search !== '') && (
        <div class="tools">
          <p>{countWords(counts)}</p>
          {(total(counts.map(({ count }) => count)) > MANY || search !== '') && (
            <label class="inline-field">
              <span class="label">Search</span>
              <input type="search" value={search} placeholder="Part of a name" onInput={(event) => setSearch(event.currentTarget.value)} />
            </label>
          )}
        </div>
      )}
      {islands && islands.length > 0 && (
        <Table islands={islands} counts={counts} find={setSearch} mayAct={mayAdminister(who)} onChange={refresh} />
      )}
      <Pager skip={skip} matches={matches} turn={(next) => setPage({ search, skip: next })} />
      {islands?.length === 0 && (
        <div class="panel empty">
          <p>{asked === '' ? 'No Islands are registered yet.' : 'No Islands match your search.'}</p>
        </div>
      )}
    </>
  );
}

export function Islands({ who }: { who: Account }) {
  return (
    <>
      <div class="page-head">
        <PageTitle>Islands</PageTitle>
      </div>
      {mayWatch(who) ? (
        <Watched who={who} />
      ) : (
        <div class="panel empty">
          <p>Your role is {who.role}. Only administrators and viewers can open this page. The page of each workload lists its Islands.</p>
        </div>
      )}
    </>
  );
}

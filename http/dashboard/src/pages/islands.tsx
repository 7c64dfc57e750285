// Who is there, what each Island can train, and how the server is; administrators invite, suspend and remove.
import { mayAdminister, maySeeHealth, mayWatch, type Account } from '../account';
import { listHealth, listIslands, revokeToken } from '../calls';
import { problemWords } from '../causes';
import { Alert } from '../components/alert';
import { Health } from '../components/health';
import { InviteIsland } from '../components/invite-island';
import { IslandActions } from '../components/island-actions';
import { OpenInvitation } from '../components/open-invitation';
import { PageTitle } from '../components/page-title';
import { Pager, SearchField, usePaged } from '../components/paging';
import { Status } from '../components/status';
import { Ago, Time } from '../components/time';
import { islandCounts, total } from '../counts';
import { declaredWords, measuredWords } from '../data-words';
import { formatCount, plural } from '../format';
import { islandStatus, STATUS_WORDS } from '../phase';
import { OFTEN, usePoll } from '../poll';
import { Link, sessionPath, workloadPath } from '../route';
import type { Accepted, IslandOverview, IslandRow } from '../types';

const MANY = 12; // from which on one looks for a name
const COUNT_WORDS = { ...STATUS_WORDS, needs_consent: 'waiting for consent' };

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

function Invitations({ island: { host_id, invitations } }: { island: IslandRow }) {
  return invitations?.map(({ jti, workload, expires_at }) => (
    <OpenInvitation
      key={jti}
      hostId={host_id}
      scope={workload === null ? 'any workload' : `“${workload}”`}
      until={expires_at}
      revoke={() => revokeToken(jti)}
    />
  ));
}

function Row(props: RowProps & { shown: IslandRow[] }) {
  const { island, mayAct } = props;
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
        <Invitations island={island} />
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
          <IslandActions island={island} />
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
  const sums = islandCounts(counts);
  return (['alive', 'needs_consent', 'silent', 'unseen', 'suspended'] as const)
    .flatMap((state) => (sums[state] ? [`${formatCount(sums[state])} ${COUNT_WORDS[state].toLowerCase()}`] : []))
    .join(', ');
}

function Watched({ who }: { who: Account }) {
  const loadHealth = async (signal: AbortSignal) => (maySeeHealth(who) ? listHealth(signal) : null);
  const health = usePoll('health', loadHealth, () => 5 * OFTEN);
  const { data, error, paging } = usePaged('islands', listIslands, 2 * OFTEN);
  const { islands, counts = [], total: matches = 0 } = data ?? {};
  return (
    <>
      {health.data && <Health checks={health.data} />}
      {mayAdminister(who) && <InviteIsland />}
      <Alert error={error ?? health.error} />
      {!islands && !error && <p class="loading">Loading …</p>}
      {(counts.length > 0 || paging.hasSearched) && (
        <div class="tools">
          <p>{countWords(counts)}</p>
          {(total(counts.map(({ count }) => count)) > MANY || paging.hasSearched) && <SearchField paging={paging} />}
        </div>
      )}
      {islands && islands.length > 0 && (
        <Table islands={islands} counts={counts} find={paging.find} mayAct={mayAdminister(who)} />
      )}
      <Pager paging={paging} total={matches} noun="Island" />
      {islands?.length === 0 && (
        <div class="panel empty">
          <p>{paging.hasSearched ? 'No Islands match your search.' : 'No Islands are registered yet.'}</p>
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
          <p>
            Your role is {who.role}. Only administrators, auditors and viewers can open this page. The page of each
            workload lists its Islands.
          </p>
        </div>
      )}
    </>
  );
}

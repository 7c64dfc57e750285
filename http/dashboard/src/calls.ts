// The calls that the dashboard makes, by their paths.
import { get, getFile, getPage, getText, post, readByPost, type Page } from './api';
import { ROUTINE } from './event-words';
import { SITE } from './route';
import type {
  Address,
  Balance,
  BaseFiles,
  ChainVerdict,
  Check,
  ConfigKey,
  Contribution,
  Earning,
  EligibleIsland,
  Estimate, Fit, FedEvent,
  IslandMetrics,
  IslandOverview,
  OpenInvitation,
  Participant,
  ParticipantPrivacy,
  Preset,
  Provenance,
  Rollback,
  SecaggAttempt,
  SecaggHashes,
  Session,
  SessionPlan,
  SessionRow,
  Stages,
  StatementLine,
  StatusCount,
  UsualPrice,
  ValidationPlan,
  ValidationRequest,
  ValidationRun,
  Version,
  Workload,
} from './types';

const API = '/api/v1/federated';

// Lists are answered in pages of at most so many rows.
const PAGE = 1000;
const MANY = 10_000; // more are no list for people

async function getRows<T>(path: string, limit: number, query: Record<string, string | number>, signal?: AbortSignal): Promise<T[]> {
  const rows: T[] = [];
  for (let last = PAGE; last === PAGE && rows.length < limit; ) {
    const paged = { ...query, limit: Math.min(PAGE, limit - rows.length), ...(rows.length > 0 ? { offset: rows.length } : {}) };
    const page = await get<T[]>(path, { query: paged, ...(signal ? { signal } : {}) });
    last = page.length;
    rows.push(...page);
  }
  return rows;
}

export const ROWS_PER_PAGE = 25;

export interface PageQuery {
  search: string; // in names
  skip: number;
}

const containing = (text: string): string => `ilike.*${text.replace(/[\\%_]/g, '\\$&')}*`;

const paged = (column: string, { search, skip }: PageQuery): Record<string, string | number> => ({
  limit: ROWS_PER_PAGE,
  offset: skip,
  ...(search ? { [column]: containing(search) } : {}),
});

export interface ListQuery {
  status: string | null;
  workload: string | null; // its name
  search: string; // in names
  order: string | null; // one of ORDERS
  limit: number;
}

// Sessions, by what they are sorted; the newest first where nothing else is chosen.
export const ORDERS: Record<string, string> = { name: 'name', loss: 'evaluation->loss.asc.nullslast', accuracy: 'evaluation->accuracy.desc.nullslast' };

export const listSessions = ({ status, workload, search, order, limit }: ListQuery, signal?: AbortSignal): Promise<SessionRow[]> =>
  getRows(
    `${API}/sessions`,
    limit,
    {
      order: `${order && ORDERS[order] ? `${ORDERS[order]},` : ''}created_at.desc,id`,
      ...(status ? { status: `eq.${status}` } : {}),
      ...(workload ? { workload: `eq.${workload}` } : {}),
      ...(search ? { name: containing(search) } : {}),
    },
    signal,
  );

// A validation repeats the config of the session that it validates, but does not continue anything.
export const listContinuations = (signal: AbortSignal): Promise<{ id: string; continues: string }[]> =>
  getRows(`${API}/sessions`, MANY, { continues: 'not.is.null', validation_run: 'is.null', select: 'id,continues' }, signal);

export const listUnfinished = (signal: AbortSignal): Promise<{ id: string }[]> =>
  getRows(`${API}/sessions`, MANY, { finished_at: 'is.null', select: 'id' }, signal);

// Answers 401 for a token that is not accepted.
export const tryToken = (token: string): Promise<unknown> => get(`${API}/sessions`, { query: { select: 'id', limit: 1 }, token });

// Returns the document with a page of the participants whose names contain `search`, and the counts of them all.
export async function getSession(id: string, signal: AbortSignal, part: Record<string, string | number> = {}) {
  type Overview = { session: Session; counts: StatusCount };
  const body = JSON.stringify({ id, ...part });
  const { session, counts } = await readByPost<Overview>('/rpc/session_overview', body, signal);
  return { ...session, counts } as Session;
}

// The same, but rounds that have ended are asked for once: they do not change, and there can be thousands.
export async function followSession(id: string, known: Session | undefined, signal: AbortSignal): Promise<Session> {
  const going = known?.rounds.findIndex(({ state }) => state === 'open' || state === 'aggregating') ?? 0;
  const ended = going < 0 ? known!.rounds : (known?.rounds.slice(0, going) ?? []);
  if (ended.length === 0) return getSession(id, signal);
  const session = await getSession(id, signal, { skip_rounds: ended.length });
  if (session.current_round < ended.at(-1)!.round) return getSession(id, signal); // the server was restored
  return { ...session, rounds: [...ended, ...session.rounds] };
}

// The newest first, of those with such ids: "lt.7" are older than event 7.
export const listEvents = (sessionId: string, limit: number, ids: string | null, isBrief: boolean, signal?: AbortSignal): Promise<FedEvent[]> =>
  getRows(
    `${API}/events`,
    limit,
    { session_id: `eq.${sessionId}`, order: 'id.desc', ...(ids === null ? {} : { id: ids }), ...(isBrief ? { kind: `not.in.(${ROUTINE.join()})` } : {}) },
    signal,
  );

// Those of a session whose weights are there: its result, then the newest.
export const listVersions = (sessionId: string, limit: number, signal: AbortSignal): Promise<Version[]> =>
  getRows(`${API}/versions`, limit, { session_id: `eq.${sessionId}`, status: 'eq.ready', order: 'published_at.desc.nullslast,version.desc' }, signal);

// A judgement costs the coordinator time, so pages that show none leave it out.
const WITHOUT_JUDGEMENT = {
  select: 'version_id,workload_id,version,kind,status,current,converged,metrics,parameters,created_at,published_at,'
    + 'owner,tags,session_id,round,provenance,evaluation_hidden',
};

export async function getVersion(workloadId: number, version: number, signal: AbortSignal) {
  const query = { workload_id: `eq.${workloadId}`, version: `eq.${version}`, ...WITHOUT_JUDGEMENT };
  return (await get<Version[]>(`${API}/versions`, { query, signal })).at(0);
}

export const getProvenance = (versionId: number, signal: AbortSignal): Promise<Provenance> => get('/rpc/statement', { query: { version_id: versionId }, signal });

export const getValidation = (versionId: number, signal: AbortSignal): Promise<{ estimates: Estimate[]; regression: Fit | null }> =>
  get('/rpc/validation', { query: { version_id: versionId }, signal });

export const listValidations = (workloadId: number, signal: AbortSignal): Promise<ValidationRun[]> =>
  get('/rpc/validations', { query: { workload_id: workloadId }, signal });

export const planValidation = (request: ValidationRequest, signal: AbortSignal): Promise<ValidationPlan> =>
  readByPost('/rpc/plan_validation', JSON.stringify(request), signal);

export const startValidation = (request: ValidationRequest): Promise<ValidationPlan> =>
  post('/rpc/start_validation', JSON.stringify(request));

export const getReport = (versionId: number): Promise<string> => getText(`/rpc/report?version_id=${versionId}`);

const IDS_PER_REQUEST = 50; // which fit into any URL

// By id, of the sessions that exist and that the caller may see.
export async function sessionNames(ids: (string | null | undefined)[], signal: AbortSignal): Promise<Record<string, string>> {
  const wanted = [...new Set(ids.filter((id) => id != null))];
  const names: Record<string, string> = {};
  for (let first = 0; first < wanted.length; first += IDS_PER_REQUEST) {
    const query = { id: `in.(${wanted.slice(first, first + IDS_PER_REQUEST).join()})`, select: 'id,name' };
    for (const { id, name } of await get<SessionRow[]>(`${API}/sessions`, { query, signal })) names[id] = name;
  }
  return names;
}

type Membership = Pick<Participant, 'host_id' | 'status'> & { session_id: string };

export async function listParticipants(sessionIds: string[], signal: AbortSignal): Promise<Membership[]> {
  const rows: Membership[] = [];
  for (let first = 0; first < sessionIds.length; first += IDS_PER_REQUEST) {
    const query = { session_id: `in.(${sessionIds.slice(first, first + IDS_PER_REQUEST).join()})`, select: 'session_id,host_id,status' };
    rows.push(...(await getRows<Membership>('/participants', MANY, query, signal)));
  }
  return rows;
}

// The nodes of the lineage that people know, the newest first: published ones, and of those between rounds the tagged ones.
export async function listPublished(workloadId: number, limit: number, isJudged: boolean, signal: AbortSignal) {
  const columns = isJudged ? {} : WITHOUT_JUDGEMENT;
  const query = { workload_id: `eq.${workloadId}`, published_at: 'not.is.null', order: 'version.desc', ...columns };
  const [models, currentPart] = await Promise.all([
    getRows<Version>(`${API}/versions`, limit, { ...query, kind: 'not.in.(fold,left_out)' }, signal),
    getRows<Version>(`${API}/versions`, 1, { ...query, kind: 'in.(fold,left_out)', current: 'is.true' }, signal),
  ]);
  return [...currentPart, ...models].sort((a, b) => b.version - a.version);
}

export const listTagged = (workloadId: number, signal: AbortSignal): Promise<Version[]> =>
  get(`${API}/versions`, { query: { workload_id: `eq.${workloadId}`, published_at: 'is.null', tags: 'neq.{}', order: 'version.desc' }, signal });

export const listRollbacks = (workloadId: number, limit: number, signal: AbortSignal): Promise<Rollback[]> =>
  getRows(`${API}/head_moves`, limit, { workload_id: `eq.${workloadId}`, reason: 'eq.rolled_back', order: 'id.desc' }, signal);

// What the next sessions start from, one of each workload.
export const listCurrent = (signal: AbortSignal): Promise<Version[]> => getRows(`${API}/versions`, MANY, { current: 'is.true', order: 'workload_id' }, signal);

export async function getCurrent(workloadId: number, signal: AbortSignal): Promise<Version | undefined> {
  const query = { workload_id: `eq.${workloadId}`, current: 'is.true' };
  return (await get<Version[]>(`${API}/versions`, { query, signal }))[0];
}

export const getCard = (versionId: number): Promise<string> => getText(`${API}/versions/${versionId}/card`);

export const workloadOwner = async (workloadId: number, signal: AbortSignal): Promise<string | undefined> =>
  (await get<{ owner: string }[]>(`${API}/workloads`, { query: { id: `eq.${workloadId}`, select: 'owner' }, signal }))[0]?.owner;

// Returns the names of the sites whose updates are in a version, and that no longer take part.
export async function listDeparted(versionId: number, signal: AbortSignal): Promise<string[]> {
  const query = { version_id: `eq.${versionId}`, departed: 'is.true', select: 'host_id,group_name', limit: PAGE };
  const rows = await get<{ host_id: string; group_name: string | null }[]>(`${API}/version_islands`, { query, signal });
  return [...new Set(rows.map(({ host_id, group_name }) => group_name ?? host_id))].sort();
}

export const rollBack = (workloadId: number, version: number): Promise<Version> =>
  post('/rpc/rollback', JSON.stringify({ workload_id: workloadId, version }));

export const verifyEvents = (sessionId: string): Promise<ChainVerdict[]> =>
  get('/rpc/verify_events', { query: { session_id: sessionId } });

export function listEarnings(sessionId: string, page: PageQuery, signal: AbortSignal): Promise<Page<Earning>> {
  const query = { session_id: `eq.${sessionId}`, order: 'host_id', ...paged('host_id', page) };
  return getPage(`${API}/earnings`, { query, signal });
}

export const listBudgetWarnings = (sessionId: string, signal: AbortSignal): Promise<FedEvent[]> =>
  get(`${API}/events`, { query: { session_id: `eq.${sessionId}`, kind: 'eq.budget_low', order: 'id.desc', limit: 1 }, signal });

// Escrows belong to sessions, whose pages show them.
const ACCOUNTS = { kind: 'in.(owner,island)', order: 'kind.desc,holder' };

export const listBalances = (page: PageQuery, signal: AbortSignal): Promise<Page<Balance>> =>
  getPage(`${API}/balances`, { query: { ...ACCOUNTS, ...paged('holder', page) }, signal });

export const findBalance = async (filter: Record<string, string>, signal: AbortSignal): Promise<Balance | undefined> =>
  (await get<Balance[]>(`${API}/balances`, { query: { ...ACCOUNTS, ...filter, limit: 1 }, signal }))[0];

export const listPrices = (): Promise<UsualPrice[]> => get(`${API}/prices`);

export const listStatement = (accountId: number, limit: number, signal: AbortSignal): Promise<StatementLine[]> =>
  getRows(`${API}/statements`, limit, { account_id: `eq.${accountId}`, order: 'entry_id.desc' }, signal);

// The oldest first, so that a new entry cannot shift the pages that are still to come.
export const listWholeStatement = (accountId: number): Promise<StatementLine[]> =>
  getRows(`${API}/statements`, Infinity, { account_id: `eq.${accountId}`, order: 'entry_id' });

// What was spent with each round, the newest first.
export const listCharges = (sessionId: string, limit: number, signal: AbortSignal): Promise<FedEvent[]> =>
  get(`${API}/events`, { query: { session_id: `eq.${sessionId}`, kind: 'eq.privacy_charged', order: 'id.desc', limit }, signal });

export function listParticipantPrivacy(sessionId: string, page: PageQuery, signal: AbortSignal) {
  const query = { session_id: `eq.${sessionId}`, epsilon: 'not.is.null', order: 'host_id', ...paged('host_id', page) };
  return getPage<ParticipantPrivacy>(`${API}/participant_privacy`, { query, signal });
}

const ATTEMPT = 'round,kind,attempt,state,mode,n,t,advertised,shared,committed,agreed,revealed,deadline,reason,began_at,ended_at';

// The newest first, without their hashes.
export const listAttempts = (sessionId: string, limit: number, signal: AbortSignal): Promise<SecaggAttempt[]> =>
  getRows(`${API}/secagg_progress`, limit, { session_id: `eq.${sessionId}`, order: 'round.desc,attempt.desc', select: ATTEMPT }, signal);

export const getAttemptHashes = async (sessionId: string, round: number, attempt: number, signal: AbortSignal): Promise<SecaggHashes | undefined> =>
  (
    await get<SecaggHashes[]>(`${API}/secagg_progress`, {
      query: { session_id: `eq.${sessionId}`, round: `eq.${round}`, attempt: `eq.${attempt}`, select: 'base,c0,ctx,sets' },
      signal,
    })
  )[0];

export const listContributions = (sessionId: string, round: number, signal: AbortSignal): Promise<Contribution[]> =>
  getRows(`${API}/contributions`, MANY, { session_id: `eq.${sessionId}`, round: `eq.${round}` }, signal);

export const listIslandMetrics = (sessionId: string, hosts: string[], signal: AbortSignal): Promise<IslandMetrics[]> =>
  getRows(
    `${API}/contributions`,
    MANY,
    { session_id: `eq.${sessionId}`, host_id: `in.(${hosts.map((host) => `"${host}"`).join()})`, order: 'round,host_id', select: 'round,host_id,metrics' },
    signal,
  );

export const listWorkloads = (signal?: AbortSignal): Promise<Workload[]> => getRows(`${API}/workloads`, MANY, { order: 'name' }, signal);

export const getWorkload = async (id: number, signal: AbortSignal): Promise<Workload | undefined> =>
  (await get<Workload[]>(`${API}/workloads`, { query: { id: `eq.${id}` }, signal }))[0];

export const listConfigKeys = (): Promise<ConfigKey[]> => get(`${API}/config_keys`);

const listPresets = (view: string): Promise<Preset[]> => get(`${API}/${view}`, { query: { order: 'name' } });

export const listAlgorithms = (): Promise<Preset[]> => listPresets('algorithms');

export async function listStages(): Promise<Stages> {
  const [aggregation, server_optimizer] = await Promise.all([listPresets('aggregation_rules'), listPresets('server_optimizers')]);
  return { aggregation, server_optimizer };
}

export const cancelUpload = (workloadId: number): Promise<unknown> =>
  post('/rpc/cancel_upload', JSON.stringify({ workload_id: workloadId }));

// Returns undefined to a creator or Island that may not read the base.
export const getBaseFiles = async (workloadId: number, signal: AbortSignal): Promise<BaseFiles | undefined> =>
  (await get<BaseFiles[]>(`${API}/bases`, { query: { workload_id: `eq.${workloadId}` }, signal }))[0];

export const listEligible = (workloadId: number, signal: AbortSignal): Promise<EligibleIsland[]> =>
  get('/rpc/workload_overview', { query: { workload_id: workloadId }, signal });

export const listSiteData = (workloadId: number, signal: AbortSignal): Promise<{ host_id: string; data: Record<string, unknown> }[]> =>
  get('/rpc/site_data', { query: { workload_id: workloadId }, signal });

export const listInvited = (workloadId: number, signal: AbortSignal): Promise<OpenInvitation[]> =>
  get('/rpc/invited_sites', { query: { workload_id: workloadId }, signal });

export const mayInvite = async (workloadId: number, signal: AbortSignal): Promise<boolean> =>
  (await get<{ may_invite: boolean }>('/rpc/workload', { query: { workload_id: workloadId }, signal })).may_invite;

export const revokeInvitation = (workloadId: number, hostId: string): Promise<unknown> =>
  post('/rpc/revoke_invitation', JSON.stringify({ workload_id: workloadId, host_id: hostId }));

export const revokeToken = (jti: string): Promise<unknown> => post('/rpc/revoke_token', JSON.stringify({ jti }));

// A null creator stands for all creators.
export function changeSharing(action: 'share' | 'unshare', workloadId: number, creator: string | null) {
  const grantee = creator === null ? { all_creators: true } : { creator };
  return post(`/rpc/${action}_workload`, JSON.stringify({ workload_id: workloadId, ...grantee }));
}

export const getAddress = (): Promise<Address> => get('/rpc/public_address');

// The administrator builds the installer, so a coordinator may have none.
export const hasInstaller = (): Promise<boolean> =>
  fetch(`${SITE}/get/install`, { method: 'HEAD', credentials: 'omit' }).then(
    ({ ok }) => ok,
    () => false,
  );

export const listIslands = (query: PageQuery, signal: AbortSignal): Promise<IslandOverview> =>
  readByPost('/rpc/island_overview', JSON.stringify(query), signal);

export async function listHealth(signal: AbortSignal): Promise<Check[]> {
  const checks = await get<Check[]>('/rpc/health', { signal });
  const failed = checks.find(({ check, ok }) => check === 'failed sessions' && !ok);
  if (failed) {
    const yesterday = new Date(Date.now() - 86_400_000).toISOString();
    const query = { status: 'eq.failed', finished_at: `gt.${yesterday}`, select: 'id' };
    failed.subjects = (await get<SessionRow[]>(`${API}/sessions`, { query, signal })).map(({ id }) => id);
  }
  return checks;
}

// Says what an invitation would do to an Island that is in use. A null workload stands for any.
export const getInvitationNotice = (workloadId: number | null, hostId: string): Promise<{ notice: string | null }> =>
  readByPost('/rpc/invitation_notice', JSON.stringify({ workload_id: workloadId, host_id: hostId }));

export const inviteIsland = (workloadId: number | null, hostId: string): Promise<{ invite: string }> =>
  post('/rpc/invite_island', JSON.stringify({ workload_id: workloadId, host_id: hostId }));

export const inviteSite = (workloadId: number, hostId: string): Promise<{ code: string }> =>
  post('/rpc/invite_site', JSON.stringify({ workload_id: workloadId, host_id: hostId }));

export type IslandAction = 'suspend' | 'reinstate' | 'remove';

export const changeIsland = (hostId: string, action: IslandAction, reason: string): Promise<unknown> =>
  post(`/rpc/${action}_island`, JSON.stringify({ host_id: hostId, ...(action === 'suspend' ? { reason: reason || 'no reason given' } : {}) }));

export const planSession = (body: string, signal: AbortSignal): Promise<SessionPlan> =>
  readByPost('/rpc/plan_session', body, signal);

// With the same key once: an answer can be lost on its way.
export const createSession = (body: string, key: string): Promise<Session> =>
  post(`${API}/sessions`, `${body.slice(0, -1)},"request_key":${JSON.stringify(key)}}`);

export type Action = 'pause' | 'resume' | 'cancel';

export const steerSession = (id: string, action: Action, reason: string): Promise<Session> =>
  post(`${API}/sessions/${id}/${action}`, JSON.stringify(reason === '' || action === 'resume' ? {} : { reason }));

export const exportModel = (workloadId: number, version: number): Promise<Blob> =>
  getFile('/rpc/export_model', { workload_id: workloadId, version });

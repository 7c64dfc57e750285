// Accounts that one may see, and the statement of one of them: one's own, unless another is chosen.
import { useState } from 'preact/hooks';
import type { Account } from '../account';
import { findBalance, listBalances, listStatement, listUnfinished, listWholeStatement, sessionNames } from '../calls';
import { Alert } from '../components/alert';
import { Icon } from '../components/icon';
import { More } from '../components/more';
import { PageTitle } from '../components/page-title';
import { PagedList, usePaged } from '../components/paging';
import { Panel } from '../components/panel';
import { SessionLink } from '../components/session-link';
import { Time } from '../components/time';
import { lineWords, sessionCosts } from '../credit-words';
import { saveCsv, statementCsv } from '../csv';
import { formatCredits } from '../format';
import { SELDOM, useKept, usePoll } from '../poll';
import { useRemembered } from '../route';
import { fileName } from '../save';
import type { Balance, StatementLine } from '../types';

const STEP = 50;

interface Lines {
  lines: StatementLine[];
  names: Record<string, string>; // of their sessions
  costs: Record<string, number>; // of those that have ended
}

async function loadLines(accountId: number, limit: number, signal: AbortSignal): Promise<Lines> {
  // In this order, a session that ends meanwhile cannot count as ended without its refund.
  const unfinished = (await listUnfinished(signal)).map(({ id }) => id);
  const lines = await listStatement(accountId, limit, signal);
  const names = await sessionNames(lines.map(({ session_id }) => session_id), signal);
  return { lines, names, costs: sessionCosts(lines, unfinished) };
}

function Line({ line, names, costs }: { line: StatementLine } & Omit<Lines, 'lines'>) {
  const cost = line.kind === 'reserve' ? costs[line.session_id ?? ''] : undefined;
  return (
    <tr>
      <td>
        {lineWords(line)} <SessionLink id={line.session_id} names={names} />
        {cost !== undefined && `, which cost ${formatCredits(cost)}`}
      </td>
      <td class="cell-time optional">
        <Time at={line.at} />
      </td>
      <td class="end">
        {line.credits > 0 && '+'}
        {formatCredits(line.credits)}
      </td>
      <td class="end">{formatCredits(line.balance)}</td>
    </tr>
  );
}

function Table({ holder, lines, names, costs }: Lines & { holder: string }) {
  return (
    <table class="list">
      <caption class="visually-hidden">Statement of {holder}, newest first</caption>
      <thead>
        <tr>
          <th scope="col">Description</th>
          <th scope="col" class="optional">
            Time
          </th>
          <th scope="col" class="end">
            Credits
          </th>
          <th scope="col" class="end">
            Balance
          </th>
        </tr>
      </thead>
      <tbody>
        {lines.map((line) => (
          <Line key={line.entry_id} line={line} names={names} costs={costs} />
        ))}
      </tbody>
    </table>
  );
}

// The file has all entries, and not only those that the page has loaded.
function Export({ balance: { account_id, holder } }: { balance: Balance }) {
  const [busy, setBusy] = useState(false);
  const [error, setError] = useState<unknown>();
  const run = async () => {
    if (busy) return;
    setBusy(true);
    setError(undefined);
    try {
      const lines = await listWholeStatement(account_id);
      const names = await sessionNames(lines.map(({ session_id }) => session_id), new AbortController().signal);
      saveCsv(statementCsv(lines, names), `credits-${fileName(holder)}`);
    } catch (problem) {
      setError(problem);
    }
    setBusy(false);
  };
  return (
    <>
      <button type="button" class="button small" aria-disabled={busy} onClick={run}>
        <Icon name="download" />
        {busy ? 'Exporting …' : 'Export CSV'}
      </button>
      <Alert error={error} />
    </>
  );
}

function Statement({ balance }: { balance: Balance }) {
  const [limit, setLimit] = useState(STEP);
  const { data: latest, error } = usePoll(
    `statement ${balance.account_id} ${balance.credits} ${limit}`,
    (signal) => loadLines(balance.account_id, limit, signal),
    () => SELDOM,
  );
  const data = useKept(latest);
  return (
    <Panel id="statement" title="Statement" note="Newest first">
      <div class="balance buttons spread">
        <p>Balance of {balance.holder}: <strong>{formatCredits(balance.credits)}</strong></p>
        <Export balance={balance} />
      </div>
      <Alert error={error} />
      {data && (data.lines.length > 0 ? <Table holder={balance.holder} {...data} /> : <p class="empty">This account has no entries yet.</p>)}
      {data && <More shown={data.lines.length} limit={limit} isLoading={latest === undefined} onMore={() => setLimit(limit + STEP)} />}
    </Panel>
  );
}

function Accounts({ chosen, choose }: { chosen: number; choose: (id: number) => void }) {
  const list = usePaged('balances', listBalances, SELDOM);
  if ((list.data?.total ?? 0) < 2 && !list.paging.hasSearched) return null;
  const row = ({ account_id: id, holder, kind, credits }: Balance) => (
    <tr key={id}>
      <th scope="row">
        <label class="turn">
          <input type="radio" name="account" checked={id === chosen} onChange={() => choose(id)} />
          <span>
            {holder} <span class="muted">{kind === 'island' ? 'Island' : kind}</span>
          </span>
        </label>
      </th>
      <td class="end">{formatCredits(credits)}</td>
    </tr>
  );
  return (
    <Panel id="accounts" title="Accounts" note="Choose one to see its statement">
      <Alert error={list.error} />
      <PagedList list={list} noun="account">
        {(balances) => (
          <div class="accounts">
            <table class="list">
              <thead>
                <tr>
                  <th scope="col">Account</th>
                  <th scope="col" class="end">Balance</th>
                </tr>
              </thead>
              <tbody>{balances.map(row)}</tbody>
            </table>
          </div>
        )}
      </PagedList>
    </Panel>
  );
}

async function loadAccount(id: number | null, who: Account, signal: AbortSignal): Promise<Balance | null> {
  const wanted = id === null ? { holder: `eq.${who.subject}` } : { account_id: `eq.${id}` };
  return (await findBalance(wanted, signal)) ?? (await findBalance({}, signal)) ?? null;
}

export function CreditsPage({ who }: { who: Account }) {
  const [id, setId] = useRemembered<number | null>('account', null);
  const { data, error } = usePoll(`account ${id}`, (signal) => loadAccount(id, who, signal), () => SELDOM);
  const chosen = useKept(data);
  return (
    <>
      <div class="page-head">
        <PageTitle>Credits</PageTitle>
      </div>
      <Alert error={error} />
      {chosen === undefined && !error && <p class="loading">Loading …</p>}
      {chosen === null && (
        <div class="panel empty">
          <p>You have no account yet. One is created when you first receive credits or start a paid session.</p>
        </div>
      )}
      {chosen && (
        <div class="columns halves">
          <Accounts chosen={id ?? chosen.account_id} choose={setId} />
          <Statement key={chosen.account_id} balance={chosen} />
        </div>
      )}
    </>
  );
}

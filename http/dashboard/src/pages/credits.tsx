// Accounts that one may see, and the statement of one of them: one's own, unless another is chosen.
import { useState } from 'preact/hooks';
import type { Account } from '../account';
import { listBalances, listStatement, sessionNames } from '../calls';
import { Alert } from '../components/alert';
import { More } from '../components/more';
import { PageTitle } from '../components/page-title';
import { Panel } from '../components/panel';
import { SessionLink } from '../components/session-link';
import { Time } from '../components/time';
import { lineWords } from '../credit-words';
import { formatCredits } from '../format';
import { SELDOM, useKept, usePoll } from '../poll';
import type { Balance, StatementLine } from '../types';

const STEP = 50;

interface Lines {
  lines: StatementLine[];
  names: Record<string, string>; // of their sessions
}

async function loadLines(accountId: number, limit: number, signal: AbortSignal): Promise<Lines> {
  const lines = await listStatement(accountId, limit, signal);
  return { lines, names: await sessionNames(lines.map(({ session_id }) => session_id), signal) };
}

function Line({ line, names }: { line: StatementLine; names: Lines['names'] }) {
  return (
    <tr>
      <td>
        {lineWords(line)} <SessionLink id={line.session_id} names={names} />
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

function Table({ holder, lines, names }: Lines & { holder: string }) {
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
          <Line key={line.entry_id} line={line} names={names} />
        ))}
      </tbody>
    </table>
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
      <p class="balance">
        Balance of {balance.holder}: <strong>{formatCredits(balance.credits)}</strong>
      </p>
      <Alert error={error} />
      {data && (data.lines.length > 0 ? <Table holder={balance.holder} {...data} /> : <p class="empty">This account has no entries yet.</p>)}
      {data && <More shown={data.lines.length} limit={limit} isLoading={latest === undefined} onMore={() => setLimit(limit + STEP)} />}
    </Panel>
  );
}

function Choice({ balances, chosen, choose }: { balances: Balance[]; chosen: Balance; choose: (id: number) => void }) {
  if (balances.length < 2) return null;
  return (
    <label class="inline-field">
      <span class="label">Account</span>
      <select value={String(chosen.account_id)} onChange={(event) => choose(Number(event.currentTarget.value))}>
        {balances.map((balance) => (
          <option key={balance.account_id} value={String(balance.account_id)}>
            {balance.holder} ({balance.kind}): {formatCredits(balance.credits)}
          </option>
        ))}
      </select>
    </label>
  );
}

export function CreditsPage({ who }: { who: Account }) {
  const [id, setId] = useState<number | null>(null);
  const { data: balances, error } = usePoll('balances', listBalances, () => SELDOM);
  const chosen = balances?.find((balance) => balance.account_id === id) ?? balances?.find((balance) => balance.holder === who.subject) ?? balances?.[0];
  return (
    <>
      <div class="page-head">
        <PageTitle>Credits</PageTitle>
        {balances && chosen && <Choice balances={balances} chosen={chosen} choose={setId} />}
      </div>
      <Alert error={error} />
      {!balances && !error && <p class="loading">Loading …</p>}
      {balances && !chosen && (
        <div class="panel empty">
          <p>You have no account yet. One is created when you first receive credits or start a paid session.</p>
        </div>
      )}
      {chosen && <Statement key={chosen.account_id} balance={chosen} />}
    </>
  );
}

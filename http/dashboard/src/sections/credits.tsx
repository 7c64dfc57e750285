// What a session with a price costs: what is reserved for it, paid so far and to
// whom, and what went back.
import { account, isIsland } from '../account';
import { ifAllowed } from '../api';
import { listBudgetWarnings, listEarnings } from '../calls';
import { Fact } from '../components/fact';
import { Icon } from '../components/icon';
import { PagedList, usePaged } from '../components/paging';
import { Panel } from '../components/panel';
import { priceWords } from '../credit-words';
import { eventText } from '../event-words';
import { formatCount, formatCredits } from '../format';
import { OFTEN, SELDOM, usePoll } from '../poll';
import { useStore } from '../store';
import { isActive, type Earning, type Price, type SessionCredits } from '../types';
import type { SectionProps } from './section';

function Earnings({ earnings }: { earnings: Earning[] }) {
  return (
    <table class="list">
      <caption class="visually-hidden">Credits paid so far, by Island</caption>
      <thead>
        <tr>
          <th scope="col">Island</th>
          <th scope="col" class="end">
            Updates paid
          </th>
          <th scope="col" class="end">
            Credits
          </th>
        </tr>
      </thead>
      <tbody>
        {earnings.map((earning) => (
          <tr key={earning.host_id}>
            <th scope="row">{earning.host_id}</th>
            <td class="end">{formatCount(earning.updates)}</td>
            <td class="end">{formatCredits(earning.credits)}</td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}

function Totals({ credits }: { credits: SessionCredits }) {
  return (
    <dl class="facts credits">
      <Fact name="Reserved at the start" value={formatCredits(credits.reserved)} />
      <Fact name="Paid so far" value={formatCredits(credits.paid)} />
      <Fact name="Left in escrow" value={formatCredits(credits.left)} />
      <Fact name="Refunded" value={formatCredits(credits.refunded)} />
    </dl>
  );
}

function Account({ session }: SectionProps) {
  const [key, period] = [`${session.id} ${isActive(session)}`, isActive(session) ? OFTEN : SELDOM];
  const earnings = usePaged(`earnings ${key}`, (page, signal) => listEarnings(session.id, page, signal), period);
  const { data: warning } = usePoll(
    `budget ${key}`,
    async (signal) => (isActive(session) && (await ifAllowed(listBudgetWarnings(session.id, signal)))[0]) || null,
    () => period,
  );
  return (
    <Panel id="credits" title="Credits" note={`Islands earn ${priceWords(session.config.price as Price | undefined)}`}>
      {warning && (
        <p class="notice" role="status">
          <Icon name="dropped" />
          {eventText(warning)}
        </p>
      )}
      {session.credits ? <Totals credits={session.credits} /> : <p class="note">Only your own earnings are shown.</p>}
      <PagedList list={earnings} noun="Island">{(rows) => <Earnings earnings={rows} />}</PagedList>
    </Panel>
  );
}

export function Credits({ session }: SectionProps) {
  const who = useStore(account)!;
  // An Island gets no totals, but may read its own earnings.
  const isPaid = isIsland(who) ? Object.keys(session.config.price ?? {}).length > 0 : Boolean(session.credits);
  return isPaid ? <Account session={session} /> : null;
}

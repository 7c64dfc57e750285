// A card for each Island that takes part. Many are summarised by status, with cards on request.
import { useState } from 'preact/hooks';
import { account, isIsland } from '../account';
import { getSession } from '../calls';
import { causeOf, mainCauses } from '../causes';
import { useNow } from '../clock';
import { MetricWords } from '../components/metric-words';
import { Panel } from '../components/panel';
import { Status } from '../components/status';
import { StatusCounts } from '../components/status-counts';
import { Ago } from '../components/time';
import { listsAll, participantCount, statusCounts } from '../counts';
import { plural } from '../format';
import { participantStatus } from '../phase';
import { SELDOM, usePoll, useSettled } from '../poll';
import { isRecordLevel } from '../record-privacy';
import { cardMetrics, headlineMetric } from '../result';
import { useStore } from '../store';
import { isActive, type Participant, type ParticipantStatus, type Session } from '../types';
import { isUnresponsive } from '../waiting';
import type { SectionProps } from './section';

const MANY = 12;
const MOST_FOUND = 20;

// The coordinator keeps an Island's status until it drops out, which can take the rest of a round.
function CardStatus({ who, session }: SectionProps & { who: Participant }) {
  const now = useNow();
  const isSilent = now !== null && isUnresponsive(session, who, now);
  return <Status status={isSilent ? 'silent' : participantStatus(session, who.status)} />;
}

function Card({ who, session, isExplained }: { who: Participant; session: Session; isExplained: boolean }) {
  const isNoisy = isRecordLevel(session.privacy);
  const headline = headlineMetric(session);
  const { metrics, isTraining } = cardMetrics(session, who);
  const counts = [who.rounds_completed !== null && plural(who.rounds_completed, 'round'), !isNoisy && who.total_samples && plural(who.total_samples, 'sample')];
  return (
    <li class={`card card-${who.status}`} data-host={who.host_id}>
      <div class="card-head">
        <h3>{who.host_id}</h3>
        <CardStatus who={who} session={session} />
      </div>
      {who.reason && !isExplained && <p class="reason">{causeOf(who.reason)}</p>}
      <p class="muted">
        {counts.filter(Boolean).join(' · ')}
        {isActive(session) && who.last_seen !== null && (
          <>
            {counts.some(Boolean) && ' · '}seen <Ago at={who.last_seen} />
          </>
        )}
      </p>
      <p>
        {isTraining && <span class="metric">training:</span>}
        <MetricWords metrics={metrics} most={headline ? 1 : 2} leading={headline ?? 'accuracy'} isNoisy={isNoisy} />
      </p>
    </li>
  );
}

function Cards({ shown, session }: SectionProps & { shown: Participant[] }) {
  const explained = new Set(mainCauses(session).flatMap(({ islands }) => islands));
  return (
    <ul class="cards" tabIndex={shown.length > 4 ? 0 : undefined} aria-label="Islands">
      {shown.map((who) => (
        <Card key={who.host_id} who={who} session={session} isExplained={explained.has(who.host_id)} />
      ))}
    </ul>
  );
}

function Crowd({ session }: SectionProps) {
  const [search, setSearch] = useState('');
  const wanted = search.trim().toLowerCase();
  const asked = useSettled(listsAll(session) ? '' : wanted);
  const load = async (signal: AbortSignal) =>
    asked ? getSession(session.id, signal, { search: asked, skip_rounds: session.rounds.length }) : null;
  const { data: searched } = usePoll(`participants of ${session.id} like ${asked}`, load, () => SELDOM);
  const found = (searched ?? session).participants.filter(({ host_id, status }) =>
    wanted === '' ? status === 'dropped' : host_id.toLowerCase().includes(wanted),
  );
  const count =
    wanted === '' ? participantCount(session, 'dropped') : participantCount(searched ?? { participants: found });
  const hidden = count - Math.min(found.length, MOST_FOUND);
  const statuses = Object.entries(statusCounts(session)) as [ParticipantStatus, number][];
  return (
    <div class="crowd">
      <StatusCounts statuses={statuses.map(([status, n]) => [participantStatus(session, status), n])} />
      <input type="search" aria-label="Find an Island" placeholder="Find an Island" value={search} onInput={(event) => setSearch(event.currentTarget.value)} />
      {found.length > 0 && <Cards shown={found.slice(0, MOST_FOUND)} session={session} />}
      {hidden > 0 && <p class="note">{plural(hidden, 'more Island')} not shown. Type more of a name.</p>}
      {wanted !== '' && found.length === 0 && (searched || listsAll(session)) && (
        <p class="empty">No Islands match your search.</p>
      )}
    </div>
  );
}

export function Participants({ session }: SectionProps) {
  const { participants } = session;
  const [count, dropped] = [participantCount(session), participantCount(session, 'dropped')];
  const counted = count > 0 && `${plural(count, 'Island')}${dropped ? `, ${dropped} dropped out` : ''}`;
  const note = isIsland(useStore(account)!) ? 'Other Islands are hidden from you' : counted;
  return (
    <Panel id="participants" title="Participants" note={note}>
      {participants.length === 0 && <p class="empty">No Island has been invited yet.</p>}
      {participants.length > MANY ? <Crowd session={session} /> : <Cards shown={participants} session={session} />}
    </Panel>
  );
}

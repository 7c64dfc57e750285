// What happened, newest first. New ones are polled, older ones fetched on demand.
import { useRef, useState } from 'preact/hooks';
import { describe } from '../api';
import { listEvents } from '../calls';
import { briefEvents, type BriefEvent } from '../causes';
import { Icon, toneIcon } from '../components/icon';
import { Panel } from '../components/panel';
import { Time } from '../components/time';
import { VerifyChain } from '../components/verify-chain';
import { eventText, eventTone } from '../event-words';
import { OFTEN, SELDOM, usePoll } from '../poll';
import { isRecordLevel } from '../record-privacy';
import { isActive, type ChainVerdict, type FedEvent } from '../types';
import type { SectionProps } from './section';

const STEP = 20;
const MOST = 1000; // that are looked for between two polls

function Line({ event, broken, isNoisy }: { event: BriefEvent; broken: boolean; isNoisy: boolean }) {
  const tone = broken ? 'bad' : eventTone(event);
  return (
    <li class={`event event-${tone}${broken ? ' event-broken' : ''}`}>
      <Icon name={toneIcon[tone]} />
      <span>
        {eventText(event, isNoisy)}
        {event.times && ` (the last of ${event.times} times)`}
        {broken && <strong> The hash chain is broken here.</strong>}
      </span>
      <Time at={event.at} />
    </li>
  );
}

interface ListProps extends SectionProps {
  isBrief: boolean; // without routine
  turn: () => void;
}

function EventList({ session, isBrief, turn }: ListProps) {
  const known = useRef<FedEvent[]>([]);
  const [limit, setLimit] = useState(STEP);
  const [verdict, setVerdict] = useState<ChainVerdict>();
  const [problem, setProblem] = useState('');
  const [isFirstThere, setFirstThere] = useState(false); // the session's first event
  const isStale = useRef(true); // what is known is read again
  const load = async (signal: AbortSignal): Promise<FedEvent[]> => {
    if (isStale.current) known.current = await listEvents(session.id, Math.max(STEP, known.current.length), null, isBrief, signal);
    else known.current = [...(await listEvents(session.id, MOST, `gt.${known.current[0]?.id ?? 0}`, isBrief, signal)), ...known.current];
    isStale.current = false;
    return known.current;
  };
  const { data, error, refresh } = usePoll(`events ${session.id} ${isActive(session)}`, load, () => (isActive(session) ? OFTEN : SELDOM));
  if (error) return null; // Islands may not read events
  if (data === undefined && known.current.length === 0) return null;
  const events = known.current.slice(0, limit);
  // The event that breaks the hash chain must keep its own line.
  const lines = isBrief && verdict?.ok !== false ? briefEvents(events, session) : events;

  // What is shown beside a verdict is what was verified.
  const judge = (found: ChainVerdict | undefined) => {
    setVerdict(found);
    if (!found) return;
    isStale.current = true;
    refresh();
  };

  const showOlder = async () => {
    setProblem('');
    const before = known.current.at(-1)!.id;
    try {
      if (known.current.length < limit + STEP && !isFirstThere) {
        const older = await listEvents(session.id, STEP, `lt.${before}`, isBrief);
        if (known.current.at(-1)!.id !== before) return; // asked for twice
        known.current = [...known.current, ...older];
        setFirstThere(older.length < STEP);
      }
      setLimit(limit + STEP);
    } catch (reason) {
      setProblem(describe(reason));
    }
  };

  return (
    <Panel id="events" title="Events" note="Newest first">
      <VerifyChain sessionId={session.id} verdict={verdict} onVerdict={judge} />
      <label class="turn">
        <input type="checkbox" checked={!isBrief} onChange={turn} />
        Show routine events
      </label>
      <ol class="events">
        {lines.map((event) => (
          <Line key={event.id} event={event} broken={event.id === verdict?.event_id} isNoisy={isRecordLevel(session.privacy)} />
        ))}
      </ol>
      {problem && (
        <p class="alert" role="alert">
          {problem}
        </p>
      )}
      {(events.length < known.current.length || (events.length >= STEP && !isFirstThere)) && (
        <button type="button" class="button small" onClick={showOlder}>
          Show older
        </button>
      )}
    </Panel>
  );
}

export function Events({ session }: SectionProps) {
  const [isBrief, setBrief] = useState(true);
  return <EventList key={String(isBrief)} session={session} isBrief={isBrief} turn={() => setBrief(!isBrief)} />;
}

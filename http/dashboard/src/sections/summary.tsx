// The top of a session's page: its result, or else its progress and what it is waiting for.
import { account, mayDownload } from '../account';
import { getVersion, workloadOwner } from '../calls';
import { mainCauses } from '../causes';
import { useNow } from '../clock';
import { Banner } from '../components/banner';
import { Countdown } from '../components/countdown';
import { MissingIslands } from '../components/missing-islands';
import { RoundsBar } from '../components/progress';
import { Verdict } from '../components/verdict';
import { useIsStale } from '../connection';
import { plural, someNames } from '../format';
import { phaseOf, roundsDone, roundsText } from '../phase';
import { SELDOM, usePoll } from '../poll';
import { earlierRoundWords, isDiscouraged, messageWords, reasonWords, toneOf } from '../result';
import { Link, versionPath, workloadPath } from '../route';
import { useStore } from '../store';
import { isActive, type Judgement, type Session } from '../types';
import { secondsLeft, timeLeftWords, waitingFor } from '../waiting';
import { Ending } from './ending';
import type { SectionProps } from './section';

function Notices({ session }: SectionProps) {
  const reason = reasonWords(session);
  return (
    <>
      {reason && <p class="reason">{reason}</p>}
      {mainCauses(session).map(({ text, islands }) => (
        <p key={text} class="reason">
          <strong>{someNames(islands)}</strong> dropped out: {text}
        </p>
      ))}
      {session.last_error && isActive(session) && <p class="alert">The coordinator could not advance the session: {session.last_error}</p>}
      {session.notice_details?.map((notice) => (
        <Banner key={notice.text} subjects={[notice.text]}>{messageWords(notice)}</Banner>
      ))}
    </>
  );
}

// A new site cannot join a session that names its Islands, as a continuation does.
function Remedy({ session: { continues, config, workload, workload_id } }: SectionProps) {
  const restart = continues ? 'press “Continue”, which offers to go on with them' : 'start again with a lower minimum';
  return (
    <p>
      Training starts when enough Islands are ready. To train with those that are there, cancel this session and {restart}.{' '}
      {!config.islands && <Link to={workloadPath(workload_id)}>Invite more sites to {workload}</Link>}
    </p>
  );
}

function Recruiting({ session }: SectionProps) {
  const { recruiting } = session;
  if (!recruiting) return null;
  const missing = recruiting.missing.length + (recruiting.unlisted ?? 0);
  return (
    <div class="eligible">
      {missing > 0 && <p>{plural(missing, 'Island')} cannot take part now:</p>}
      <MissingIslands islands={recruiting.missing} />
      {recruiting.ready < recruiting.needed && <Remedy session={session} />}
    </div>
  );
}

// These three follow the clock, so that the rest of the page need not.
function TimeLeft({ session }: SectionProps) {
  const now = useNow();
  const seconds = now === null ? null : secondsLeft(session, now);
  return seconds === null ? null : <span class="muted">, {timeLeftWords(seconds)}</span>;
}

// Beside an estimate of the time left, a later deadline would seem to contradict it.
function Deadline({ session, deadline }: SectionProps & { deadline: string }) {
  const now = useNow();
  if (now === null) return null;
  const seconds = secondsLeft(session, now);
  return seconds !== null && now + 1000 * seconds < Date.parse(deadline) ? null : <Countdown deadline={deadline} />;
}

function WaitingFor({ session }: SectionProps) {
  const now = useNow();
  const waiting = now === null ? null : waitingFor(session, now);
  return waiting?.isStuck ? <Banner subjects={[`${session.current_round} ${waiting.text}`]}>{waiting.text}</Banner> : <p class="reason waiting">{waiting?.text}</p>;
}

function Progress({ session }: SectionProps) {
  const done = roundsDone(session);
  const phase = phaseOf(session);
  const isLastKnown = useIsStale() && isActive(session);
  return (
    <section class="panel summary" aria-label="Progress">
      <div class="overview-line">
        <p class="headline" data-testid="phase">
          {session.outcome?.headline ?? phase.text}
          {isLastKnown && ' (last known)'}
        </p>
        {phase.deadline && <Deadline session={session} deadline={phase.deadline} />}
      </div>
      <div class="overview-line">
        <RoundsBar done={done} total={session.total_rounds} label="Rounds completed" status={session.status} />
        <p class="rounds">
          {roundsText(session)}
          {isActive(session) && <TimeLeft session={session} />}
        </p>
      </div>
      {isActive(session) && !session.recruiting && <WaitingFor session={session} />}
      <Notices session={session} />
      <Recruiting session={session} />
      <Ending session={session} />
    </section>
  );
}

async function loadResult({ workload_id, result_version }: Session, signal: AbortSignal) {
  const [version, owner = ''] = await Promise.all([
    getVersion(workload_id, result_version!, signal),
    workloadOwner(workload_id, signal),
  ]);
  return version ? { version, owner } : null;
}

function Result({ session, judgement }: SectionProps & { judgement: Judgement }) {
  const who = useStore(account)!;
  const { data } = usePoll(`result ${session.id}`, (signal) => loadResult(session, signal), () => SELDOM);
  const earlier = data && earlierRoundWords(session, data.version);
  const mayUse =
    data?.version.status === 'ready' && mayDownload(who, data.version, data) && !isDiscouraged(judgement, data.version);
  const look = mayUse && toneOf(judgement) !== 'warn' ? 'button primary' : 'button';
  return (
    <section class={`panel summary result tone-${toneOf(judgement)}`} aria-label="Result">
      <div class="result-line">
        <Verdict judgement={judgement}>
          {earlier && <p>{earlier}</p>}
          <Notices session={session} />
        </Verdict>
        {data && (
          <Link to={versionPath(session.workload_id, data.version.version)} class={look}>
            {mayUse ? 'Use this model' : 'Model card'}
          </Link>
        )}
      </div>
      <Ending session={session} />
    </section>
  );
}

export function Summary({ session }: SectionProps) {
  const judgement = session.kind === 'training' && session.result_version !== null && session.outcome?.judgement;
  return judgement ? <Result session={session} judgement={judgement} /> : <Progress session={session} />;
}

// The top of a session's page: its result, or else its progress and what it is waiting for.
import { account, mayDownload } from '../account';
import { getEstimates, getVersion, workloadOwner } from '../calls';
import { mainCauses } from '../causes';
import { useNow } from '../clock';
import { Banner } from '../components/banner';
import { Countdown } from '../components/countdown';
import { Icon } from '../components/icon';
import { MissingIslands } from '../components/missing-islands';
import { RoundsBar } from '../components/progress';
import { QuotedEstimate } from '../components/quoted-estimate';
import { loadEvaluations, withEvaluators } from '../evaluators';
import { formatCount, plural, someNames } from '../format';
import { phaseOf, roundsDone } from '../phase';
import { SELDOM, usePoll } from '../poll';
import { earlierRoundWords, messageWords, reasonWords, resultOf } from '../result';
import { Link, versionPath, workloadPath } from '../route';
import { useStore } from '../store';
import { isActive, type Session } from '../types';
import { secondsLeft, timeLeftWords, waitingFor } from '../waiting';
import type { SectionProps } from './section';

function Notices({ session }: SectionProps) {
  return (
    <>
      {session.reason && <p class="reason">{reasonWords(session)}</p>}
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

function Recruiting({ session: { recruiting, workload, workload_id } }: SectionProps) {
  if (!recruiting) return null;
  const missing = recruiting.missing.length + (recruiting.unlisted ?? 0);
  return (
    <div class="eligible">
      {missing > 0 && <p>{plural(missing, 'Island')} cannot take part now:</p>}
      <MissingIslands islands={recruiting.missing} />
      <p>
        Training starts when enough Islands are ready. <Link to={workloadPath(workload_id)}>Invite more sites to {workload}</Link>, or start again with a lower minimum number of Islands.
      </p>
    </div>
  );
}

// These three follow the clock, so that the rest of the page need not.
function TimeLeft({ session }: SectionProps) {
  const seconds = secondsLeft(session, useNow());
  return seconds === null ? null : <span class="muted">, {timeLeftWords(seconds)}</span>;
}

// Beside an estimate of the time left, a later deadline would seem to contradict it.
function Deadline({ session, deadline }: SectionProps & { deadline: string }) {
  const now = useNow();
  const seconds = secondsLeft(session, now);
  return seconds !== null && now + 1000 * seconds < Date.parse(deadline) ? null : <Countdown deadline={deadline} />;
}

function WaitingFor({ session }: SectionProps) {
  const waiting = waitingFor(session, useNow());
  return waiting?.isStuck ? <Banner subjects={[`${session.current_round} ${waiting.text}`]}>{waiting.text}</Banner> : <p class="reason waiting">{waiting?.text}</p>;
}

function Progress({ session }: SectionProps) {
  const done = roundsDone(session);
  const phase = phaseOf(session);
  return (
    <section class="panel summary" aria-label="Progress">
      <div class="overview-line">
        <p class="headline" data-testid="phase">
          {(session.kind !== 'training' && session.outcome?.headline) || phase.text}
        </p>
        {phase.deadline && <Deadline session={session} deadline={phase.deadline} />}
      </div>
      <div class="overview-line">
        <RoundsBar done={done} total={session.total_rounds} label="Rounds completed" status={session.status} />
        <p class="rounds">
          <strong>{formatCount(done)}</strong> of {plural(session.total_rounds, 'round')}
          {isActive(session) && <TimeLeft session={session} />}
        </p>
      </div>
      {isActive(session) && !session.recruiting && <WaitingFor session={session} />}
      <Notices session={session} />
      <Recruiting session={session} />
    </section>
  );
}

async function loadResult({ id, kind, workload_id, result_version }: Session, signal: AbortSignal) {
  if (result_version === null || kind !== 'training') return null;
  const [version, owner = ''] = await Promise.all([getVersion(workload_id, result_version, signal), workloadOwner(workload_id, signal)]);
  if (!version) return null;
  const [evaluations, estimates] = await Promise.all([
    loadEvaluations(version.version_id, signal),
    getEstimates(version.version_id, signal).catch(() => []),
  ]);
  return { version, owner, evaluations, estimate: estimates.find(({ session_id }) => session_id === id) };
}

export function Summary({ session }: SectionProps) {
  const who = useStore(account);
  const { data } = usePoll(`result ${session.id} ${session.result_version}`, (signal) => loadResult(session, signal), () => SELDOM);
  const { outcome } = session;
  if (!data || !who || !outcome?.headline) return <Progress session={session} />;
  const { version } = data;
  const result = resultOf(withEvaluators(session, data.evaluations), outcome, version);
  const earlier = earlierRoundWords(session, version);
  const mayUse = version.status === 'ready' && mayDownload(who, version, data);
  return (
    <section class={`panel summary result result-${result.tone}`} aria-label="Result">
      <div class="result-line">
        <div>
          <p class="headline" data-testid="phase">
            <Icon name={result.tone === 'warn' ? 'dropped' : 'completed'} />
            {result.headline}
          </p>
          {outcome.validated && <QuotedEstimate estimate={outcome.validated} />}
          <p class={outcome.validated ? 'muted' : ''}>{result.sentence}</p>
          {data.estimate && (data.estimate.plots.length > 0 || data.estimate.apparent) && <p class="muted">{data.estimate.method}</p>}
        </div>
        <Link to={versionPath(session.workload_id, version.version)} class={`button${mayUse && result.tone !== 'warn' ? ' primary' : ''}`}>
          {mayUse ? 'Use this model' : 'Model card'}
        </Link>
      </div>
      {earlier && <p class="reason">{earlier}</p>}
      {result.caveats.map((caveat) => (
        <Banner key={caveat} subjects={[caveat]}>{caveat}</Banner>
      ))}
      <Notices session={session} />
    </section>
  );
}

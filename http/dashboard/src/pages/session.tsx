// One session, live.
import { useEffect, useRef } from 'preact/hooks';
import { mayCreate, mayTrain, type Account } from '../account';
import { announce } from '../announce';
import { ApiError } from '../api';
import { followSession, getWorkload } from '../calls';
import { Alert } from '../components/alert';
import { ContinueButton } from '../components/continue-button';
import { Controls } from '../components/controls';
import { NotFound } from '../components/not-found';
import { PageTitle } from '../components/page-title';
import { StartAgain } from '../components/start-again';
import { Status } from '../components/status';
import { Validations } from '../components/validations';
import { changes } from '../phase';
import { OFTEN, SELDOM, usePoll, useRefreshed } from '../poll';
import { Link, sessionsPath } from '../route';
import { MAIN_SECTIONS, SIDE_SECTIONS } from '../sections';
import { MetricCharts } from '../sections/metrics';
import { Participants } from '../sections/participants';
import { SessionCoefficients } from '../sections/performance';
import { Summary } from '../sections/summary';
import { isActive, type Session } from '../types';

function useChangesAnnounced(session: Session | undefined): void {
  const before = useRef<Session | undefined>(undefined);
  useEffect(() => {
    if (session && before.current) announce(changes(before.current, session));
    before.current = session;
  }, [session]);
}

// Creators see only their own sessions and those of their workloads, and may steer both. More training also needs the
// right to train the workload, whose loss pauses a session.
function Actions({ session, who, onChange }: { session: Session; who: Account; onChange: (session: Session) => void }) {
  const id = session.workload_id;
  const { data: workload, refresh } = usePoll(`workload ${id}`, (signal) => getWorkload(id, signal), () => SELDOM);
  useRefreshed(session.status, refresh);
  const mayRun = workload !== undefined && mayTrain(who, workload);
  return (
    <div class="buttons">
      <Controls session={session} mayResume={mayRun} onChange={onChange} />
      {mayRun && session.kind === 'training' && <StartAgain session={session} />}
      {mayRun && <ContinueButton session={session} />}
    </div>
  );
}

export function SessionPage({ id, who }: { id: string; who: Account }) {
  const known = useRef<Session | undefined>(undefined);
  const { data: session, error, put } = usePoll(
    `session ${id}`,
    async (signal) => (known.current = await followSession(id, known.current, signal)),
    (document) => (isActive(document) ? OFTEN : SELDOM),
  );
  useChangesAnnounced(session);
  const validated = (session?.config.validation as { version: number } | undefined)?.version;
  const missing = error instanceof ApiError && error.status === 404;

  return (
    <>
      <p class="crumb">
        <Link to={sessionsPath()}>Sessions</Link>
      </p>
      <div class="page-head">
        <div class="title-line">
          <PageTitle>{session ? session.name : missing ? 'Session not found' : 'Session'}</PageTitle>
          {session && <Status status={session.status} />}
        </div>
        {session && mayCreate(who) && <Actions session={session} who={who} onChange={put} />}
      </div>
      {missing ? <NotFound noun="session" /> : <Alert error={error} />}
      {!session && !error && <p class="loading">Loading …</p>}
      {session && (
        <>
          <Summary session={session} />
          <SessionCoefficients session={session} />
          <div class="columns first-screen">
            {validated ? (
              <Validations workloadId={session.workload_id} version={validated} />
            ) : (
              <MetricCharts session={session} />
            )}
            <Participants session={session} />
          </div>
          <div class="columns">
            <div class="main-column">
              {MAIN_SECTIONS.map((Section, place) => (
                <Section key={place} session={session} />
              ))}
            </div>
            <div class="side-column">
              {SIDE_SECTIONS.map((Section, place) => (
                <Section key={place} session={session} />
              ))}
            </div>
          </div>
        </>
      )}
    </>
  );
}

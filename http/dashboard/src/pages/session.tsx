// One session, live.
import { useEffect, useRef } from 'preact/hooks';
import { mayCreate, type Account } from '../account';
import { announce } from '../announce';
import { ApiError } from '../api';
import { followSession } from '../calls';
import { Alert } from '../components/alert';
import { ContinueButton } from '../components/continue-button';
import { Controls } from '../components/controls';
import { PageTitle } from '../components/page-title';
import { StartAgain } from '../components/start-again';
import { Status } from '../components/status';
import { Validations } from '../components/validations';
import { changes } from '../phase';
import { OFTEN, SELDOM, usePoll } from '../poll';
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
        <div class="buttons">
          {/* Creators see only their own sessions and those of their workloads, and may steer both. */}
          {session && mayCreate(who) && <Controls session={session} onChange={put} />}
          {session?.kind === 'training' && mayCreate(who) && <StartAgain session={session} />}
          {session && mayCreate(who) && <ContinueButton session={session} />}
        </div>
      </div>
      <Alert error={error} />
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

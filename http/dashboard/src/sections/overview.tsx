// Where a session stands: rounds, what is under way, until when.
import { Countdown } from '../components/countdown';
import { Icon } from '../components/icon';
import { MissingIslands } from '../components/missing-islands';
import { RoundsBar } from '../components/progress';
import { Time } from '../components/time';
import { formatCount, plural, sentence } from '../format';
import { phaseOf, roundsDone, versionsText } from '../phase';
import { Link, workloadPath } from '../route';
import { isActive } from '../types';
import type { SectionProps } from './section';

export function Overview({ session }: SectionProps) {
  const done = roundsDone(session);
  const phase = phaseOf(session);
  const { round } = phase;
  return (
    <section class="panel overview" aria-label="Progress">
      <div class="overview-line">
        <p class="phase" data-testid="phase">
          {phase.text}
        </p>
        {phase.deadline && <Countdown deadline={phase.deadline} />}
      </div>
      <div class="overview-line">
        <RoundsBar done={done} total={session.total_rounds} label="Rounds completed" status={session.status} />
        <p class="rounds">
          <strong>{formatCount(done)}</strong> of {plural(session.total_rounds, 'round')}
        </p>
      </div>
      {round && round.state === 'open' && round.updates !== null && round.tasks !== null && round.tasks > 0 && (
        <div class="overview-line minor">
          <progress
            class="bar thin"
            value={round.updates}
            max={round.tasks}
            aria-label={round.kind === 'train' ? 'Updates received in this round' : 'Final evaluation results received'}
          />
        </div>
      )}
      {session.reason && <p class="reason">{session.reason}</p>}
      {session.last_error && isActive(session) && <p class="alert">The coordinator could not advance the session: {session.last_error}</p>}
      {session.notices?.map((notice) => (
        <p key={notice} class="notice">
          <Icon name="dropped" />
          {sentence(notice)}
        </p>
      ))}
      {session.recruiting && session.recruiting.missing.length > 0 && (
        <div class="eligible">
          <p>{plural(session.recruiting.missing.length, 'Island')} cannot take part now:</p>
          <MissingIslands islands={session.recruiting.missing} />
        </div>
      )}
      <dl class="facts">
        <div>
          <dt>Workload</dt>
          <dd>
            <Link to={workloadPath(session.workload_id)}>{session.workload}</Link>
          </dd>
        </div>
        <div>
          <dt>Owner</dt>
          <dd>{session.owner}</dd>
        </div>
        <div>
          <dt>Model versions</dt>
          <dd>{versionsText(session)}</dd>
        </div>
        <div>
          <dt>Created</dt>
          <dd>
            <Time at={session.created_at} />
          </dd>
        </div>
        <div>
          <dt>Started</dt>
          <dd>
            <Time at={session.started_at} />
          </dd>
        </div>
        <div>
          <dt>Ended</dt>
          <dd>
            <Time at={session.finished_at} />
          </dd>
        </div>
      </dl>
    </section>
  );
}

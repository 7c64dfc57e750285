// How the server is: what is wrong, and what to do about it.
import { adviceOf, subjectsOf } from '../advice';
import { useIsStale } from '../connection';
import { humanize, plural, sentence } from '../format';
import { Link, sessionsPath } from '../route';
import type { Check } from '../types';
import { Banner } from './banner';
import { Icon } from './icon';

const ended = (text: string): string => (/[.!?;]$/.test(text) ? text : sentence(text));

function Failed({ check }: { check: Check }) {
  const { detail, action, sessions, sql } = adviceOf(check);
  return (
    <Banner subjects={subjectsOf(check)}>
      <strong>{humanize(check.check)}:</strong> {ended(detail)} {action} {sessions && <Link to={sessionsPath({ status: sessions })}>View sessions</Link>}
      {sql && (
        <details>
          <summary>For the database administrator</summary>
          {sql}
        </details>
      )}
    </Banner>
  );
}

export function Health({ checks }: { checks: Check[] }) {
  const wrong = checks.filter(({ ok }) => !ok);
  if (useIsStale()) return <p class="health muted">The health of the coordinator is not known now.</p>;
  if (wrong.length === 0) {
    return (
      <p class="health good">
        <Icon name="completed" />
        All health checks passed.
      </p>
    );
  }
  return (
    <section class="health" aria-label="Failed health checks">
      <p class="muted">{plural(wrong.length, 'health check')} failed.</p>
      {wrong.map((check) => (
        <Failed key={check.check} check={check} />
      ))}
    </section>
  );
}

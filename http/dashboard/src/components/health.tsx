// How the server is: what is wrong, and what to do about it.
import { humanize, sentence } from '../format';
import type { Check } from '../types';
import { Icon } from './icon';

const ended = (text: string): string => (/[.!?;]$/.test(text) ? text : sentence(text));

export function Health({ checks }: { checks: Check[] }) {
  const wrong = checks.filter(({ ok }) => !ok);
  if (wrong.length === 0) {
    return (
      <p class="health good">
        <Icon name="completed" />
        All health checks passed.
      </p>
    );
  }
  return (
    <ul class="health" aria-label="Failed health checks">
      {wrong.map(({ check, detail, hint }) => (
        <li key={check} class="notice">
          <Icon name="dropped" />
          <span>
            <strong>{humanize(check)}:</strong> {ended(detail)} {hint}
          </span>
        </li>
      ))}
    </ul>
  );
}

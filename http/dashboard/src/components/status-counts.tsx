// How many Islands have each status, the most common first.
import { formatCount } from '../format';
import type { ShownStatus } from '../phase';
import { Status } from './status';

export function StatusCounts({ statuses }: { statuses: ShownStatus[] }) {
  const counts = [...new Set(statuses)].map((status) => ({ status, count: statuses.filter((other) => other === status).length })).sort((a, b) => b.count - a.count);
  return (
    <dl class="status-counts">
      {counts.map(({ status, count }) => (
        <div key={status}>
          <dt>
            <Status status={status} />
          </dt>
          <dd>
            <progress class="bar thin" value={count} max={statuses.length} aria-hidden="true" />
            <strong>{formatCount(count)}</strong>
          </dd>
        </div>
      ))}
    </dl>
  );
}

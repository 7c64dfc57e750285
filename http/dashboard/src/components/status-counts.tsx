// How many Islands have each status, the most common first.
import { tally, total } from '../counts';
import { formatCount } from '../format';
import type { ShownStatus } from '../phase';
import { Status } from './status';

export function StatusCounts({ statuses }: { statuses: [ShownStatus, number][] }) {
  const counts = Object.entries(tally(statuses))
    .map(([status, count]) => ({ status: status as ShownStatus, count }))
    .sort((a, b) => b.count - a.count);
  const all = total(counts.map(({ count }) => count));
  return (
    <dl class="status-counts">
      {counts.map(({ status, count }) => (
        <div key={status}>
          <dt>
            <Status status={status} />
          </dt>
          <dd>
            <progress class="bar thin" value={count} max={all} aria-hidden="true" />
            <strong>{formatCount(count)}</strong>
          </dd>
        </div>
      ))}
    </dl>
  );
}

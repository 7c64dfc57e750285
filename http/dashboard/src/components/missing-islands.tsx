// Islands that cannot take part, by their reason, each with its remedy.
import { someNames } from '../format';
import { absencesOf } from '../waiting';

export function MissingIslands({ islands }: { islands: { host_id: string; reason: string | null }[] }) {
  return (
    <ul class="absences">
      {absencesOf(islands).map(({ names, reason, remedy }) => (
        <li key={reason}>
          <strong>{someNames(names)}</strong>: {reason}. {remedy}
        </li>
      ))}
    </ul>
  );
}

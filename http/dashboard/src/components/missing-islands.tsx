// Islands that cannot take part, by their reason, each with its remedy.
import { someNames } from '../format';
import type { AbsentIsland } from '../types';
import { absencesOf } from '../waiting';

export function MissingIslands({ islands }: { islands: AbsentIsland[] }) {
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

// A session by its name. Nothing if it was deleted, or if the caller may not see it.
import { Link, sessionPath } from '../route';

export function SessionLink({ id, names }: { id: string | null | undefined; names: Record<string, string> }) {
  return id && names[id] !== undefined ? <Link to={sessionPath(id)}>{names[id]}</Link> : null;
}

// The coordinator gives the same answer for something that is hidden as for something that does not exist.
import { plural } from '../format';
import { Notice } from './notice';

export function NotFound({ count = 1, noun }: { count?: number; noun: string }) {
  if (count === 0) return null;
  const cause = count === 1 ? 'was not found. It does not exist, or is' : 'were not found. They do not exist, or are';
  return <Notice>{plural(count, noun)} {cause} hidden from you.</Notice>;
}

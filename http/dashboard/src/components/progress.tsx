// How many rounds are done. The element itself tells screen readers.
import { progressWords } from '../phase';

interface Props {
  done: number;
  total: number;
  label: string;
  status: string;
}

export function RoundsBar({ done, total, label, status }: Props) {
  // A session that has converged or stopped early has nothing left to do.
  const value = status === 'completed' ? total : done;
  const text = progressWords(done, total);
  return <progress class={`bar bar-${status}`} value={value} max={total} aria-label={label} aria-valuetext={text} />;
}

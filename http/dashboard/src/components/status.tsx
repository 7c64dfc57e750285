// A status: icon and word in its colour.
import { useIsStale } from '../connection';
import { STATUS_WORDS, type ShownStatus } from '../phase';
import { Icon } from './icon';

// These stay true without fresh data.
const FINAL: ShownStatus[] = ['completed', 'failed', 'cancelled', 'ended'];

export function Status({ status }: { status: ShownStatus }) {
  const isLastKnown = useIsStale() && !FINAL.includes(status);
  return (
    <span class={`status status-${isLastKnown ? 'stale' : status}`}>
      <Icon name={status} />
      {STATUS_WORDS[status]}
      {isLastKnown && ' (last known)'}
    </span>
  );
}

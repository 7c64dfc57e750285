// What concerns every page: whether answers come, and what a screen reader is told.
import { useEffect, useRef } from 'preact/hooks';
import { announcement } from '../announce';
import { paragraph } from '../api';
import { reloadAll, trouble } from '../connection';
import { formatTime } from '../format';
import { useStore } from '../store';
import { warnings } from '../warnings';
import { Notice } from './notice';

export function ConnectionNotice() {
  const now = useStore(trouble);
  return (
    <div class="connection" role="status">
      {now && (
        <div class="connection-notice">
          <p>
            <strong>{now.message}</strong> This page shows the last known state, from{' '}
            {formatTime(now.since, Date.now())}, and updates itself when the coordinator responds.
          </p>
          <button type="button" class="button small" onClick={reloadAll}>
            Retry now
          </button>
        </div>
      )}
    </div>
  );
}

export function ActionWarnings() {
  const shown = useStore(warnings);
  const box = useRef<HTMLDivElement>(null);
  // The action's button may be far down the page.
  useEffect(() => {
    if (shown.length > 0) box.current?.scrollIntoView({ block: 'center' });
  }, [shown]);
  return (
    <div ref={box} aria-live="polite" data-testid="warnings">
      {shown.map(paragraph).map((text) => <Notice key={text}>{text}</Notice>)}
    </div>
  );
}

export function Announcer() {
  return (
    <div class="visually-hidden" role="status" aria-live="polite" data-testid="announcer">
      {useStore(announcement)}
    </div>
  );
}

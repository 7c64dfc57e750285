// The server's time, so that countdowns are right on a machine whose clock is not.
import { useEffect, useState } from 'preact/hooks';
import { useIsStale } from './connection';
import { Store } from './store';

let offset = 0; // milliseconds that the server is ahead of us

// An HTTP date has whole seconds: smaller differences say nothing.
export function noteServerDate(date: string | null): void {
  const difference = Date.parse(date ?? '') - Date.now();
  if (Number.isNaN(difference)) return;
  offset = Math.abs(difference) > 2000 ? difference : 0;
}

export const serverNow = (): number => Date.now() + offset;

// Which day it is here: a page may stay open for longer.
export const today = new Store(new Date().toDateString());
if (typeof document !== 'undefined') setInterval(() => today.set(new Date().toDateString()), 60_000);

// Returns the server's time in milliseconds, anew every second. Without fresh data it returns null, because a clock
// that runs against an old state gives wrong conclusions.
export function useNow(): number | null {
  const isStale = useIsStale();
  const [now, setNow] = useState(serverNow);
  useEffect(() => {
    const timer = setInterval(() => setNow(serverNow()), 1000);
    return () => clearInterval(timer);
  }, []);
  return isStale ? null : now;
}

// Whether the page has fresh data. While any poll gets no answer, everything on the page is only the last known state.
import { Store, useStore } from './store';

export interface Trouble {
  message: string;
  since: number; // the time of the last answer before the first failure, in milliseconds
}

export const trouble = new Store<Trouble | null>(null);

export const useIsStale = (): boolean => useStore(trouble) !== null;

export const RELOAD = 'federated:reload';
export const reloads = new EventTarget();

// Makes every poll of the page ask at once.
export const reloadAll = (): void => void reloads.dispatchEvent(new Event(RELOAD));

const failing = new Map<object, string>();
let lastAnswer = Date.now();
let lastTrouble = -Infinity;
let isDown = false;

// Only the poll that has failed first needs to retry often, because its success reloads all others.
export const isProbe = (poll: object): boolean => failing.keys().next().value === poll;

// A hang counts too, because it keeps the Islands' heartbeats out just as well.
export const secondsSinceOutage = (): number => (Date.now() - lastTrouble) / 1000;

function noteTrouble(poll: object, message: string): void {
  failing.set(poll, message);
  const before = trouble.get();
  if (before?.message !== message) trouble.set({ message, since: before?.since ?? lastAnswer });
}

// A failure's own message stays while the poll tries again.
export const noteDelay = (poll: object): void => noteTrouble(poll, failing.get(poll) ?? 'The coordinator has not responded yet.');

export function noteFailure(poll: object, message: string): void {
  isDown = true;
  noteTrouble(poll, message);
}

export function forget(poll: object): void {
  if (!failing.delete(poll)) return;
  lastTrouble = Date.now();
  const [message] = failing.values();
  trouble.set(message === undefined ? null : { message, since: trouble.get()!.since });
}

// A poll that has never failed reloads nothing, or one broken panel would be retried at the pace of all the others.
export function noteAnswer(poll: object, hadFailed: boolean): void {
  lastAnswer = Date.now();
  forget(poll);
  if (!hadFailed || !isDown) return;
  isDown = false;
  reloadAll();
}

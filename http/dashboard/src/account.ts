// Who is signed in: the token, kept for this tab and those that it opens, and what it says of its holder.
// The server decides what is allowed; this only hides what cannot work.
import { SITE } from './route';
import { Store } from './store';
import type { Workload } from './types';

export interface Account {
  token: string;
  subject: string;
  role: string; // without the prefix federated_
  expiresAt: number | null; // milliseconds
}

const STORAGE_KEY = 'federated.token';

function decodePayload(part: string): Record<string, unknown> {
  const bytes = Uint8Array.from(atob(part.replace(/-/g, '+').replace(/_/g, '/')), (c) => c.charCodeAt(0));
  return JSON.parse(new TextDecoder().decode(bytes)) as Record<string, unknown>;
}

// Throws with words for the person who pasted it.
export function readToken(text: string): Account {
  // As a terminal breaks it, or as the header that curl reads from a file.
  const token = text.trim().replace(/^(Authorization:\s*)?(Bearer\s+)?/i, '').replace(/\s/g, '');
  if (token === '') throw new Error('Paste a token, or choose a token file.');
  const parts = token.split('.');
  let payload: Record<string, unknown>;
  try {
    if (parts.length !== 3) throw new Error();
    payload = decodePayload(parts[1]!);
  } catch {
    throw new Error('This is not a token. A token has three parts separated by dots.');
  }
  const role = String(payload.role ?? '').replace(/^federated_/, '');
  const subject = String(payload.sub ?? payload.host_id ?? '');
  const expiresAt = typeof payload.exp === 'number' ? payload.exp * 1000 : null;
  return { token, subject, role, expiresAt };
}

function accountOf(token: string | null): Account | null {
  try {
    return readToken(token ?? '');
  } catch {
    return null;
  }
}

export const signInNotice = new Store<string | null>(null); // why the sign-in form is shown

// The link that federated-setup prints has a token behind "#", where browsers send it to nobody. It counts more than
// the one that this tab has kept, which may have ended.
function takeFromLink(): Account | null {
  const [, token] = /^#token=(.+)$/.exec(location.hash) ?? [];
  if (token === undefined) return null;
  history.replaceState(null, '', location.pathname);
  const who = accountOf(token);
  if (who) sessionStorage.setItem(STORAGE_KEY, who.token);
  else signInNotice.set('The token in this link is incomplete. Copy the whole link, or paste a token.');
  return who;
}

// Somebody without a token, where the server lets everybody look.
export const VISITOR: Account = { token: '', subject: 'Visitor', role: 'viewer', expiresAt: null };

export const account = new Store<Account | null>(typeof location === 'undefined' ? null : (takeFromLink() ?? accountOf(sessionStorage.getItem(STORAGE_KEY))));

// Tabs of this site tell each other who is signed in: a link that is opened in a new one does not ask for the token.
type Message = { ask: true } | { token: string } | { left: string; reason: string | null };
const tabs = typeof location === 'undefined' ? null : new BroadcastChannel(`federated ${SITE}`);
let isNew = account.get() === null; // has asked the others, and nobody has signed in or out here
const tell = (message: Message): void => tabs?.postMessage(message);

export function signIn(who: Account): void {
  isNew = false;
  sessionStorage.setItem(STORAGE_KEY, who.token);
  signInNotice.set(null);
  account.set(who);
}

function leave(reason: string | null): void {
  isNew = false;
  sessionStorage.removeItem(STORAGE_KEY);
  signInNotice.set(reason && `You were signed out. ${reason}`);
  account.set(null);
}

export function signOut(reason: string | null = null): void {
  const token = account.get()?.token;
  if (token !== undefined) tell({ left: token, reason });
  leave(reason);
}

function hear(message: Message): void {
  const token = account.get()?.token;
  if ('ask' in message && token !== undefined) tell({ token });
  if ('token' in message && isNew) signIn(message.token === '' ? VISITOR : readToken(message.token));
  if ('left' in message && message.left === token) leave(message.reason);
}

tabs?.addEventListener('message', ({ data }: MessageEvent<Message>) => hear(data));
if (isNew) tell({ ask: true });

// A link that is opened where this page is already does not load it anew.
if (typeof addEventListener !== 'undefined') {
  addEventListener('hashchange', () => {
    const who = takeFromLink();
    if (who) signIn(who);
  });
}

export const mayCreate = (who: Account): boolean => who.role === 'creator' || who.role === 'admin';

// A session or a workload.
export const maySteer = (who: Account, { owner }: { owner: string }): boolean =>
  who.role === 'admin' || (who.role === 'creator' && who.subject === owner);

export const mayTrain = (who: Account, workload: Workload): boolean =>
  maySteer(who, workload) ||
  (who.role === 'creator' && (workload.shared_with_all || (workload.shared_with ?? []).includes(who.subject)));

// Whoever owns the workload, or has trained this version.
export const mayDownload = (who: Account, version: { owner: string }, workload: { owner: string }): boolean =>
  maySteer(who, version) || maySteer(who, workload);

export const mayAdminister = (who: Account): boolean => who.role === 'admin';

export const maySeeHealth = (who: Account): boolean => who.role === 'viewer' || who.role === 'admin';

// These roles see all Islands and all sessions.
export const mayWatch = (who: Account): boolean => maySeeHealth(who) || who.role === 'auditor';

export const isIsland = (who: Account): boolean => who.role === 'island';

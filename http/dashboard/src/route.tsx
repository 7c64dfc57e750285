// Which page the address means, and how to get to another without a reload.
import type { ComponentChildren } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { Store } from './store';

export type Route =
  | { page: 'sessions'; status: string | null; workload: string | null; search: string; order: string | null }
  | { page: 'compare'; ids: string[] }
  | { page: 'session'; id: string }
  | { page: 'workload'; id: number }
  | { page: 'version'; id: number; version: number }
  | { page: 'versions'; id: number; versions: number[] }
  | { page: 'workloads' | 'islands' | 'start' | 'credits' | 'unknown' };

const TRAINING = '/training';
const PAGES = ['workloads', 'islands', 'start', 'credits'] as const;

// Another web server may have put everything below a path of its own: what is before ours.
export const siteOf = (pathname: string): string => pathname.slice(0, Math.max(0, pathname.lastIndexOf(TRAINING)));
export const SITE = typeof location === 'undefined' ? '' : siteOf(location.pathname);
const BASE = `${SITE}${TRAINING}`;
const UUID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i;

export function parseRoute(pathname: string, search = ''): Route {
  if (pathname !== BASE && !pathname.startsWith(`${BASE}/`)) return { page: 'unknown' };
  const query = new URLSearchParams(search);
  const parts = pathname.slice(BASE.length).split('/').filter(Boolean);
  if (parts.length === 0 || (parts.length === 1 && parts[0] === 'sessions')) {
    return { page: 'sessions', status: query.get('status'), workload: query.get('workload'), search: query.get('search') ?? '', order: query.get('order') };
  }
  if (parts.length === 1 && parts[0] === 'compare') return { page: 'compare', ids: (query.get('sessions') ?? '').split(',').filter((id) => UUID.test(id)) };
  const page = parts.length === 1 && PAGES.find((name) => name === parts[0]);
  if (page) return { page };
  if (parts.length === 2 && parts[0] === 'sessions' && UUID.test(parts[1]!)) return { page: 'session', id: parts[1]!.toLowerCase() };
  if (parts.length === 2 && parts[0] === 'workloads' && /^\d{1,15}$/.test(parts[1]!)) return { page: 'workload', id: Number(parts[1]) };
  const [, compared] = /^workloads\/(\d{1,15})\/compare$/.exec(parts.join('/')) ?? [];
  if (compared !== undefined) {
    const versions = (query.get('versions') ?? '').split(',').filter((number) => /^\d{1,9}$/.test(number));
    return { page: 'versions', id: Number(compared), versions: versions.map(Number) };
  }
  const [, id, version] = /^workloads\/(\d{1,15})\/versions\/(\d{1,9})$/.exec(parts.join('/')) ?? [];
  return version === undefined ? { page: 'unknown' } : { page: 'version', id: Number(id), version: Number(version) };
}

export function sessionsPath({ status, workload, search, order }: Partial<Omit<Extract<Route, { page: 'sessions' }>, 'page'>> = {}): string {
  const query = new URLSearchParams(Object.entries({ status, workload, search, order }).filter((entry): entry is [string, string] => Boolean(entry[1])));
  return `${BASE}/${query.size > 0 ? `?${query}` : ''}`;
}
export const comparePath = (ids: string[]): string => `${BASE}/compare?sessions=${ids.join(',')}`;
export const sessionPath = (id: string): string => `${BASE}/sessions/${id}`;
export const workloadsPath = `${BASE}/workloads`;
export const workloadPath = (id: number): string => `${workloadsPath}/${id}`;
export const versionPath = (workloadId: number, version: number): string => `${workloadPath(workloadId)}/versions/${version}`;
export const compareVersionsPath = (workloadId: number, versions: number[]): string =>
  `${workloadPath(workloadId)}/compare?versions=${versions.join(',')}`;
export const islandsPath = `${BASE}/islands`;
export const creditsPath = `${BASE}/credits`;
export const startPath = `${BASE}/start`;

const here = (): Route => (typeof location === 'undefined' ? { page: 'unknown' } : parseRoute(location.pathname, location.search));

export const route = new Store<Route>(here());

if (typeof addEventListener !== 'undefined') addEventListener('popstate', () => route.set(here()));

// What the browser keeps for a page, so that the way back leads to where one was.
const kept = (): Record<string, unknown> => (history.state as Record<string, unknown> | null) ?? {};
const keep = (more: Record<string, unknown>): void => history.replaceState({ ...kept(), ...more }, '');

export function navigate(path: string, replace = false): void {
  if (replace) history.replaceState(kept(), '', path);
  else {
    keep({ scroll: scrollY });
    history.pushState(null, '', path);
  }
  route.set(here());
  if (!replace) scrollTo(0, 0);
}

export function useRemembered<T>(name: string, initial: T): [T, (value: T) => void] {
  const [value, setValue] = useState<T>(() => (kept()[name] as T | undefined) ?? initial);
  const change = (next: T) => {
    keep({ [name]: next });
    setValue(next);
  };
  return [value, change];
}

// A page that is there again has its length only when its rows are.
export function useScrollBack(isReady: boolean): void {
  useEffect(() => {
    if (isReady && typeof kept().scroll === 'number') scrollTo(0, kept().scroll as number);
  }, [isReady]);
}

interface LinkProps {
  to: string;
  class?: string;
  current?: boolean;
  children: ComponentChildren;
}

export function Link({ to, current, children, ...rest }: LinkProps) {
  const follow = (event: MouseEvent) => {
    if (event.button !== 0 || event.metaKey || event.ctrlKey || event.shiftKey || event.altKey) return;
    event.preventDefault();
    navigate(to);
  };
  return (
    <a href={to} onClick={follow} aria-current={current ? 'page' : undefined} {...rest}>
      {children}
    </a>
  );
}

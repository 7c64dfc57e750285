// Search and paging for lists that grow with the number of Islands.
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import type { Page } from '../api';
import { ROWS_PER_PAGE, type PageQuery } from '../calls';
import { formatCount, plural } from '../format';
import { useKept, usePoll, useSettled } from '../poll';

interface Paging extends PageQuery {
  hasSearched: boolean;
  find: (search: string) => void;
  turn: (skip: number) => void;
}

type Load<T> = (query: PageQuery, signal: AbortSignal) => Promise<T>;

// The previous page stays until the next one has arrived, so the search field keeps the focus.
export function usePaged<T>(key: string, load: Load<T>, period: number) {
  const [state, setState] = useState({ search: '', skip: 0, hasSearched: false });
  const query = { search: useSettled(state.search.trim()), skip: state.skip };
  const polled = usePoll(`${key} ${JSON.stringify(query)}`, (signal) => load(query, signal), () => period);
  const paging: Paging = {
    ...state,
    find: (search) => setState({ search, skip: 0, hasSearched: true }),
    turn: (skip) => setState({ ...state, skip }),
  };
  return { ...polled, data: useKept(polled.data), paging };
}

export function SearchField({ paging: { search, find } }: { paging: Paging }) {
  return (
    <label class="inline-field">
      <span class="label">Search</span>
      <input type="search" value={search} placeholder="Part of a name" onInput={(e) => find(e.currentTarget.value)} />
    </label>
  );
}

export function Pager({ paging: { skip, turn }, total, noun }: { paging: Paging; total: number; noun: string }) {
  if (total <= ROWS_PER_PAGE && skip === 0) return null;
  const next = skip + ROWS_PER_PAGE;
  return (
    <p class="muted below">
      {formatCount(skip + 1)} to {formatCount(Math.min(next, total))} of {plural(total, noun)}{' '}
      <button type="button" class="button small" disabled={skip === 0} onClick={() => turn(skip - ROWS_PER_PAGE)}>
        Previous
      </button>{' '}
      <button type="button" class="button small" disabled={next >= total} onClick={() => turn(next)}>
        Next
      </button>
    </p>
  );
}

interface Props<T> {
  list: { data: Page<T> | undefined; paging: Paging };
  noun: string;
  children: (rows: T[]) => ComponentChildren;
}

export function PagedList<T>({ list: { data, paging }, noun, children }: Props<T>) {
  if (!data) return null;
  const hasSearch = paging.hasSearched || data.total > ROWS_PER_PAGE;
  return (
    <>
      {hasSearch && <SearchField paging={paging} />}
      {data.rows.length > 0 && children(data.rows)}
      {data.rows.length === 0 && hasSearch && <p class="empty">No {noun}s match your search.</p>}
      <Pager paging={paging} total={data.total} noun={noun} />
    </>
  );
}

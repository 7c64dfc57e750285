import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ApiError, describe, get, post, readByPost } from '../src/api';
import { route } from '../src/route';
import { warnings } from '../src/warnings';

// Answers of the server, one after the other.
function serve(answers: [number, unknown][]): void {
  globalThis.fetch = () => {
    const [status, body] = answers.shift()!;
    return Promise.resolve(new Response(JSON.stringify(body), { status }));
  };
}

test('a fresh token that an old clock refuses is tried again', async () => {
  serve([[401, { code: 'PGRST303', message: 'JWT issued at future' }], [200, { a: 1 }]]);
  assert.deepEqual(await get('/x'), { a: 1 });
});

test('any other refusal is final', async () => {
  serve([[401, { code: 'PGRST303', message: 'JWT expired' }], [200, {}]]);
  await assert.rejects(get('/x'), /The token has expired/);
});

test('no error repeats the words of PostgREST', async () => {
  for (const [status, code] of [[500, 'PGRST300'], [503, 'PGRST002'], [401, 'PGRST301'], [404, 'PGRST202']] as const) {
    serve([[status, { code, message: 'theirs', details: 'theirs', hint: 'theirs' }]]);
    assert.match(await get<string>('/x').catch(describe), /^The coordinator (?!.*theirs)/i);
  }
});

test('a busy or failing server is asked again, and a refusal is not repeated', async () => {
  const retried: number[] = [];
  for (const status of [400, 402, 403, 404, 409, 413, 429, 500, 502, 503, 504, 507]) {
    serve([[status, {}]]);
    const error: unknown = await get('/x').catch((reason: unknown) => reason);
    if (error instanceof ApiError && error.passing) retried.push(status);
  }
  assert.deepEqual(retried, [429, 500, 502, 503, 504, 507]);
});

test('the warnings of an action outlast polls, but not the page, and repeat no notice', async () => {
  const warning = { message: 'few Islands', details: null, hint: null };
  const repeated = { message: 'useless', details: 'too much noise.', hint: null };
  serve([[200, { warnings: [warning, repeated], notice_details: [{ text: 'too much noise' }] }], [200, {}]]);
  await post('/x', '{}');
  await readByPost('/x', '{}', new AbortController().signal);
  assert.deepEqual(warnings.get(), [warning]);
  route.set({ page: 'islands' });
  assert.deepEqual(warnings.get(), []);
});

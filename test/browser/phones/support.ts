// The coordinator and the example that test/runner/parts/phones.sh has started. PG* name a superuser.
import { execFileSync, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { type Browser, type BrowserContext, expect, type Page, test as base } from '@playwright/test';

export const folder = process.env.FED_FOLDER!;
export const read = (path: string) => readFileSync(`${folder}/${path}`, 'utf8').trim();
export const url = read('http/url');
export const run = (program: string, ...args: string[]) => execFileSync(program, args, { encoding: 'utf8', stdio: 'pipe' }).trim();
export const sql = (query: string) => run('psql', '-XqAt', '-c', query);

export const cleanups: (() => unknown)[] = [];
export const test = base.extend<{ cleanup: void }>({
  // eslint-disable-next-line no-empty-pattern -- Playwright requires the pattern
  cleanup: [async ({}, use) => {
    await use();
    for (const cleanup of cleanups.splice(0)) await cleanup();
    // The lock skips a session that the worker is just ending.
    sql('SELECT federated_cancel_session(id) FROM (SELECT id FROM federated.sessions WHERE finished_at IS NULL FOR NO KEY UPDATE) s');
  }, { auto: true }],
});

export function startSession(workload: string, islands: string[], config: object = {}, rounds = 1): string {
  const full = { islands, min_participants: islands.length, heartbeat_timeout: 600, make_current: 'never', ...config };
  return sql(`SELECT federated_start_session('test', federated_find_workload('${workload}'), ${rounds}, '${JSON.stringify(full)}')`);
}

export const status = (session: string) => sql(`SELECT status FROM federated.sessions WHERE id = '${session}'`);
export const completed = (session: string) => expect.poll(() => status(session)).toBe('completed');

type Row = { round: number; host_id: string; digest: string; counted_samples: number };
export const acceptedUpdates = (session: string): Row[] => JSON.parse(sql(`
  SELECT coalesce(json_agg(x), '[]') FROM (
    SELECT r.round_no AS round, i.host_id, encode(u.digest, 'hex') AS digest, u.counted_samples
    FROM federated.updates u JOIN federated.rounds r ON r.id = u.round_id JOIN federated.islands i ON i.id = u.island_id
    WHERE r.session_id = '${session}' AND r.kind = 'train' AND u.state = 'accepted' ORDER BY 1, 2) x`));

export const lastSeen = (host: string) => sql(`SELECT federated.last_heard(id) FROM federated.islands WHERE host_id = '${host}'`);
export const newHost = () => `phones.${randomUUID()}`;

export async function deviceToken(host_id: string, workload: string): Promise<string> {
  const response = await fetch(`${url}/api/v1/federated/rpc/device_token`, {
    method: 'POST',
    headers: { Authorization: `Bearer ${read('creator/group-token')}` },
    body: JSON.stringify({ host_id, workload, max_samples: 50 }),
  });
  return (await response.json()).token;
}

export function writeModel(tensors: Record<string, Float32Array | Int32Array>): string {
  let end = 0;
  const header = Buffer.from(JSON.stringify(Object.fromEntries(Object.entries(tensors).map(([name, values]) =>
    [name, { dtype: values instanceof Int32Array ? 'I32' : 'F32', shape: [values.length], data_offsets: [end, (end += values.byteLength)] }]))));
  const path = `${folder}/${randomUUID()}.safetensors`;
  const parts = [BigUint64Array.of(BigInt(header.length)), header, ...Object.values(tensors)];
  writeFileSync(path, Buffer.concat(parts.map((part) => Buffer.from(part.buffer, part.byteOffset, part.byteLength))));
  return path;
}

export function newWorkload(tensors: Parameters<typeof writeModel>[0] = { a: Float32Array.of(1, 2), b: Float32Array.of(3) }): string {
  const name = randomUUID();
  run('fed', 'model', 'import', name, writeModel(tensors), '--create');
  return name;
}

export function startFed(host: string, workload: string, trainer: string): void {
  sql(`SELECT federated_register_island('${host}')`);
  writeFileSync(`${folder}/${host}.token`, sql(`SELECT federated_issue_token('${host}', 'island')`), { mode: 0o600 });
  const child = spawn('fed', ['island', 'run', '--host-id', host, '--accept', workload, '--train', trainer, '--state-dir', `${folder}/${host}`,
    '--url', url, '--token-file', `${folder}/${host}.token`, '--ca-file', `${folder}/http/tls/ca.pem`, '--poll', '1', '--heartbeat', '1'], { stdio: 'ignore' });
  cleanups.push(() => child.kill() && once(child, 'exit'));
}

/** Opens the example in a new tab. Its CPU is four times slower from each download to the upload. */
export async function openTab(context: BrowserContext): Promise<Page> {
  const page = await context.newPage();
  const devtools = await context.newCDPSession(page);
  // Chromium throttles by busy-waiting, so twenty idle pages would occupy fifteen cores.
  page.on('request', (request) => {
    const rate = request.url().includes('/rpc/model') ? 4 : 1;
    if (!request.url().endsWith('/heartbeat')) devtools.send('Emulation.setCPUThrottlingRate', { rate }).catch(() => {}); // The page may have closed.
  });
  await page.goto('/');
  return page;
}

/** Creates a browser profile whose user has agreed to train, and has drawn one part of the digits. */
export async function newPhone(browser: Browser, part: string): Promise<{ context: BrowserContext; host: string; token: string }> {
  const localStorage = [{ name: 'consent', value: 'true' }, { name: 'drawings', value: read(`data/${part}.json`) }];
  const context = await browser.newContext({ storageState: { cookies: [], origins: [{ origin: process.env.FED_APP_URL!, localStorage }] } });
  cleanups.push(() => context.close());
  await context.request.get('/');
  const token = await (await context.request.post('/token')).text();
  return { context, token, host: JSON.parse(Buffer.from(token.split('.')[1]!, 'base64url').toString()).host_id };
}

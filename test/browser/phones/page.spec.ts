// The packed package and the example in Chromium. The coordinator has another origin than the page.
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import AxeBuilder from '@axe-core/playwright';
import { expect, type Page, type Request } from '@playwright/test';
import {
  acceptedUpdates, cleanups, completed, deviceToken, lastSeen, newHost, newPhone, newWorkload, openTab, startFed, startSession, test, url, writeModel,
} from './support';

/** Returns a script that runs an Island with this source of a train function. */
const islandScript = async (host: string, workload: string, train: string) => `
  void import('${process.env.FED_APP_URL}/federated-island/index.js').then(({ Island }) =>
    new Island({ ...${JSON.stringify({ url, workload, token: await deviceToken(host, workload), pollSeconds: 0.3 })}, train: ${train} }).run())`;

// Headless tabs are always visible.
const setHidden = (page: Page, value: boolean) => page.evaluate((value) => {
  Object.defineProperty(document, 'hidden', { value, configurable: true });
  document.dispatchEvent(new Event('visibilitychange'));
}, value);

test('a person draws with a finger, and sees what was sent', async ({ context }) => {
  const page = await openTab(context);
  await expect(page.getByRole('status')).toContainText('To take part');
  const touch = await context.newCDPSession(page);
  const { x, y } = (await page.locator('#pad').boundingBox())!;
  for (const [type, dx, dy] of [['touchStart', 60, 40], ['touchMove', 180, 40], ['touchMove', 100, 200]] as const) {
    await touch.send('Input.dispatchTouchEvent', { type, touchPoints: [{ x: x + dx, y: y + dy }] });
  }
  await touch.send('Input.dispatchTouchEvent', { type: 'touchEnd', touchPoints: [] });
  await page.getByRole('button', { name: 'Save' }).click();
  const { pixels } = (await page.evaluate(() => JSON.parse(localStorage.drawings)))[0];
  expect([pixels[3], pixels[32], pixels[62]].map(Math.round)).toEqual([1, 0, 0]);
  const token = page.waitForResponse('/token');
  await page.getByRole('checkbox').check();
  const { host_id } = JSON.parse(Buffer.from((await (await token).text()).split('.')[1]!, 'base64url').toString());
  startSession('digits', [host_id], { learning_rate: 0.1, local_epochs: 5 }, 10_000);
  await expect(page.locator('#sent')).toContainText('4810 weight changes, the sample count (1)');
  await expect(page.locator('#score')).toContainText('reads 1 of them correctly');
  await page.getByRole('checkbox').uncheck();
  expect((await new AxeBuilder({ page }).analyze()).violations).toEqual([]);
});

test('an update survives a reload, a hidden page and a second tab, and is accepted once', async ({ browser }) => {
  const { context, host } = await newPhone(browser, 'island-a');
  const session = startSession('digits', [host]);
  let held = 0;
  await context.route('**/submit_update', (route) => (++held > 2 ? route.continue() : undefined));
  const digests: string[] = [];
  const sha256 = (bytes: Buffer) => createHash('sha256').update(bytes).digest();
  context.on('request', (request) => {
    if (request.url().endsWith('/submit_update')) {
      digests.push(sha256(sha256(request.postDataBuffer()!)).toString('hex'));
    }
  });
  const first = await openTab(context);
  await expect.poll(() => held).toBe(1);
  // Training again would now give another digest.
  await first.evaluate(() => void (localStorage.drawings = JSON.stringify(JSON.parse(localStorage.drawings).slice(9))));
  await first.reload();
  await expect.poll(() => held).toBe(2);
  const second = await openTab(context);
  await expect(second.getByRole('status')).toHaveText('Another tab is training.');
  await setHidden(first, true);
  await completed(session);
  await expect(first.getByRole('status')).toHaveText('Paused while the page is hidden.');
  expect(acceptedUpdates(session).map(({ digest }) => [digest, digest, digest])).toEqual([digests]);
  await second.close();
  await setHidden(first, false);
  await expect(first.getByRole('status')).toHaveText('Waiting for the next round.');
});

test('heartbeats continue while train blocks the page', async ({ page }) => {
  const server = createServer().listen(0, '127.0.0.1');
  cleanups.push(() => server.close().closeAllConnections());
  await once(server, 'listening');
  const blocked = once(server, 'request');
  const host = newHost(), workload = newWorkload();
  await page.goto('/');
  await page.evaluate(await islandScript(host, workload, `() => {
    const request = new XMLHttpRequest();
    request.open('GET', 'http://127.0.0.1:${(server.address() as AddressInfo).port}', false);
    request.send();
    return { numSamples: 1 };
  }`));
  const session = startSession(workload, [host], { intermittent: true, heartbeat_timeout: 3 });
  const response: ServerResponse = (await blocked)[1];
  const seen = new Set<string>();
  await expect.poll(() => seen.add(lastSeen(host)).size).toBeGreaterThanOrEqual(3);
  response.setHeader('Access-Control-Allow-Origin', '*').end();
  await completed(session);
});

test('for the same weights, a web worker sends the bytes that fed sends', async ({ context }) => {
  // The names sort differently as numbers, by locale and as bytes. The values span two slices and many magnitudes.
  const sizes = Object.entries({ a: 270_000, B: 7, 10: 3, 9: 5, é: 2 });
  const fill = (value: (i: number, size: number) => number) =>
    Object.fromEntries(sizes.map(([name, length]) => [name, Float32Array.from({ length }, (_, i) => value(i, length))]));
  const trained = (i: number, size: number) => (i % 3 ? (i % 1000) / size : -0);
  const host = newHost(), workload = newWorkload({ ...fill((i) => Math.sin(i) * 10 ** -(i % 46)), Count: Int32Array.of(4) });
  startFed('linux', workload, `cp ${writeModel(fill(trained))} "$FED_UPDATE"; echo '{"num_samples": 1}' >"$FED_RESULT"`);
  const script = await islandScript(host, workload, `(weights) => {
    for (const values of Object.values(weights)) values.set(values.map((_, i) => (${trained})(i, values.length)));
    return { numSamples: 1 };
  }`);
  const page = await openTab(context);
  await page.evaluate((script) => void Object.assign(self, { worker: new Worker(URL.createObjectURL(new Blob([script]))) }), script);
  const session = startSession(workload, ['linux', host]);
  await expect.poll(() => acceptedUpdates(session)).toHaveLength(2);
  const [ofFed, ofWorker] = acceptedUpdates(session);
  expect(ofWorker!.digest).toBe(ofFed!.digest);
});

test('other drawings change only the update, its digests, the sample count and the metrics', async ({ browser }) => {
  const phones = [await newPhone(browser, 'island-a'), await newPhone(browser, 'island-b')];
  const { token, host, context: original } = phones[0]!;
  const cookies = await original.cookies();
  startSession('digits', [host]);
  const records: Record<string, Set<string>>[] = [];
  for (const [n, { context }] of phones.entries()) {
    // Both profiles are the same device, and get the same task because neither commit arrives.
    await context.addCookies(cookies);
    await context.addInitScript((n) => void (localStorage.drawings = JSON.stringify(JSON.parse(localStorage.drawings).slice(0, 20 + 5 * n))), n);
    await context.route('/token', (route) => route.fulfill({ body: token }));
    const requests: Request[] = [];
    context.on('request', (request) => request.url().startsWith('blob:') || requests.push(request));
    await context.route('**/submit_update', (route) => route.abort());
    await expect((await openTab(context)).getByRole('status')).toContainText('unreachable');
    const fields: Record<string, Set<string>> = {};
    for (const request of requests.slice(0, requests.findIndex((request) => request.url().endsWith('/submit_update')) + 1)) {
      const headers = await request.allHeaders();
      if (request.url().startsWith(url)) expect([headers.cookie, headers.referer].join('')).toBe('');
      const body = headers['content-type'] === 'application/json' ? request.postDataJSON() : { body: request.postDataBuffer()?.toString('hex') };
      // Whichever module is parsed first becomes the referrer of the modules that they share.
      if (request.resourceType() === 'script') delete headers.referer;
      for (const [name, value] of Object.entries({ ...headers, ...body, method: request.method(), url: request.url() })) {
        (fields[`${request.url().split('/').pop()} ${name}`] ??= new Set()).add(JSON.stringify(value));
      }
    }
    records.push(fields);
    await context.close();
  }
  const differing = Object.keys(Object.assign({}, ...records)).filter((field) => new Set(records.map((fields) => [...(fields[field] ?? [])].join())).size > 1);
  expect(differing.sort()).toEqual([
    'submit_update body', 'submit_update x-federated-metrics', 'submit_update x-federated-samples',
  ]);
});

test('a browser lets only the listed origin call, and only as an Island without cookies', async ({ page }) => {
  const token = await deviceToken(newHost(), 'digits');
  const attempt = (call: string, credentials: RequestCredentials = 'omit') => page.evaluate(
    ({ target, ...init }) => fetch(target, init).then((response) => response.status, () => 'blocked'),
    { target: `${url}/api/v1/federated/rpc/${call}`, credentials, method: 'POST', body: '{}', headers: { Authorization: `Bearer ${token}` } });
  await page.goto('/');
  expect([await attempt('heartbeat'), await attempt('heartbeat', 'include'), await attempt('device_token')]).toEqual([200, 'blocked', 'blocked']);
  await page.goto(page.url().replace('127.0.0.1', 'localhost'));
  expect(await attempt('heartbeat')).toBe('blocked');
});

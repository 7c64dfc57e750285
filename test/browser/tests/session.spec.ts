// A finished session: deep links, download, focus.
import { readFile } from 'node:fs/promises';
import { startSession, waitForStatus } from '../support/api';
import { env } from '../support/env';
import { expect, openAs, test } from '../support/fixtures';
import { events, sessionLink, sessionPath } from '../support/page';

let id: string;

test.beforeAll(async ({ playwright }) => {
  const request = await playwright.request.newContext({ baseURL: env.baseUrl, ignoreHTTPSErrors: true });
  id = (await startSession(request, 'Already finished', 2, { min_participants: 2 })).id;
  await waitForStatus(request, id, 'completed');
  await request.dispose();
});

test('a deep link works, also after a reload and before signing in', async ({ page }) => {
  await page.goto(sessionPath(id));
  await page.getByLabel('Access token').fill(env.tokens.viewer);
  await page.getByRole('button', { name: 'Sign in' }).click();
  await expect(page.getByRole('heading', { name: 'Already finished' })).toBeVisible();
  await page.reload();
  await expect(page.getByRole('heading', { name: 'Already finished' })).toBeVisible();
  await expect(page).toHaveTitle('Already finished · federated');
});

test('back and forward', async ({ page }) => {
  await openAs(page, 'creator', '/training/');
  await sessionLink(page, id).click();
  await expect(page.getByRole('heading', { level: 1 })).toHaveText('Already finished');
  await page.goBack();
  await expect(page.getByRole('heading', { name: 'Sessions' })).toBeFocused();
  await page.goForward();
  await expect(page.getByRole('heading', { level: 1 })).toHaveText('Already finished');
});

test('a session or page that does not exist', async ({ page }) => {
  await openAs(page, 'viewer', sessionPath('00000000-0000-4000-8000-000000000000'));
  await expect(page.getByRole('heading', { name: 'Session not found' })).toBeVisible();
  await expect(page.getByRole('alert')).toContainText('does not exist');
  await page.goto('/training/nowhere');
  await expect(page.getByRole('heading', { name: 'Page not found' })).toBeVisible();
});

test('a version is downloaded as a safetensors file', async ({ page }) => {
  await openAs(page, 'creator', sessionPath(id));
  const row = page.getByRole('row').filter({ hasText: 'result of this session' });
  const download = page.waitForEvent('download');
  await row.getByRole('button', { name: /^Download/ }).click();
  const file = await download;
  expect(file.suggestedFilename()).toMatch(new RegExp(`^${env.workload}-\\d+\\.safetensors$`));
  const bytes = await readFile(await file.path());
  const header = JSON.parse(bytes.subarray(8, 8 + Number(bytes.readBigUInt64LE(0))).toString()) as Record<string, unknown>;
  expect(Object.keys(header).length).toBeGreaterThan(0);
});

test('sessions are found by a part of their name, sorted, and laid over each other', async ({ page, request }) => {
  const other = (await startSession(request, '100 % other_one', 2, { min_participants: 2, learning_rate: 0.1 })).id;
  await waitForStatus(request, other, 'completed');
  await openAs(page, 'viewer', '/training/');
  const rows = page.getByRole('table').getByRole('rowheader');
  await page.getByLabel('Search').fill('% OTHER_');
  await expect(rows).toHaveCount(1);
  await expect(sessionLink(page, other)).toBeVisible();
  await expect(page.getByRole('row').filter({ has: sessionLink(page, other) })).toContainText(/loss [\d.]+.*accuracy 0\.\d+/);
  await page.getByLabel('Search').fill('');
  await page.getByLabel('Sort by').selectOption('Highest accuracy');
  await expect(page).toHaveURL(/order=accuracy/);
  await expect(sessionLink(page, id)).toBeVisible();
  const accuracies = (await page.locator('.cell-metrics').allInnerTexts()).flatMap((text) => /accuracy\s+([\d.]+)/.exec(text)?.[1] ?? []).map(Number);
  expect(accuracies.length).toBeGreaterThan(1);
  expect(accuracies).toEqual([...accuracies].sort((a, b) => b - a));

  await page.getByRole('checkbox', { name: 'Compare Already finished' }).check();
  await expect(page.getByText('Select 2 to 10 sessions')).toBeVisible();
  await page.getByRole('checkbox', { name: 'Compare 100 % other_one' }).check();
  await page.getByRole('link', { name: 'Compare 2 sessions' }).click();
  await expect(page.getByRole('img', { name: /^Chart of loss by round: .*Already finished from .*100 % other_one from/ })).toBeVisible();
  const differences = page.getByRole('region', { name: 'Differences' });
  await expect(differences.getByRole('row', { name: /learning_rate/ })).toHaveText(/learning_rate0\.010\.1/);
  await expect(differences.getByRole('row', { name: /batch_size/ })).toHaveCount(0);
  await expect(differences.getByRole('row', { name: /^Workload/ })).toContainText(env.workload);

  await page.goBack();
  await page.getByRole('button', { name: 'Clear the selection' }).click();
  await expect(page.getByRole('checkbox', { name: 'Compare Already finished' })).not.toBeChecked();
  await expect(page.getByRole('link', { name: 'Compare 2 sessions' })).toHaveCount(0);
});

test('sessions of one model', async ({ page }) => {
  await openAs(page, 'viewer', '/training/workloads');
  await page.getByRole('link', { name: env.workload, exact: true }).click();
  await page.getByRole('link', { name: 'View sessions' }).click();
  await expect(page.getByRole('combobox', { name: 'Workload' })).toHaveValue(env.workload);
  await expect(sessionLink(page, id)).toBeVisible();
  await page.goto('/training/?workload=another');
  await expect(page.getByText('Workload “another” has no sessions yet.')).toBeVisible();
});

test('many new events at once push none out of the list', async ({ page }) => {
  let newest = 100;
  await page.route('**/api/v1/federated/events?*', (route) => {
    const query = new URL(route.request().url()).searchParams;
    const [, way, id] = /^(lt|gt)\.(\d+)$/.exec(query.get('id') ?? '') ?? [];
    const all = Array.from({ length: newest }, (_, n) => newest - n).filter((n) => (way === 'lt' ? n < Number(id) : way === 'gt' ? n > Number(id) : true));
    const rows = all.slice(0, Number(query.get('limit'))).map((n) => ({ id: n, at: '2026-01-01T00:00:00Z', actor: 'x', kind: `kind_${n}`, detail: {} }));
    return route.fulfill({ json: query.get('kind') ? [] : rows });
  });
  await openAs(page, 'viewer', sessionPath(id));
  await expect(events(page)).toHaveCount(20);
  const older = page.getByRole('region', { name: 'Events' }).getByRole('button', { name: 'Show older' });
  for (const count of [40, 60]) {
    await older.click();
    await expect(events(page)).toHaveCount(count);
  }
  newest = 145;
  await page.evaluate(() => dispatchEvent(new Event('online'))); // asks at once
  await expect(events(page).first()).toContainText('Kind 145');
  await expect(events(page)).toHaveCount(60);
  for (const count of [80, 100, 120, 140, 145]) {
    await older.click();
    await expect(events(page)).toHaveCount(count);
  }
  await expect(events(page).last()).toContainText('Kind 1');
  await expect(older).toHaveCount(0);
});

// Over HTTP/1.1 a browser has six connections, and downloads can take them all.
test('the page speaks HTTP/2', async ({ page }) => {
  await openAs(page, 'viewer', sessionPath(id));
  await expect(page.getByRole('heading', { name: 'Already finished' })).toBeVisible();
  const protocols = await page.evaluate(() => performance.getEntriesByType('resource').map((entry) => (entry as PerformanceResourceTiming).nextHopProtocol));
  expect(new Set(protocols)).toEqual(new Set(['h2']));
});

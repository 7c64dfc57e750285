// Completed sessions: their page, their list and their comparison.
import { runSession } from '../support/api';
import { env, sql } from '../support/env';
import { become, expect, openAs, SHARED, test } from '../support/fixtures';
import { expectGoodLooks } from '../support/looks';
import { cards, charts, downloaded, events, result, secagg, sessionLink, sessionPath } from '../support/page';

test('a completed session', async ({ page, finished: { id, result_version } }) => {
  const asked: string[] = [];
  page.on('request', (sent) => asked.push(new URL(sent.url()).pathname));
  const title = page.getByRole('heading', { level: 1 });

  await test.step('a deep link works, also before signing in and after a reload', async () => {
    await page.goto(sessionPath(id));
    await page.getByLabel('Access token').fill(env.tokens.viewer);
    await page.getByRole('button', { name: 'Sign in' }).click();
    await expect(title).toHaveText('Already finished');
    await page.reload();
    await expect(title).toHaveText('Already finished');
    await expect(page).toHaveTitle('Already finished · federated');
    await expect(result(page).getByRole('link')).toHaveText('Model card');
    await expect(result(page).getByText('ran without differential privacy or secure aggregation')).toBeVisible();
  });

  // Over HTTP/1.1 a browser has six connections, and downloads can take them all.
  await test.step('the page speaks HTTP/2', async () => {
    const protocols = await page.evaluate(() => performance.getEntriesByType('resource').map((entry) => (entry as PerformanceResourceTiming).nextHopProtocol));
    expect(new Set(protocols)).toEqual(new Set(['h2']));
  });

  await test.step('without secure aggregation it shows nothing of it and asks for nothing', async () => {
    await expect(events(page).filter({ hasText: 'Session completed' })).toBeVisible();
    await expect(secagg(page)).toHaveCount(0);
    expect(asked.filter((path) => path.includes('/events'))).not.toEqual([]);
    expect(asked.filter((path) => path.includes('secagg'))).toEqual([]);
  });

  await test.step('each Island has a curve beside the mean', async () => {
    const inkOf = () =>
      charts(page).locator('canvas').evaluate((canvas: HTMLCanvasElement) => canvas.getContext('2d')!.getImageData(0, 0, canvas.width, canvas.height).data.reduce((ink, value, place) => ink + Number(place % 4 === 3 && value > 0), 0));
    await expect.poll(inkOf).toBeGreaterThan(0);
    const before = await inkOf();
    await page.getByLabel('Show a curve for each Island').check();
    await expect(charts(page)).toHaveAccessibleName(/Mean from .*island-a from .*island-b from .*island-c from /);
    await expect.poll(inkOf).toBeGreaterThan(before);
    const colours = await page.locator('.sample').evaluateAll((samples) => samples.map((sample) => getComputedStyle(sample).color));
    expect(new Set(colours).size).toBe(4);
  });

  await test.step('its own result is the first download', async () => {
    await become(page, 'creator');
    const row = page.getByRole('region', { name: 'Model versions' }).getByRole('row').nth(1);
    await expect(row).toContainText('result of this session');
    const { name, bytes } = await downloaded(page, row.getByRole('button', { name: /^Download/ }));
    expect(name).toBe(`${env.workload}-${result_version}.safetensors`);
    expect(Object.keys(JSON.parse(bytes.subarray(8, 8 + Number(bytes.readBigUInt64LE(0))).toString()) as object).length).toBeGreaterThan(0);
    await page.getByText('Show accuracy as a table').click();
    await page.getByRole('button', { name: 'Verify' }).click();
    await expect(page.getByText('events verified')).toBeVisible();
    for (const region of ['Contribution', 'Credits', 'Lineage']) await expect(page.getByRole('region', { name: region })).toBeVisible();
    await expect(page.getByRole('region', { name: 'Config' })).not.toContainText(/[{}]|fed_avg|Server momentum/);
    await expectGoodLooks(page, 'finished');
  });

  await test.step('the sessions of its workload, back and forward', async () => {
    await page.getByRole('link', { name: env.workload, exact: true }).click();
    await page.getByRole('link', { name: 'View sessions' }).click();
    await expect(page.getByRole('combobox', { name: 'Workload' })).toHaveValue(env.workload);
    await sessionLink(page, id).click();
    await expect(title).toHaveText('Already finished');
    await page.goBack();
    await expect(page.getByRole('heading', { name: 'Sessions' })).toBeFocused();
    await page.goForward();
    await expect(title).toHaveText('Already finished');
  });
});

test('a session, a page or a workload’s sessions that do not exist', async ({ page }) => {
  await openAs(page, 'viewer', sessionPath('00000000-0000-4000-8000-000000000000'));
  await expect(page.getByRole('heading', { name: 'Session not found' })).toBeVisible();
  await expect(page.getByRole('main')).toContainText('It does not exist, or is hidden from you.');
  await page.goto('/training/nowhere');
  await expect(page.getByRole('heading', { name: 'Page not found' })).toBeVisible();
  await page.goto('/training/?workload=another');
  await expect(page.getByText('Workload “another” has no sessions.')).toBeVisible();
});

test('many participants are summarised, and markup in names is shown as text', async ({ page, finished: { id } }) => {
  const markup = '<script>throw 1</script><img src=x>';
  const isDocument = (url: URL) => url.pathname === '/rpc/session_overview';
  await page.route(isDocument, async (route) => {
    const { session } = (await (await route.fetch()).json()) as { session: { participants: object[] } };
    const participants = Array.from({ length: 200 }, (_, n) => ({ ...session.participants[0], host_id: `shop.tenant-${n || markup}`, ...(n < 2 ? { status: 'dropped', reason: markup } : {}) }));
    await route.fulfill({ json: { session: { ...session, participants, name: markup, workload: markup } } });
  });
  await openAs(page, 'viewer', sessionPath(id));
  await expect(page.locator('.status-counts > div')).toHaveText(['Completed198', 'Dropped out2']);
  await expect(cards(page).getByRole('heading')).toHaveText([`shop.tenant-${markup}`, 'shop.tenant-1']);
  await expect(page.getByRole('heading', { level: 1 })).toHaveText(markup);
  await expect(page.getByRole('region', { name: 'Details' }).getByRole('link')).toHaveText(markup);
  await expect(page.locator('main :is(script, img)')).toHaveCount(0);
  await expectGoodLooks(page, 'crowd');
  await page.getByLabel('Find an Island').fill('-177');
  await expect(cards(page).getByRole('heading')).toHaveText(['shop.tenant-177']);
  await page.unrouteAll({ behavior: 'ignoreErrors' });
});

test('sessions are found by a part of their name, sorted, and laid over each other', async ({ page, request, finished: { id } }) => {
  const other = (await runSession(request, '100 % other_one <script>', 1, { min_participants: 3, learning_rate: 0.1 })).id;
  sql(`UPDATE federated.rounds SET updates_accepted = 2 WHERE session_id = '${other}' AND kind = 'evaluate'`); // as if one Island had missed it
  await openAs(page, 'viewer', '/training/');
  const rows = page.getByRole('table').getByRole('rowheader');
  await page.getByLabel('Search').fill('% OTHER_');
  await expect(rows).toHaveCount(1);
  await expect(sessionLink(page, other)).toHaveText('100 % other_one <script>');
  await page.getByLabel('Search').fill('');
  await page.getByLabel('Sort by').selectOption('Highest accuracy');
  await expect(page).toHaveURL(/order=accuracy/);
  await expect(sessionLink(page, id)).toBeVisible();
  const otherRow = page.getByRole('row').filter({ has: sessionLink(page, other) });
  await expect(otherRow).toContainText(/loss [\d.]+.*accuracy 0\.\d+.*only 2 of 3 Islands/);
  const accuracies = (await page.locator('.cell-metrics').allInnerTexts()).flatMap((text) => /accuracy\s+([\d.]+)/.exec(text)?.[1] ?? []).map(Number);
  expect(accuracies.length).toBeGreaterThan(1);
  expect(accuracies).toEqual([...accuracies].sort((a, b) => b - a));

  await expect(page.getByRole('row').filter({ has: sessionLink(page, id) })).not.toContainText('only');
  sql(`UPDATE federated.participants SET status = 'dropped' WHERE session_id = '${other}' AND island_id = (SELECT id FROM federated.islands WHERE host_id = 'island-c')`);
  await page.reload();
  await expect(page.getByText(/evaluated at different Islands.*island-c/)).toBeVisible();
  await expectGoodLooks(page, 'sessions');

  const mark = (session: string) => page.getByRole('row').filter({ has: sessionLink(page, session) }).getByRole('checkbox');
  // Now all three have answered, but one of them without an evaluation.
  const last = `(SELECT id FROM federated.rounds WHERE session_id = '${other}' AND kind = 'evaluate' AND NOT compares)`;
  sql(`UPDATE federated.rounds SET updates_accepted = 3 WHERE id = ${last};
    UPDATE federated.updates SET metrics = '{}' WHERE id = (SELECT min(id) FROM federated.updates WHERE round_id = ${last})`);
  await expect(page.getByText('Select 2 to 10 sessions')).toBeVisible();
  await mark(id).check();
  await mark(other).check();
  await page.getByRole('link', { name: 'Compare 2 sessions' }).click();
  await page.getByRole('radio', { name: 'Loss' }).check();
  await expect(page.getByRole('img', { name: /^Chart of loss by round: .*Already finished from .*100 % other_one <script> from/ })).toBeVisible();
  const differences = page.getByRole('region', { name: 'Differences' });
  await expect(differences.getByRole('row', { name: /learning_rate/ })).toHaveText(new RegExp(`learning_rate${SHARED.learning_rate}0.1`));
  await expect(differences.getByRole('row', { name: /batch_size|base_version/ })).toHaveCount(0);
  await expect(differences.getByRole('row', { name: /^Workload/ })).toContainText(env.workload);
  await expect(page.getByText('“100 % other_one <script>” was evaluated by only 2 of 3 Islands.')).toBeVisible();
  await expect(page.getByText(/evaluated at different Islands.*only some include island-.\./)).toBeVisible();
  await page.mouse.move(0, 0);
  await expect(page.locator('.legend strong')).toHaveText(await differences.locator('.metric', { hasText: 'loss' }).locator('strong').allInnerTexts());
  await expect(differences.first()).not.toContainText('{');
  expect((await charts(page).boundingBox())!.width).toBeGreaterThan(1150);
  const csv = String((await downloaded(page, page.getByRole('button', { name: 'Export CSV' }))).bytes).trim().split('\r\n');
  expect(csv).toHaveLength(1 + 3 + 2);
  expect(csv.at(-1)).toMatch(new RegExp(`^100 % other_one <script>,${other},\\d+,1,3,3,[\\d.]+,[\\d.]+,144$`));
  await expectGoodLooks(page, 'compare');

  await page.goBack();
  await page.getByRole('button', { name: 'Clear the selection' }).click();
  await expect(mark(id)).not.toBeChecked();
  await expect(page.getByRole('link', { name: 'Compare 2 sessions' })).toHaveCount(0);
});

test('many new events at once push none out of the list', async ({ page, finished: { id } }) => {
  let newest = 100;
  await page.route('**/api/v1/federated/events?*', (route) => {
    const query = new URL(route.request().url()).searchParams;
    const [, way, id] = /^(lt|gt)\.(\d+)$/.exec(query.get('id') ?? '') ?? [];
    const all = Array.from({ length: newest }, (_, n) => newest - n).filter((n) => (way === 'lt' ? n < Number(id) : way === 'gt' ? n > Number(id) : true));
    const rows = all.slice(0, Number(query.get('limit'))).map((n) => ({ id: n, at: '2026-01-01T00:00:00Z', actor: 'x', kind: `kind_${n}`, detail: {} }));
    return route.fulfill({ json: query.get('kind')?.startsWith('eq.') ? [] : rows });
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

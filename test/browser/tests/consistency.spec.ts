// Invitations end when the page says so, and no page contradicts itself or leads nowhere.
import { readFileSync } from 'node:fs';
import type { APIRequestContext, Page } from '@playwright/test';
import { cancelSession, getSession, startSession } from '../support/api';
import { env, sql } from '../support/env';
import { expect, openAs, openWith, test } from '../support/fixtures';
import { expectGoodLooks } from '../support/looks';
import {
  cards, downloaded, openAllSettings, openedSession, phase, result, sessionLink, sessionPath, statusIn, versionRow,
  visitAs, want,
} from '../support/page';
import { countRequests, tokenOf } from '../support/roles';
import { addUnattendedWorkload, asUnattended, trainUnattended } from '../support/secagg';

const PATIENT = { heartbeat_timeout: 3600 };
const main = (page: Page) => page.getByRole('main');
const pending = (page: Page) => page.evaluate(() => Reflect.get(window, 'pending') as number);
const bearer = (token: string) => ({ Authorization: `Bearer ${token}` });

const lastSeen = (island: number, when: string) => sql(`UPDATE federated.heartbeats SET last_seen = ${when}
  WHERE island_id = (SELECT id FROM federated.islands WHERE host_id = 'unattended-${island}')`);

// These Islands stay online however long a test takes.
function addWorkload(name: string): string {
  const id = addUnattendedWorkload(name);
  for (const island of [1, 2, 3]) lastSeen(island, "now() + interval '1 hour'");
  return id;
}

test.afterEach(() => sql("UPDATE federated.heartbeats SET last_seen = now() WHERE last_seen > now()"));

async function waitForRound(id: string, number: number): Promise<string> {
  const find = () => sql(`SELECT id FROM federated.rounds WHERE session_id = '${id}' AND round_no = ${number}`);
  await expect.poll(find).not.toBe('');
  return find();
}

async function trainFirstRound(id: string): Promise<void> {
  const round = await waitForRound(id, 1);
  for (const island of [1, 2, 3]) asUnattended(island, `federated_submit_update(${round}, '\\x0000003f0000003f', 1)`);
  await waitForRound(id, 2);
}

test('a new code ends the earlier one, and every open code can be revoked', async ({ page, request }) => {
  addWorkload('codes');
  const row = page.getByRole('row', { name: 'clinic-x' });
  const message = page.getByRole('region', { name: 'Invitation for clinic-x' });
  const invite = async (label: string, listed: string) => {
    await page.getByLabel('Island name').fill('clinic-x');
    await page.getByLabel('Workload').selectOption({ label });
    await page.getByRole('button', { name: 'Create an invitation' }).click();
    await expect(row.locator('.open-invitation')).toHaveText([new RegExp(`^Code for ${listed} valid until`)]);
    await expect(page.getByLabel('Island name')).toHaveValue('');
    return /--invite -\n\n\d\. When fed asks.*\n(\S+)\n/.exec(await message.innerText())![1]!;
  };
  const enroll = async (code: string) => (await request.post('/rpc/enroll', { headers: bearer(code), data: {} })).status();
  await openAs(page, 'admin', '/training/islands');
  await page.getByText('Invite a site').click();
  try {
    const wide = await invite('Any workload', 'any workload');
    await invite('codes', '“codes”');
    expect(await enroll(wide)).toBe(401);

    const last = await invite('Any workload', 'any workload');
    await expectGoodLooks(page, 'open-codes');
    await row.getByRole('button', { name: 'Revoke' }).click();
    await page.getByRole('dialog').getByRole('button', { name: 'Revoke' }).click();
    await expect(row).not.toContainText('valid until');
    await expect(message).toHaveCount(0);
    expect(await enroll(last)).toBe(401);
  } finally {
    sql("SELECT federated_remove_island(host_id) FROM federated.islands WHERE host_id = 'clinic-x'");
  }

  await page.getByLabel('Island name').fill(env.island);
  await page.getByRole('button', { name: 'Create an invitation' }).click();
  await expect(page.getByRole('button', { name: 'Create an invitation anyway' })).toBeVisible();
  await page.getByLabel('Island name').fill('another');
  await expect(main(page)).not.toContainText(/has already joined|anyway/);
});

test('a creator sees sites, and may resume, only with a share', async ({ page, request }) => {
  const workload = addWorkload('private-sites');
  const [stranger, path] = [tokenOf('stranger', 'creator'), `/training/workloads/${workload}`];
  const islands = page.getByRole('region', { name: 'Islands' });
  await openWith(page, stranger, path);
  await expect(islands).toContainText('hidden from you');
  await expectGoodLooks(page, 'hidden-sites');
  for (const call of ['workload_overview', 'eligible_islands', 'island_readiness']) {
    expect((await request.get(`/rpc/${call}?workload_id=${workload}`, { headers: bearer(stranger) })).status()).toBe(403);
  }
  sql(`SELECT federated_share_workload(${workload}, 'stranger')`);
  await page.reload();
  await expect(islands.getByRole('rowheader')).toHaveCount(3);

  const data = { name: 'By a guest', base_workload_id: Number(workload), total_rounds: 1, config: PATIENT };
  const started = await request.post('/api/v1/federated/sessions', { headers: bearer(stranger), data });
  const { id } = (await started.json()) as { id: string };
  await page.goto(sessionPath(id));
  await expect(page.getByRole('button', { name: 'Start again' })).toBeVisible();
  sql(`SELECT federated_unshare_workload(${workload}, 'stranger')`);
  await expect(page.locator('.page-head')).toContainText('Paused');
  await expect(page.locator('.page-head').getByRole('button')).toHaveText(['Cancel']);
  await cancelSession(request, id);

  await visitAs(page, tokenOf('inspector', 'auditor'), path);
  await expect(islands.getByRole('rowheader')).toHaveCount(3);
});

test('after the API has hung, the page updates again and blames nobody', async ({ page, request }) => {
  addWorkload('hang');
  const { id } = await startSession(request, 'In a hang', 1, { min_participants: 3, ...PATIENT }, 'hang');
  const api = -Number(readFileSync(`${env.folder}/http/postgrest.group`, 'utf8'));
  await waitForRound(id, 1);
  await countRequests(page);
  await page.clock.install();
  await openAs(page, 'creator', sessionPath(id));
  await expect(phase(page)).toHaveText('Round 1: 0 of 3 updates received');
  await page.clock.pauseAt((await page.evaluate(() => Date.now())) + 600_000);
  await expect.poll(() => pending(page)).toBe(0);

  process.kill(api, 'SIGSTOP');
  try {
    await page.clock.runFor(30_000);
    await expect(phase(page)).toContainText('(last known)');
    for (const island of [1, 2, 3]) lastSeen(island, "now() - interval '3 minutes'");
  } finally {
    process.kill(api, 'SIGCONT');
  }
  await expect(page.locator('.connection-notice')).toHaveCount(0);
  await expect.poll(() => pending(page)).toBe(0);
  await page.clock.runFor(1_000);
  await expect(statusIn(cards(page))).toHaveText(['Waiting', 'Waiting', 'Waiting']);

  await cancelSession(request, id);
  // A request that is under way may have read the session before it was cancelled.
  for (let step = 0; step < 3; step++) {
    await page.clock.runFor(10_000);
    await expect.poll(() => pending(page)).toBe(0);
  }
  await expect(phase(page)).toHaveText('The session was cancelled');
});

test('epsilon and a noisy figure are stated once, and hidden from others', async ({ page, request }) => {
  const workload = addWorkload('noisy');
  sql(`SELECT federated_set_training(${workload}, '{"recipe": "own:Recipe"}')`);
  const config = { dp_mode: 'record', dp_sigma: 2, min_participants: 3, make_current: 'always', ...PATIENT };
  const { id } = await startSession(request, 'With noise', 2, config, 'noisy');
  await trainFirstRound(id);
  await cancelSession(request, id);
  await openAs(page, 'creator', sessionPath(id));
  await expect(page.getByTestId('ending')).toContainText(/\(epsilon [1-9][\d.]* per row spent so far\)/);

  await page.getByRole('button', { name: 'Continue', exact: true }).click();
  await page.getByRole('dialog').getByRole('button', { name: 'Continue' }).click();
  await expect(page.getByTestId('ending')).toContainText('It continues');
  await trainUnattended('noisy');
  await expect(result(page)).toBeVisible();
  await expect(page.getByRole('region', { name: 'Record-level' })).toContainText(/with its earlier parts([\d.]+) of \1/);
  await expectGoodLooks(page, 'continued-epsilon');
  const { result_version: version } = await getSession(request, openedSession(page));
  const path = `/training/workloads/${workload}`;
  await page.goto(path);
  await expect(versionRow(page, version!)).toContainText(/\(noisy, [\d.]+ to [\d.]+\)/);
  await expect(versionRow(page, version!)).not.toContainText('95% CI');

  await visitAs(page, tokenOf('stranger', 'creator'), path);
  await expect(versionRow(page, version!)).toContainText('hidden from you');
  await versionRow(page, version!).getByRole('link').first().click();
  await expect(page.getByRole('region', { name: 'Model card' })).toContainText('evaluation is hidden from you');
});

async function interruptWithoutOne(request: APIRequestContext, workload: string): Promise<string> {
  addWorkload(workload);
  const { id } = await startSession(request, 'Lost a site', 3, PATIENT, workload);
  await trainFirstRound(id);
  await cancelSession(request, id);
  lastSeen(3, "now() - interval '1 hour'");
  return id;
}

test('Continue goes on with the Islands that are there, also after a wait', async ({ page, request }) => {
  const first = await interruptWithoutOne(request, 'drop-out');
  const dialog = page.getByRole('dialog');
  const press = (name: string) => page.getByRole('button', { name, exact: true }).last().click();
  await openAs(page, 'creator', sessionPath(first));
  await press('Continue');
  await expect(dialog.getByRole('radio', { name: /^Go on.*unattended-1.*unattended-2/ })).toBeChecked();
  await expectGoodLooks(page, 'dialog');
  await dialog.getByRole('radio', { name: 'Wait for 3 Islands' }).check();
  await press('Continue');
  await expect(phase(page)).toHaveText('Waiting for Islands: 2 ready, 3 required');
  await expect(main(page)).toContainText('cancel this session and press “Continue”');
  await expect(main(page)).not.toContainText('Invite more sites');
  await expectGoodLooks(page, 'waiting-part');
  const second = openedSession(page);

  await press('Cancel');
  await press('Cancel the session');
  await press('Continue');
  await dialog.getByRole('button', { name: 'Continue' }).click();
  await expect(phase(page)).toHaveText('Round 1: 0 of 2 updates received');
  const third = openedSession(page);
  expect(await getSession(request, third)).toMatchObject({ continues: second });

  await test.step('a filter keeps the links, and a comparison tells the parts apart', async () => {
    await page.goto('/training/?workload=drop-out&status=cancelled');
    await page.getByLabel('Search').fill('Lost a site ');
    await expect(page.getByRole('row').filter({ has: sessionLink(page, third) })).toContainText('continued in the next part');
    await page.goto(`/training/compare?sessions=${first},${third}`);
    await expect(page.getByRole('columnheader')).toContainText([first, third].map((id) => `site (${id.slice(0, 8)})`));
  });
  await cancelSession(request, third);
});

test('a session that waits for an offline site names it, and advises no lower minimum', async ({ page, request }) => {
  addWorkload('late-site');
  lastSeen(3, "now() - interval '1 hour'");
  const { id } = await startSession(request, 'Waits', 1, PATIENT, 'late-site');
  await openAs(page, 'creator', sessionPath(id));
  await expect(phase(page)).toHaveText('2 Islands ready, waiting for unattended-3');
  await expect(main(page)).not.toContainText('lower minimum');
  await cancelSession(request, id);
});

test('a hidden evaluation is not a dash, and the history has the rollback', async ({ page, request }) => {
  const workload = addWorkload('two-sites');
  const { id } = await startSession(request, 'Of two', 1, { islands: ['unattended-1', 'unattended-2'] }, 'two-sites');
  await trainUnattended('two-sites');
  const [stranger, path] = [tokenOf('stranger', 'creator'), `/training/workloads/${workload}`];
  await openWith(page, stranger, path);
  await expect(page.getByRole('region', { name: 'Overview' })).toContainText('Evaluationhidden from you');
  await expect(versionRow(page, 2)).toContainText('hidden from you');
  await expect(versionRow(page, 1)).not.toContainText('hidden');
  await visitAs(page, stranger, '/training/workloads');
  await expect(page.getByRole('row', { name: 'two-sites' })).toContainText('hidden from you');
  await visitAs(page, stranger, sessionPath(id));
  await expect(main(page)).toContainText('It does not exist, or is hidden from you.');

  await visitAs(page, env.tokens.creator, path);
  await expect(versionRow(page, 2)).toContainText(/accuracy 0\.800 \(95% CI [\d.]+ to [\d.]+\)/);
  await versionRow(page, 1).getByRole('button', { name: 'Roll back' }).click();
  await page.getByRole('button', { name: 'Make version 1 current' }).click();
  await expect(versionRow(page, 1)).toContainText(/demo_creator rolled back to it in place of version 2, .*\d\d:\d\d/);
  await expectGoodLooks(page, 'rolled-back');
});

test('the form shows the mode, its warnings and a debt, and a wrong version at its field', async ({ page }) => {
  const workload = addWorkload('planned');
  sql(`SELECT federated_set_price(${workload}, '{"per_round": 1000000}')`);
  const launch = page.locator('.launch');
  await openAs(page, 'creator', '/training/start');
  await page.getByLabel('Workload', { exact: true }).selectOption({ label: 'planned' });
  await page.getByLabel('Name').fill('Kept');
  await page.getByLabel('Rounds', { exact: true }).fill('7');
  await openAllSettings(page);
  await want(page, 'Secure aggregation').check();
  await expect(launch).toContainText('Secure aggregation will run in semi_honest mode.');
  await expect(launch).toContainText('Islands that have an identity key refuse such sessions');
  await expect(launch).toContainText(/puts your account .* credits in debt/);
  await expect(launch).not.toContainText('/api/');
  await openAllSettings(page);
  await expectGoodLooks(page, 'plan');

  await openAllSettings(page);
  await page.getByLabel('Find a setting').fill('base_version');
  const base = page.locator('#field-base_version');
  await base.fill('9999');
  await page.getByRole('button', { name: 'Start the session' }).click();
  await expect(base).toHaveAccessibleDescription(/has no version 9999/);
  await expect(launch.getByText('has no version')).toHaveCount(1);
  await expect(main(page)).not.toContainText('Starts from version');

  await openAllSettings(page);
  await page.getByRole('button', { name: 'Reset the settings' }).click();
  await expect(main(page)).toContainText('Starts from the current version');
  await expect(page.getByLabel('Name')).toHaveValue('Kept');
  await expect(page.getByLabel('Rounds', { exact: true })).toHaveValue('7');
});

test('the export of credits has more than the page has loaded', async ({ page }) => {
  const token = tokenOf('saver', 'creator');
  sql("SELECT count(federated_grant_credits('saver', 0.5, '=grant ' || n)) FROM generate_series(1, 1001) n");
  await openWith(page, token, '/training/credits');
  const { name, bytes } = await downloaded(page, page.getByRole('button', { name: 'Export CSV' }));
  const lines = bytes.toString().trim().split('\r\n');
  expect([name, lines.length]).toEqual(['credits-saver.csv', 1002]);
  expect(lines[0]).toBe('entry_id,at,kind,credits,balance,round,host_id,note,session_id,session');
  expect(lines.at(-1)).toMatch(/,grant,0\.5,500\.5,,,'=grant 1001,,$/);
  await expectGoodLooks(page, 'credits-export');
});

// What a team does between sessions: models, Islands, and settings that are used again.
import { readFile } from 'node:fs/promises';
import type { Page } from '@playwright/test';
import { cancelSession, getSession, startSession, waitForStatus, workloadId } from '../support/api';
import { env, sql } from '../support/env';
import { expect, openAs, test } from '../support/fixtures';
import { charts, phase, sessionPath, submitSession, versionRow, want } from '../support/page';

const UNUSUAL = { learning_rate: 0.125, max_participants: 3, make_current: 'always', price: { per_round: 2 }, hyperparameters: { seconds: 0 } };

test('a session is started again with its settings, changed or not', async ({ page, request }) => {
  const id = (await startSession(request, 'Again', 1, UNUSUAL)).id;
  await waitForStatus(request, id, 'completed');
  await openAs(page, 'creator', sessionPath(id));
  await page.getByRole('button', { name: 'Start again with these settings' }).click();
  await expect(page.getByLabel('Name')).toHaveValue('Again 2');
  await expect(want(page, 'Pay the Islands')).toBeChecked();
  await page.getByLabel('Rounds', { exact: true }).fill('3');
  expect(await submitSession(page)).toEqual(UNUSUAL);
  await expect(phase(page)).toBeVisible();
  await cancelSession(request, page.url().split('/').at(-1)!);
});

const saved = async (page: Page): Promise<unknown> => {
  const download = page.waitForEvent('download');
  await page.getByRole('button', { name: 'Save settings' }).click();
  return JSON.parse(await readFile(await (await download).path(), 'utf8'));
};

test('settings go into a file and come back from it', async ({ page, request }) => {
  const base_workload_id = await workloadId(request);
  const asked = { name: 'From a file', base_workload_id, total_rounds: 7, config: UNUSUAL };
  await openAs(page, 'creator', '/training/start');
  const choose = async (text: string) => page.locator('input[type=file]').setInputFiles({ name: 'any.json', mimeType: 'application/json', buffer: Buffer.from(text) });
  await choose('name: From a file');
  await expect(page.getByText('This file is not valid JSON')).toBeVisible();
  await choose(JSON.stringify(asked));
  await expect(page.getByLabel('Name')).toHaveValue(asked.name);
  expect(await saved(page)).toEqual(asked);

  const id = (await startSession(request, asked.name, 7, UNUSUAL)).id;
  await page.goto(sessionPath(id));
  expect(await saved(page)).toEqual(asked);
  await cancelSession(request, id);
});

test('each Island has a curve beside the mean', async ({ page, request }) => {
  const id = (await startSession(request, 'Curves', 3, { min_participants: 3 })).id;
  await waitForStatus(request, id, 'completed');
  await openAs(page, 'viewer', sessionPath(id));
  const chart = charts(page).first();
  const inkOf = () =>
    chart.locator('canvas').evaluate((canvas: HTMLCanvasElement) => canvas.getContext('2d')!.getImageData(0, 0, canvas.width, canvas.height).data.filter((value, place) => place % 4 === 3 && value > 0).length);
  await expect.poll(inkOf).toBeGreaterThan(0);
  const before = await inkOf();
  await page.getByLabel('Show a curve for each Island').check();
  await expect(chart).toHaveAccessibleName(/Mean from .*island-a from .*island-b from .*island-c from /);
  await expect.poll(inkOf).toBeGreaterThan(before);
});

test('a model is trained further, rolled back and taken along from its page', async ({ page, request }) => {
  const id = (await startSession(request, 'For the model', 1, { min_participants: 2, make_current: 'always' })).id;
  await waitForStatus(request, id, 'completed');
  const { base_version, result_version } = (await getSession(request, id)) as unknown as { base_version: number; result_version: number };
  await openAs(page, 'creator', '/training/workloads');
  await expect(page.getByRole('row', { name: env.workload })).toContainText(`Version ${result_version}`);
  await page.getByRole('link', { name: env.workload, exact: true }).click();
  await expect(page.getByRole('heading', { level: 1 })).toHaveText(env.workload);
  await expect(versionRow(page, result_version)).toContainText('accuracy');
  await expect(page.getByText('can take part now')).toBeVisible();

  const download = page.waitForEvent('download');
  await versionRow(page, result_version).getByRole('button', { name: 'Download' }).click();
  expect((await download).suggestedFilename()).toBe(`${env.workload}-${result_version}.safetensors`);
  await page.getByText(`Model card of version ${result_version}`).click();
  await expect(page.getByRole('region', { name: 'Model card' })).toContainText('For the model');

  const command = page.getByRole('region', { name: 'Export a version' });
  await expect(command).toContainText(`fed model export ${env.workload} model.safetensors --version ${result_version} `);
  await page.getByLabel('Export format').selectOption('Ollama');
  await expect(command).toContainText(`fed model export ${env.workload} ${env.workload}-ollama --as ollama --version ${result_version} `);

  await versionRow(page, base_version).getByRole('button', { name: 'Roll back' }).click();
  await page.getByRole('dialog').getByRole('button', { name: /current$/ }).click();
  await expect(versionRow(page, base_version)).toContainText('current');
  await page.getByRole('button', { name: 'Start a session' }).click();
  await expect(page.getByLabel('Workload', { exact: true })).toHaveValue(String(await workloadId(request)));
});

test('versions that cannot be read are an error, and no empty place', async ({ page, request }) => {
  const problem = { code: '42501', message: 'permission denied', details: null, hint: null };
  await page.route('**/versions?*published_at=not.is.null*', (route) => route.fulfill({ status: 403, json: problem }));
  await openAs(page, 'viewer', `/training/workloads/${await workloadId(request)}`);
  await expect(page.getByRole('region', { name: 'Model versions' }).getByRole('alert')).toHaveText('Permission denied.');
});

test('an Island is invited, suspended, let in again and removed', async ({ page, request }) => {
  const id = (await startSession(request, 'With all Islands', 1, { min_participants: 3 })).id;
  await waitForStatus(request, id, 'completed');
  await openAs(page, 'admin', '/training/islands');
  const row = (name: string) => page.getByRole('row', { name });
  await expect(row(env.island)).toContainText('Connected');
  await expect(row(env.island)).toContainText(`${env.workload}: ready`);
  await expect(row(env.island)).toContainText('fed/');
  await expect(row(env.island)).toContainText(/Last session: loss \S+ on its data, \S+ across all Islands; update direction:/);

  await page.getByText('Invite a site').click();
  await page.getByLabel('Name').fill('new clinic');
  await page.getByRole('button', { name: 'Create an invitation' }).click();
  await expect(page.getByText('argument "host_id" is not valid', { exact: false })).toBeVisible();
  await page.getByLabel('Name').fill('new-clinic');
  await page.getByRole('button', { name: 'Create an invitation' }).click();
  await expect(page.getByRole('region', { name: 'Command for the site' })).toContainText(`--url ${env.baseUrl}`);
  await expect(page.getByRole('region', { name: 'Invitation code' })).not.toBeEmpty();

  // For a workload with a recipe the code is short.
  sql(`SELECT federated_set_training((SELECT id FROM federated.workloads WHERE name = '${env.workload}'), '{"recipe": "table"}')`);
  await page.reload();
  await page.getByText('Invite a site').click();
  await page.getByLabel('Name').fill('new-clinic');
  await page.getByLabel('Workload').selectOption({ label: env.workload });
  await page.getByRole('button', { name: 'Create an invitation' }).click();
  await expect(page.getByRole('region', { name: 'Command for the site' })).toContainText('fed join ');
  await expect(page.getByRole('region', { name: 'Invitation code' })).toHaveText(/^([0-9A-Z]{4}-){3}[0-9A-Z]{4}$/);
  sql(`SELECT federated_set_training((SELECT id FROM federated.workloads WHERE name = '${env.workload}'), NULL)`);

  const act = async (verb: string, reason?: string) => {
    await row('new-clinic').getByRole('button', { name: verb }).click();
    const dialog = page.getByRole('dialog');
    if (reason) await dialog.getByLabel('Reason').fill(reason);
    await dialog.getByRole('button', { name: verb }).click();
    await expect(dialog).toHaveCount(0);
  };
  await act('Suspend', 'moved away');
  await expect(row('new-clinic')).toContainText('moved away');
  await act('Reinstate');
  await expect(row('new-clinic')).toContainText('Never connected');
  await act('Remove');
  await expect(row('new-clinic')).toHaveCount(0);

  // It has taken part in a session.
  await expect(row(env.island).getByRole('button', { name: 'Suspend' })).toBeVisible();
  await expect(row(env.island).getByRole('button', { name: 'Remove' })).toHaveCount(0);
});

// A reload, unlike ALTER DATABASE, also reaches the open connections of the HTTP server.
async function setOwnerInvites(value: 'on' | 'off'): Promise<void> {
  sql(`ALTER SYSTEM SET federated.owner_invites = ${value}`);
  sql('SELECT pg_reload_conf()');
  await expect.poll(() => sql('SHOW federated.owner_invites')).toBe(value);
}

test('the owner of a workload invites a site and sees it, unless that is switched off', async ({ page, request }) => {
  const id = await workloadId(request);
  const islands = page.getByRole('region', { name: 'Islands' });
  const invited = islands.getByRole('row', { name: 'clinic-east' });
  await openAs(page, 'creator', `/training/workloads/${id}`);
  await expect(islands).toContainText('This workload has no recipe');
  await expect(islands.getByText('Invite a site')).toHaveCount(0);
  sql(`SELECT federated_set_training(${id}, '{"recipe": "table"}')`);
  try {
    await page.reload();
    await expect(islands.getByRole('row', { name: env.island })).toBeVisible();
    await islands.getByText('Invite a site').click();
    const name = islands.getByLabel('Island name');
    await name.fill('clinic-east');
    await name.press('Enter');
    await expect(name).toHaveAccessibleDescription(/Only administrators can invite sites.*federated\.owner_invites/);
    await expect(invited).toHaveCount(0);

    await setOwnerInvites('on');
    await name.press('Enter');
    await expect(islands.getByRole('region', { name: 'Command for the site' })).toContainText('fed join ');
    const code = await islands.getByRole('region', { name: 'Invitation code' }).innerText();
    expect((await request.post('/rpc/invitation', { data: { code } })).status()).toBe(200);
    await expect(invited).toContainText('has not accepted the workload');

    await page.goto(`/training/#token=${env.tokens.viewer}`);
    await expect(page.getByRole('banner').locator('.role')).toHaveText('viewer');
    await page.goto(`/training/workloads/${id}`);
    await expect(invited).toBeVisible();
    await expect(islands.getByText('Invite a site')).toHaveCount(0);
  } finally {
    await setOwnerInvites('off');
    sql(`SELECT federated_set_training(${id}, NULL)`);
    sql("SELECT federated_remove_island(host_id) FROM federated.islands WHERE host_id = 'clinic-east'");
  }
});

test('a viewer watches Islands and changes none', async ({ page }) => {
  await openAs(page, 'viewer', '/training/islands');
  await expect(page.getByRole('row', { name: env.island })).toBeVisible();
  await expect(page.getByRole('button', { name: /Suspend|Remove/ })).toHaveCount(0);
  await expect(page.getByText('Invite a site')).toHaveCount(0);
});

test('the way back leads to the same place of a long list', async ({ page }) => {
  const row = { status: 'completed', current_round: 1, total_rounds: 1, workload: 'x', owner: 'x', reason: null, started_at: null, finished_at: null, rounds_done: 1, evaluation: null };
  const all = Array.from({ length: 120 }, (_, n) => ({ ...row, name: `Session ${n}`, created_at: '2026-01-01T00:00:00Z', id: `00000000-0000-4000-8000-${String(n).padStart(12, '0')}` }));
  await page.route('**/api/v1/federated/sessions?*', (route) => route.fulfill({ json: all.slice(0, Number(new URL(route.request().url()).searchParams.get('limit'))) }));
  await openAs(page, 'viewer', '/training/');
  await page.getByRole('button', { name: 'Show older' }).click();
  await page.getByRole('link', { name: 'Session 99', exact: true }).click();
  await expect(page.getByRole('heading', { name: 'Session not found' })).toBeVisible();
  await page.goBack();
  await expect(page.getByRole('link', { name: 'Session 99', exact: true })).toBeInViewport();
});

test('everything works below a path of another web server', async ({ page, request }) => {
  const id = (await startSession(request, 'Below a path', 1, { min_participants: 2 })).id;
  await waitForStatus(request, id, 'completed');
  await page.route('**/fl/**', async (route) => route.fulfill({ response: await route.fetch({ url: route.request().url().replace('/fl/', '/') }) }));
  await openAs(page, 'creator', '/fl/training/');
  await page.getByRole('link', { name: 'Below a path' }).click();
  await expect(page).toHaveURL(`/fl${sessionPath(id)}`);
  await page.reload();
  await expect(phase(page)).toBeVisible();
  await page.getByRole('link', { name: env.workload, exact: true }).click();
  await expect(page.getByRole('region', { name: 'Export a version' })).toContainText(`--url ${env.baseUrl}/fl `);
  for (const path of ['/', '/training']) expect((await request.get(path, { maxRedirects: 0 })).headers()['location']).toBe('training/');
  await page.unrouteAll({ behavior: 'ignoreErrors' });
});

// What a team does between sessions: models, Islands, and settings that are used again.
import { cancelSession, runSession, startSession, workloadId } from '../support/api';
import { env, FED_VERSION, sql } from '../support/env';
import { become, expect, openAs, SHARED, test } from '../support/fixtures';
import { expectGoodLooks } from '../support/looks';
import { Machine } from '../support/machine';
import { describeSession, downloaded, openAllSettings, openedSession, phase, sessionPath, submitSession, want } from '../support/page';
import { addUnattended } from '../support/secagg';

test('a session is started again with its settings, from the same version or from its result', async ({ page, request, finished: { id, result_version } }) => {
  const workload = page.getByLabel('Workload', { exact: true });
  const again = async (choice: string) => {
    await page.getByRole('button', { name: 'Start again' }).click();
    await page.getByRole('radio', { name: choice }).check();
    await page.getByRole('button', { name: 'Review the settings' }).click();
  };
  await openAs(page, 'creator', sessionPath(id));
  await again(`Start from version ${result_version}`);
  await expect(workload).toHaveAccessibleDescription(`Starts from version ${result_version}`);
  await page.getByRole('button', { name: 'Reset the settings' }).click();
  await expect(workload).toHaveAccessibleDescription(/^Starts from the current version/);
  await page.goBack();
  await again('Start from version 1 again');
  await expect(workload).toHaveAccessibleDescription('Starts from version 1');
  await expect(page.getByLabel('Name')).toHaveValue('Already finished 2');
  await openAllSettings(page);
  await expect(want(page, 'Pay the Islands')).toBeChecked();
  await page.getByLabel('Rounds', { exact: true }).fill('3');
  expect(await submitSession(page)).toEqual(SHARED);
  await expect(phase(page)).toBeVisible();
  await cancelSession(request, openedSession(page));
});

test('the start form says why a closed workload cannot be trained, and how to go on', async ({ page, request }) => {
  const id = await workloadId(request);
  sql(`SELECT federated_set_training(${id}, '{"recipe": "table", "recipe_revision": 2}')`);
  try {
    await openAs(page, 'creator', '/training/');
    await page.getByRole('link', { name: 'Start a session' }).first().click();
    await page.getByLabel('Workload', { exact: true }).selectOption(String(id));
    await expect(page.getByText(/can no longer be trained.*fed workload create/)).toBeVisible();
  } finally {
    sql(`SELECT federated_set_training(${id}, NULL)`);
  }
});

test('settings go into a file, come back from it, and start a session with fed', async ({ page, request, finished: { id, workload_id } }, info) => {
  const asked = { name: 'Already finished', base_workload_id: workload_id, total_rounds: 2, config: SHARED };
  const saved = async () => (await downloaded(page, page.getByRole('button', { name: 'Save settings' }))).bytes;
  await openAs(page, 'creator', sessionPath(id));
  const file = await saved();
  await expect(page.getByRole('region', { name: 'Config' })).toContainText('fed session start --config @Already_finished.json');
  expect(JSON.parse(String(file))).toEqual(asked);

  await page.getByRole('link', { name: 'Start a session' }).click();
  await openAllSettings(page);
  const choose = (buffer: Buffer) => page.locator('input[type=file]').setInputFiles({ name: 'any.json', mimeType: 'application/json', buffer });
  await choose(Buffer.from('name: From a file'));
  await expect(page.getByText('This file is not valid JSON')).toBeVisible();
  await choose(file);
  await expect(page.getByLabel('Name')).toHaveValue(asked.name);
  expect(JSON.parse(String(await saved()))).toEqual(asked);

  const machine = new Machine(info.outputPath());
  machine.write('session.json', file);
  await machine.run(`fed login ${env.baseUrl} --ca-file ${env.folder}/http/tls/ca.pem`, env.tokens.creator);
  for (const [options, expected] of [['', asked], ['Other --rounds 7', { ...asked, name: 'Other', total_rounds: 7 }]] as const) {
    await machine.run(`fed session start ${options} --config @session.json`);
    const started = machine.output.match(/^[0-9a-f-]{36}$/gm)!.at(-1)!;
    await cancelSession(request, started);
    const stored = sql(`SELECT json_build_object('name', name, 'base_workload_id', workload_id, 'total_rounds', total_rounds, 'config', given) FROM federated.sessions WHERE id = '${started}'`);
    expect(JSON.parse(stored)).toEqual(expected);
  }
});

test('a session that waits for Islands says for which, and what to do', async ({ page, request }) => {
  addUnattended();
  const { id } = await startSession(request, 'Recruiting', 2, { min_participants: 4, islands: ['island-a', 'island-b', 'unattended-1', 'nobody'] });
  try {
    await openAs(page, 'creator', sessionPath(id));
    await expect(phase(page)).toHaveText('Waiting for Islands: 2 ready, 4 required');
    await expect(page.getByRole('region', { name: 'Progress' }).getByRole('listitem')).toHaveText([
      'nobody: is not registered. Check the name in the setting “Islands to invite”.',
      'unattended-1: has not accepted the workload. The site joins with the command in its invitation.',
    ]);
    await expectGoodLooks(page, 'recruiting');

    // The start form does not list the Islands of the other workload.
    await page.getByRole('link', { name: 'Start a session' }).click();
    await describeSession(page, 'Next', 1);
    await expect(page.getByRole('main')).not.toContainText('unattended-1');
  } finally {
    await cancelSession(request, id);
  }
});

test('versions that cannot be read are an error, and no empty place', async ({ page, request }) => {
  const problem = { code: '42501', message: 'permission denied', details: null, hint: null };
  await page.route('**/versions?*published_at=not.is.null*', (route) => route.fulfill({ status: 403, json: problem }));
  await openAs(page, 'viewer', `/training/workloads/${await workloadId(request)}`);
  await expect(page.getByRole('region', { name: 'Model versions' }).getByRole('alert')).toHaveText('Permission denied.');
});

test('an Island is invited, suspended, let in again and removed', async ({ page, request }) => {
  await runSession(request, 'With all Islands', 1, { min_participants: 3 });
  await openAs(page, 'admin', '/training/islands');
  const row = (name: string) => page.getByRole('row').filter({ has: page.getByRole('rowheader', { name }) });
  await expect(row(env.island)).toContainText('Connected');
  await expect(row(env.island)).toContainText(`${env.workload}: ready`);
  await expect(row(env.island)).toContainText('fed/');
  await expect(row(env.island)).toContainText(
    /Last session: loss \S+ on its 44 examples, \S+ across all Islands \(144 examples\); update direction:/,
  );

  await page.getByText('Invite a site').click();
  await page.getByLabel('Name').fill('new clinic');
  await page.getByRole('button', { name: 'Create an invitation' }).click();
  await expect(page.getByText('This name is not valid')).toBeVisible();
  await page.getByLabel('Name').fill('new-clinic');
  await page.getByLabel('Workload').selectOption({ label: env.workload });
  await page.getByRole('button', { name: 'Create an invitation' }).click();
  const message = page.getByRole('region', { name: 'Invitation for new-clinic' });
  await expect(message).toContainText(`fed island enroll --url ${env.baseUrl} --ca-file `);
  await expect(row('new-clinic')).toContainText('Never connected');
  await expectGoodLooks(page, 'islands');

  // For a workload with a recipe the code is short.
  sql(`SELECT federated_set_training((SELECT id FROM federated.workloads WHERE name = '${env.workload}'), '{"recipe": "table", "recipe_revision": 3}')`);
  await page.reload();
  await page.getByText('Invite a site').click();
  await page.getByLabel('Name').fill('new-clinic');
  await page.getByLabel('Workload').selectOption({ label: env.workload });
  await page.getByRole('button', { name: 'Create an invitation' }).click();
  await expect(message).toHaveText(/fed join .*\n([0-9A-Z]{4}-){3}[0-9A-Z]{4}$/s);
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

  // A viewer watches Islands, changes none and starts nothing.
  await become(page, 'viewer');
  await expect(row(env.island)).toBeVisible();
  await expect(page.getByRole('button', { name: /Suspend|Remove/ })).toHaveCount(0);
  await expect(page.getByText('Invite a site')).toHaveCount(0);
  await page.goto('/training/start');
  await expect(page.getByText('sign in with a creator token')).toBeVisible();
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
  await expect(islands.getByLabel('Island name')).toHaveCount(0);
  sql(`SELECT federated_set_training(${id}, '{"recipe": "table", "recipe_revision": 3}')`);
  try {
    await page.reload();
    await expect(islands.getByRole('row', { name: env.island })).toBeVisible();
    await islands.getByText('Invite a site').click();
    const name = islands.getByLabel('Island name');
    await expect(islands).toContainText(/Only administrators can invite sites.*federated\.owner_invites/);
    await expect(name).toHaveCount(0);

    await setOwnerInvites('on');
    await page.reload();
    await islands.getByText('Invite a site').click();
    await name.fill('clinic-east');
    await name.press('Enter');
    const message = islands.getByRole('region', { name: 'Invitation for clinic-east' });
    await expect(message).toContainText('fed join ');
    const code = (await message.innerText()).split('\n').at(-1);
    expect((await request.post('/rpc/invitation', { data: { code, fed_version: FED_VERSION } })).status()).toBe(200);
    await expect(invited).toContainText('Invited');
    const expiry = sql(`SELECT to_char(expires_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS')
      FROM federated.invited_sites(${id})`);
    await expect(invited.locator('time')).toHaveAttribute('datetime', `${expiry}.000Z`);
    await expectGoodLooks(page, 'invited');

    await become(page, 'viewer');
    await expect(islands.getByRole('row', { name: env.island })).toBeVisible();
    await expect(invited).toHaveCount(0); // only the owner may know who is invited
    await expect(islands.getByText('Invite a site')).toHaveCount(0);

    await become(page, 'creator');
    await invited.getByRole('button', { name: 'Revoke' }).click();
    await page.getByRole('dialog').getByRole('button', { name: 'Revoke' }).click();
    await expect(invited).toHaveCount(0);
    expect((await request.post('/rpc/invitation', { data: { code, fed_version: FED_VERSION } })).ok()).toBe(false);
  } finally {
    await setOwnerInvites('off');
    sql(`SELECT federated_set_training(${id}, NULL)`);
    sql("SELECT federated_remove_island(host_id) FROM federated.islands WHERE host_id = 'clinic-east'");
  }
});

test('the page of a workload says whether the coordinator has its base model', async ({ page, request }) => {
  const id = await workloadId(request);
  const base = page.getByRole('region', { name: 'Base model', exact: true });
  const content = "convert_to(repeat('a', 500000), 'UTF8')";
  const origin = { workload: 'earlier', version: 7, digest: 'ab'.repeat(32) };
  const files = { weights: sql(`SELECT encode(sha256(${content}), 'hex')`) };
  const training = { recipe: 'chat', base: { name: 'private', license: 'mit', origin, files } };
  // A version keeps the recipe that it was trained with, which other tests of this workload may have set.
  const forgetEarlierRecipes = `UPDATE federated.workloads SET earlier_trainings = DEFAULT WHERE id = ${id}`;
  sql(`SELECT federated_set_training(${id}, '${JSON.stringify(training)}')`);
  sql(forgetEarlierRecipes);
  try {
    await openAs(page, 'creator', `/training/workloads/${id}`);
    await expect(base.getByRole('definition')).toHaveText(['private', 'No', 'mit']);
    await expect(base).toContainText(`fed workload upload-base ${env.workload} --url https://`);
    await expect(page.getByRole('region', { name: 'Model versions' })).toContainText('version 7 of earlier');
    await expectGoodLooks(page, 'base-model');

    sql(`SELECT federated_begin_base(${id}, '{"weights": 500000}')`);
    await page.reload();
    await base.getByRole('button', { name: 'Cancel upload' }).click();
    await page.getByRole('dialog').getByRole('button', { name: 'Cancel upload' }).click();
    await expect(base.getByRole('definition')).toHaveText(['private', 'No', 'mit']);
    await expect(base).not.toContainText('Cancel upload');

    const file = sql(`SELECT federated_begin_base(${id}, '{"weights": 500000}') #>> '{files,0,id}'`);
    sql(`SELECT federated_put_base_slice(${file}, 0, sha256(${content}), ${content}), federated_commit_base(${id})`);
    await page.reload();
    await expect(base.getByRole('definition')).toHaveText(['private', 'Yes', '0.5 MB', 'mit']);
    await expect(base).not.toContainText('upload-base');
    await page.getByRole('link', { name: /^(Use this model|Model card)$/ }).click();
    await expect(page.getByRole('region', { name: 'Model card' })).toContainText('version 7 of earlier');
  } finally {
    sql(`SELECT federated_delete_base(${id})`);
    sql(`SELECT federated_set_training(${id}, NULL)`);
    sql(forgetEarlierRecipes);
  }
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

test('everything works below a path of another web server', async ({ page, request, finished: { id } }) => {
  await page.route('**/fl/**', async (route) => route.fulfill({ response: await route.fetch({ url: route.request().url().replace('/fl/', '/') }) }));
  await openAs(page, 'creator', '/fl/training/');
  await page.locator(`a[href$="${id}"]`).click();
  await expect(page).toHaveURL(`/fl${sessionPath(id)}`);
  await page.reload();
  await expect(phase(page)).toBeVisible();
  await page.getByRole('link', { name: 'Use this model' }).click();
  await expect(page.getByRole('region', { name: 'Export the weights' })).toHaveText(new RegExp(`^fed model export ${env.workload} \\S+ --version \\d+ --url ${env.baseUrl}/fl$`));
  for (const path of ['/', '/training']) expect((await request.get(path, { maxRedirects: 0 })).headers()['location']).toBe('training/');
  await page.unrouteAll({ behavior: 'ignoreErrors' });
});

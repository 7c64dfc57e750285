// A workload's page for its owner: who may train it, who made which version, and the way back to one.
import { env, sql } from '../support/env';
import { expect, openAs, test } from '../support/fixtures';
import { expectGoodLooks, PHONE } from '../support/looks';
import { downloaded, versionRow, visitAs } from '../support/page';
import { tokenOf } from '../support/roles';
import { addUnattendedWorkload, trainUnattended } from '../support/secagg';

test.use({ locale: 'de-DE' });

test('an owner shares a workload, compares its versions and rolls one back', async ({ page, request }) => {
  const workload = addUnattendedWorkload('shared');
  const [path, bob] = [`/training/workloads/${workload}`, tokenOf('bob', 'creator')];
  const access = page.getByRole('region', { name: 'Access' });
  const start = page.getByRole('button', { name: 'Start a session' });
  const train = async (token: string, name: string, total_rounds: number, given: object) => {
    const config = { make_current: 'always', ...given };
    const data = { name, base_workload_id: Number(workload), total_rounds, config };
    const headers = { Authorization: `Bearer ${token}` };
    await expect(await request.post('/api/v1/federated/sessions', { headers, data })).toBeOK();
    await trainUnattended('shared');
  };

  await test.step('the owner names who may start sessions', async () => {
    await openAs(page, 'creator', path);
    const name = access.getByLabel('Let another creator start sessions');
    await name.fill('bbo');
    await name.press('Enter');
    await expect(name).toHaveAccessibleDescription(/Creator "bbo" does not exist/);
    await name.fill('bob');
    await name.press('Enter');
    await expect(access).toContainText('demo_creator, bob and administrators.');
    await train(env.tokens.creator, 'Größe, "fein" 日本', 2, { min_participants: 3 });
    await train(bob, 'By Bob', 1, { islands: ['unattended-1', 'unattended-2'] });
    await visitAs(page, bob, path);
    await expect(start).toBeVisible();
    await expect(access.getByRole('button')).toHaveCount(0);
    await expect(versionRow(page, 4)).toBeVisible();
    await expect(page.getByRole('main')).not.toContainText(/Departed sites|cannot be traced/);
  });

  await test.step('each row has its rounds, participants, creator and buttons', async () => {
    await visitAs(page, env.tokens.creator, path);
    await expect(versionRow(page, 4)).toContainText('by bob, 1 round with 2 Islands in session By Bob');
    await expect(versionRow(page, 3)).toContainText('by demo_creator, 2 rounds with 3 Islands');
    const [text, buttons] = await versionRow(page, 3).locator('> *').evaluateAll((parts) =>
      parts.map((part) => part.getBoundingClientRect().toJSON() as DOMRect));
    expect(buttons!.left).toBeGreaterThanOrEqual(text!.right);
    await expectGoodLooks(page, 'history');
  });

  await test.step('large text on a phone needs no scrolling sideways', async () => {
    const before = page.viewportSize()!;
    await page.setViewportSize(PHONE);
    await page.evaluate(() => (document.documentElement.style.fontSize = document.body.style.fontSize = '24px'));
    if (env.screenshots) await page.screenshot({ path: `${env.screenshots}/large-text.png`, fullPage: true });
    await expect.poll(() => page.evaluate(() => document.documentElement.scrollWidth - innerWidth)).toBe(0);
    await page.setViewportSize(before);
    await page.reload();
  });

  await test.step('two versions are compared, and their CSV suits a German Excel', async () => {
    for (const version of [4, 3]) await page.getByLabel(`Compare version ${version}`).check();
    await page.getByRole('link', { name: 'Compare versions 3 and 4' }).click();
    const cells = (name: string) => page.getByRole('row', { name: new RegExp(`^${name}`) }).getByRole('cell');
    await expect(cells('Training')).toHaveText(['2 rounds with 3 Islands', '1 round with 2 Islands']);
    await expect(cells('Creator')).toHaveText(['demo_creator', 'bob']);
    await expect(page.getByRole('main')).toContainText('only some include unattended-3');
    await expectGoodLooks(page, 'compare-versions');
    await page.getByRole('link', { name: 'Compare the curves' }).click();
    const { bytes } = await downloaded(page, page.getByRole('button', { name: 'Export CSV' }));
    expect(bytes.toString()).toMatch(/^\uFEFFsession;session_id;.*\r\n"Größe, ""fein"" 日本";.*;0,5;/s);
  });

  await test.step('a version’s page rolls back, and names a suspended site beforehand', async () => {
    sql("SELECT federated_suspend_island('unattended-3', 'a test')");
    try {
      await page.goto(`${path}/versions/3`);
      await page.getByRole('button', { name: 'Roll back' }).click();
      const dialog = page.getByRole('dialog');
      await expect(dialog).toContainText('contains updates from sites that no longer take part: unattended-3.');
      await dialog.getByRole('button', { name: 'Make version 3 current' }).click();
      await expect(page.locator('.page-head .mark-current')).toBeVisible();
      await expect(page.getByTestId('warnings')).toContainText('its panel “Departed sites”');
    } finally {
      sql("SELECT federated_reinstate_island('unattended-3')");
    }
  });

  await test.step('an intermediate version is no Cargo, and one without weights cannot be validated', async () => {
    await page.goto(`${path}/versions/2`);
    await expect(page.locator('.lineage .mark')).toHaveText(['Cargo', 'intermediate']);
    sql(`SELECT federated_delete_version(${workload}, 4)`);
    await page.goto(`${path}/versions/4`);
    await expect(page.locator('.page-head')).toContainText('weights deleted');
    await expect(page.locator('.page-head').getByRole('button')).toHaveCount(0);
  });

  await test.step('the owner takes the right back', async () => {
    await page.goto(path);
    await access.getByRole('button', { name: 'Remove bob' }).click();
    await page.getByRole('dialog').getByRole('button', { name: 'Remove' }).click();
    await expect(access).toContainText('demo_creator and administrators.');
    await visitAs(page, bob, path);
    await expect(page.getByRole('banner')).toContainText('bob');
    await expect(access).toBeVisible();
    await expect(start).toHaveCount(0);
  });
});

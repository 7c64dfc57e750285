// Models as products: lineage and the way back, credits, contributions, events that are verified.
import type { Page } from '@playwright/test';
import { currentVersion, getSession, rollBack, runSession, startSession, waitForStatus } from '../support/api';
import { env, sql } from '../support/env';
import { become, expect, openAs, test } from '../support/fixtures';
import { expectGoodLooks } from '../support/looks';
import { credits, downloaded, events, lineage, sessionPath, showRoutineEvents, versionRow } from '../support/page';

const SHORT = { min_participants: 2, make_current: 'always' }; // after so short a training it may be worse
const head = (page: Page) => lineage(page).locator('.lineage-row').filter({ has: page.locator('.mark-current') }).locator('strong');
const numberIn = (text: string): number => {
  const [, digits, percent] = /(-?[\d.]+)(%?)/.exec(text)!; // "18%" is 0.18
  return Number(digits) / (percent ? 100 : 1);
};
const rollBackButtons = (page: Page) => lineage(page).getByRole('button', { name: /^(Roll back|Make current)/ });

test('a version is rolled back, branched from and taken along', async ({ page, request }) => {
  const { id, workload_id, base_version: base, result_version } = await runSession(request, 'Rolled back', 1, { ...SHORT, contribution: false });
  const result = result_version!;
  const confirm = (version: number) => page.getByRole('dialog').getByRole('button', { name: `Make version ${version} current` }).click();

  await test.step('only the owner and administrators are offered a rollback', async () => {
    await openAs(page, 'viewer', sessionPath(id));
    await expect(versionRow(page, base)).toBeVisible();
    await expect(rollBackButtons(page)).toHaveCount(0);
    await become(page, 'admin');
    await expect(rollBackButtons(page).first()).toBeVisible();
    await become(page, 'creator');
  });

  await test.step('the chart marks the published round', async () => {
    const chart = page.getByRole('img', { name: /Round 1 was published/ });
    await expect(chart.locator('.published-round')).toBeVisible();
  });

  await test.step('a session without a price or contributions says nothing of them', async () => {
    await expect(credits(page)).toHaveCount(0);
    await expect(page.getByRole('region', { name: 'Contribution' })).toHaveCount(0);
  });

  await test.step('back by clicking, and forth again', async () => {
    const ownMark = page.getByRole('region', { name: 'Model versions' }).locator('.mark-current');
    await expect(head(page)).toHaveText(`Version ${result}`);
    await expect(ownMark).toHaveCount(1);
    const button = versionRow(page, base).getByRole('button', { name: `Roll back to version ${base}` });
    await button.press('Enter');
    const dialog = page.getByRole('dialog', { name: `Make version ${base} current?` });
    await expect(dialog).toContainText(`instead of version ${result}`);
    await page.keyboard.press('Escape');
    await expect(button).toBeFocused();
    expect(await currentVersion(request)).toBe(result);

    await button.click();
    await confirm(base);
    await expect(dialog).toHaveCount(0);
    await expect(head(page)).toHaveText(`Version ${base}`);
    await expect(versionRow(page, base)).toBeFocused();
    await expect(page.getByTestId('announcer')).toContainText(`Version ${base} is now the current version.`);
    await expect(ownMark).toHaveCount(0);
    expect(await currentVersion(request)).toBe(base);

    await versionRow(page, result).getByRole('button', { name: `Make current (version ${result})` }).click();
    await confirm(result);
    await expect(head(page)).toHaveText(`Version ${result}`);
    expect(await currentVersion(request)).toBe(result);
  });

  await test.step('what the server refuses is said in the dialog', async () => {
    await versionRow(page, base).getByRole('button').click();
    await rollBack(request, base); // somebody else was quicker
    await confirm(base);
    await expect(page.getByRole('dialog').getByRole('alert')).toContainText(`Version ${base} is already current.`);
  });

  const other = await runSession(request, 'After the rollback', 1, SHORT);
  const newest = other.result_version!;
  await test.step('what is trained after a rollback is a branch; tags and deleted versions are shown', async () => {
    sql(`SELECT federated_tag_version(${workload_id}, ${newest}, 'ward-7'); SELECT federated_delete_version(${workload_id}, ${result})`);
    await page.reload();
    const branch = lineage(page).getByRole('group', { name: `Branch from version ${base}` });
    await expect(branch.locator(`#lineage-${result}`)).toContainText('weights deleted');
    await expect(branch.locator(`#lineage-${newest}`)).toHaveCount(0);
    await expect(versionRow(page, newest)).toContainText('ward-7');
    await expect(head(page)).toHaveText(`Version ${newest}`);
    await expect(versionRow(page, result).getByRole('button')).toHaveCount(0);
    await expect(versionRow(page, newest).getByRole('link', { name: 'After the rollback' })).toHaveAttribute('href', sessionPath(other.id));
    await expect(page.getByRole('link', { name: 'Use this model' })).toHaveCount(0);
  });

  await test.step('the workload has the same versions, with files and cards', async () => {
    await page.getByRole('link', { name: 'Workloads' }).click();
    await expect(page.getByRole('row', { name: env.workload })).toContainText(`Version ${newest}`);
    await expectGoodLooks(page, 'workloads');
    await page.getByRole('link', { name: env.workload, exact: true }).click();
    await expect(page.getByRole('heading', { level: 1 })).toHaveText(env.workload);
    await expect(versionRow(page, newest)).toContainText('accuracy');
    const first = page.locator('.lineage-row').first();
    await expect(first).toContainText(new RegExp(`^Version ${newest}.*from version ${base}, .*95% CI`));
    const chart = page.getByRole('img', { name: /^Chart of accuracy over time/ });
    await expect(chart.locator('.is-current title')).toContainText(`Version ${newest}: accuracy`);
    await expect(chart.locator('.is-current .interval')).toHaveCount(1);
    await expect(page.getByText('can take part now')).toBeVisible();
    await expectGoodLooks(page, 'workload');
    expect((await downloaded(page, versionRow(page, newest).getByRole('button', { name: 'Download' }))).name).toBe(`${env.workload}-${newest}.safetensors`);

    await versionRow(page, result).getByRole('link', { name: `Version ${result}` }).click();
    const card = page.getByRole('region', { name: 'Model card' });
    await expect(card.getByRole('link', { name: 'Rolled back' })).toHaveAttribute('href', sessionPath(id));
    await expect(card).toContainText(/Loss\d\.\d{1,5}Accuracy/);
    await expect(page.getByRole('region', { name: 'Use this model' })).toContainText('The weights of this version are not available.');
    expect(String((await downloaded(page, card.getByRole('button', { name: 'Save as Markdown' }))).bytes)).toContain('## Lineage');
    await page.goBack();

    await versionRow(page, base).getByRole('button', { name: 'Roll back' }).click();
    await confirm(base);
    await expect(versionRow(page, base)).toContainText('current');
    await page.getByRole('button', { name: 'Start a session' }).click();
    await expect(page.getByLabel('Workload', { exact: true })).toHaveValue(String(workload_id));
  });

  await test.step('the chain of events is verified, and shown where it is broken', async () => {
    const count = Number(sql(`SELECT count(*) FROM federated.events WHERE session_id = '${id}'`));
    await page.goto(`${sessionPath(id)}#token=${env.tokens.viewer}`);
    const region = page.getByRole('region', { name: 'Events' });
    await expect(events(page).first()).toBeVisible();
    await expect(region).not.toContainText('sent its update');
    await showRoutineEvents(page);
    await expect(region).toContainText('sent its update');
    await region.getByRole('button', { name: 'Verify' }).press('Enter');
    await expect(region.getByRole('status')).toContainText(`${count} events verified`);

    // As only somebody can who may do everything.
    sql(`SET session_replication_role = replica;
         UPDATE federated.events SET detail = detail || '{"participants": 7}' WHERE session_id = '${id}' AND kind = 'session_started'`);
    await region.getByRole('button', { name: 'Verify' }).click();
    await expect(region.getByRole('status')).toContainText(/The hash chain is broken at position \d+ \(event \d+\): hash differs/);
    await expect(events(page).filter({ hasText: 'The hash chain is broken here.' })).toHaveText([/Training started with 7 Islands/]);
  });
});

test('credits: reserved, paid, the budget that runs low, the refund, the statement', async ({ page, request }) => {
  const config = { ...SHORT, min_participants: 4, price: { per_round: 2 }, budget: 14 };
  const { id } = await startSession(request, 'Paid', 1000, config);
  // It cannot start with three Islands, so the warning stays until the test has seen it. sql/credits.sql tests when it is due.
  sql(`SELECT federated.note_low_budget(s, 4, 6) FROM federated.sessions s WHERE id = '${id}'`);
  await openAs(page, 'creator', sessionPath(id));
  await expect(credits(page)).toContainText('Islands earn 2 per update');
  await expect(credits(page).getByRole('status')).toContainText('The budget is running low');
  sql(`UPDATE federated.sessions SET config = config || '{"min_participants": 3}' WHERE id = '${id}'; SELECT federated.wake_worker()`);
  await waitForStatus(request, id, 'completed');

  const { paid, refunded } = (await getSession(request, id)).credits!;
  expect([paid, refunded]).toEqual([12, 2]);
  const fact = (name: string) => credits(page).locator('.facts > div').filter({ hasText: name }).locator('dd');
  await expect(fact('Reserved')).toHaveText('14');
  await expect(fact('Paid so far')).toHaveText(String(paid));
  await expect(fact('Refunded')).toHaveText(String(refunded));
  await expect(fact('Left in escrow')).toHaveText('0');
  await expect(credits(page).getByRole('status')).toHaveCount(0); // it is over
  await page.reload();
  const earned = credits(page).getByRole('row').filter({ hasText: env.island }).getByRole('cell');
  const updates = Number(await earned.first().innerText());
  expect(updates).toBeGreaterThan(0);
  await expect(earned.last()).toHaveText(String(2 * updates));

  await page.getByRole('link', { name: 'Credits' }).click();
  await expect(page.getByRole('heading', { level: 1 })).toHaveText('Credits');
  const lines = page.getByRole('table', { name: /^Statement of demo_creator/ }).getByRole('row');
  await expect(lines.nth(1)).toContainText('Refund of unspent credits');
  await expect(lines.filter({ hasText: 'Reserved for a session' }).first()).toContainText(/which cost 12.*-14/);
  await expect(lines.getByRole('link', { name: 'Paid', exact: true }).first()).toHaveAttribute('href', sessionPath(id));
  await become(page, 'admin');
  await expectGoodLooks(page, 'credits');
});

test('contributions, round by round', async ({ page, finished: { id } }) => {
  const measured = (round: number): string[][] =>
    sql(`SELECT host_id, norm_share, cosine, leave_one_out FROM federated.contributions WHERE session_id = '${id}' AND round = ${round} ORDER BY host_id`)
      .split('\n')
      .map((line) => line.split('|'));
  await openAs(page, 'viewer', sessionPath(id));
  const region = page.getByRole('region', { name: 'Contribution' });
  const expectRound = async (round: number): Promise<void> => {
    await expect(region.getByRole('table')).toHaveAccessibleName(`Contributions to round ${round}`);
    const rows = measured(round);
    await expect(region.locator('tbody tr')).toHaveCount(rows.length);
    for (const [place, [host, ...values]] of rows.entries()) {
      const row = region.locator('tbody tr').nth(place);
      await expect(row.getByRole('rowheader')).toHaveText(host!);
      const shown = (await row.getByRole('cell').allInnerTexts()).map(numberIn);
      expect(shown).toHaveLength(3);
      shown.forEach((value, i) => expect(value).toBeCloseTo(Number(values[i]), 2));
    }
  };
  expect(measured(2).length).toBeGreaterThan(1);
  await expectRound(2);
  await region.getByLabel('Round').selectOption('1');
  await expectRound(1);
});

// How a session ends: its figure, the version in use, the next command, and the creator's test.
import { runSession } from '../support/api';
import { env, sql } from '../support/env';
import { expect, openAs, test } from '../support/fixtures';
import { expectGoodLooks } from '../support/looks';
import { cards, charts, sessionLink, sessionPath, versionRow } from '../support/page';

const METRICS = { creator_test_rows: 80, valid_json: 1, exact_match: 0.6, exact_match_low: 0.5, exact_match_high: 0.7 };
const TESTED = "On the creator's test of 80 examples, exact match is 0.600 (95% CI 0.500 to 0.700).";

test('an ending says how good the model is, which version is in use, and what to run', async ({ page, request }) => {
  const config = { min_participants: 2, make_current: 'always', best_metric: 'loss' };
  const { id, workload_id, base_version, result_version } = await runSession(request, 'Ended well', 1, config);
  const [version, ending] = [result_version!, page.getByTestId('ending')];
  const versionId = sql(`SELECT federated_find_version(${workload_id}, ${version})`);
  sql(`SELECT federated_set_held_out(${versionId}, '${JSON.stringify(METRICS)}')`);

  await test.step('the session opens on one metric, and has the test and the command', async () => {
    await openAs(page, 'creator', sessionPath(id));
    await expect(page.getByTestId('figure')).toContainText(/^Loss/);
    await expect(charts(page)).toHaveAccessibleName(/^Chart of loss/);
    await expect(cards(page).first().locator('.metric').first()).toContainText('loss');
    await expect(page.getByTestId('creator-test')).toHaveText(TESTED);
    await expect(ending).toContainText(`Version ${version} is in use.`);
    await expect(ending).toContainText(`fed model export ${env.workload} version-${version}.safetensors --url https:`);
    await expectGoodLooks(page, 'ending');
  });

  await test.step('the first page leads to the model in use, whose card and history have the test', async () => {
    await page.getByRole('link', { name: 'Sessions' }).first().click();
    const models = page.getByRole('region', { name: 'Models in use' });
    await expect(models).toContainText(/accuracy \d\.\d+/);
    const row = page.getByRole('row').filter({ has: sessionLink(page, id) });
    await expect(row).toContainText(`Version ${version} is in use`);
    await expectGoodLooks(page, 'models-in-use');
    await models.getByRole('link', { name: `${env.workload}, version ${version}` }).click();
    await expect(page.getByTestId('creator-test')).toHaveText(TESTED);
    await expect(page.getByRole('region', { name: 'Model card' })).not.toContainText('central test set');
    await page.goto(`/training/workloads/${workload_id}`);
    await expect(versionRow(page, version)).toContainText("exact match 0.600 (creator's test)");
  });

  await test.step('the ending follows a rollback', async () => {
    await page.goto(sessionPath(id));
    await versionRow(page, base_version).getByRole('button', { name: 'Roll back' }).click();
    await page.getByRole('dialog').getByRole('button', { name: `Make version ${base_version} current` }).click();
    await expect(ending).toContainText(`Version ${base_version} is in use.`);
    await expect(ending).toContainText(`--version ${version}`);
  });
});

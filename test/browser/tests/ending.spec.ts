// How a session ends: its figure, the version in use, the next command, and the creator's test.
import { runSession } from '../support/api';
import { env, sql } from '../support/env';
import { expect, openAs, test } from '../support/fixtures';
import { expectGoodLooks } from '../support/looks';
import { cards, charts, result, sessionLink, sessionPath, versionRow } from '../support/page';

const METRICS = { creator_test_rows: 80, valid_json: 1, exact_match: 0.6, exact_match_low: 0.5, exact_match_high: 0.7 };
const LOSS = { exact_match_difference: -0.2, exact_match_difference_low: -0.3, exact_match_difference_high: -0.1 };
const THRESHOLDS = {
  threshold_90_rows: 40, threshold_90_right: 0.95, threshold_90_right_low: 0.835, threshold_90_right_high: 0.986,
  threshold_99_rows: 0,
};
const TESTED = "On the creator's test of 80 examples, exact match is 0.600 (95% CI 0.500 to 0.700).";
const SCORE = {
  metric: 'exact_match', version: 2, compared_version: 1, rows: 240, persons: 90, sites: 3, participants: 3,
  figure: { value: 0.75, low: 0.69, high: 0.8 }, rival_figure: { value: 0.5 },
  difference: { value: 0.25, low: 0.18, high: 0.32 }, wins: 70, losses: 10, decides: true,
  paths: [
    { path: 'order.items[].quantity', expected: 200, right: 160, missing: 25, invented: 3, wrong: 11, not_in_input: 4 },
    { path: 'date', expected: 240, right: 231, missing: 2, invented: 0, wrong: 7, not_in_input: 0 },
  ],
};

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

  await test.step('a clear loss in the test leads the headline, and the card has its thresholds', async () => {
    const failed = { ...METRICS, ...LOSS, ...THRESHOLDS, compared_version: base_version, unanswered_rows: 2 };
    sql(`SELECT federated_set_held_out(${versionId}, '${JSON.stringify(failed)}')`);
    await page.goto(sessionPath(id));
    await expect(page.getByTestId('phase')).toContainText(`worse than version ${base_version} on the creator's test`);
    await expect(result(page).locator('.headline + p')).toContainText('unanswered rows (2) count as wrong');
    await expect(ending).toContainText(`fed model rollback ${env.workload} ${base_version}`);
    await expect(ending).not.toContainText('export');
    await expectGoodLooks(page, 'failed-test');
    await result(page).getByRole('link', { name: 'Model card' }).click();
    const rows = page.getByRole('group', { name: 'Answers by probability' }).locator('tbody tr');
    await expect(rows.getByRole('cell')).toHaveText(['0.90', '40', '0.950 (0.835 to 0.986)', '0.99', '0', 'none']);
    const exported = page.getByRole('region', { name: 'Export the weights' });
    await expect(exported).toBeHidden();
    await page.getByText('Use it anyway').click();
    await expect(exported).toBeVisible();
    await expectGoodLooks(page, 'thresholds');
    sql(`SELECT federated_set_held_out(${versionId}, '${JSON.stringify(METRICS)}')`);
  });

  await test.step('the ending follows a rollback', async () => {
    await page.goto(sessionPath(id));
    await versionRow(page, base_version).getByRole('button', { name: 'Roll back' }).click();
    await page.getByRole('dialog').getByRole('button', { name: `Make version ${base_version} current` }).click();
    await expect(ending).toContainText(`Version ${base_version} is in use.`);
    await expect(ending).toContainText(`--version ${version}`);
  });
});

test("a result shows the sites' score in the coordinator's words", async ({ page, finished: { id } }) => {
  // These Islands generate no answers, so the test supplies the figures.
  const worded = (name: string): unknown => JSON.parse(sql(`SELECT federated.${name}('${JSON.stringify(SCORE)}')`));
  const scored = { score: worded('shown_score'), figure: worded('main_score'), interval: null };
  await page.route('**/rpc/session_overview', async (route) => {
    const json = (await (await route.fetch()).json()) as { session: { outcome: { judgement: object } } };
    Object.assign(json.session.outcome.judgement, scored);
    await route.fulfill({ json });
  });
  await openAs(page, 'creator', sessionPath(id));
  const cells = (table: string, row: string) =>
    result(page).getByRole('group', { name: table }).getByRole('row', { name: row }).getByRole('cell');
  await expect(cells('Scores on 240 test rows of 90 persons at 3 sites', 'exact match'))
    .toHaveText(['0.750 (0.690 to 0.800)', '0.500', '0.250 (0.180 to 0.320)']);
  await expect(cells('The worst fields', 'quantity')).toHaveText(['160 of 200', '25', '3', '11', '4']);
  await expect(page.getByTestId('score')).toContainText('Version 2 won 70 of the rows and lost 10.');
  await expect(charts(page)).toHaveAccessibleName(/^Chart of loss/);
  await expectGoodLooks(page, 'score');
  await page.unrouteAll({ behavior: 'ignoreErrors' });
});

test("a workload's page shows its task, and the sites that must consent again", async ({ page }) => {
  const options = { inputs: ['request', 'date'], target: 'slots', system: 'Extract the slots.\nAnswer in JSON.' };
  const training = { recipe: 'chat', options: { ...options, max_length: 178 }, answer: { kind: 'json' } };
  const change = (url: RegExp, fields: object) => page.route(url, async (route) => {
    const rows = (await (await route.fetch()).json()) as object[];
    await route.fulfill({ json: rows.map((row) => ({ ...row, ...fields })) });
  });
  await change(/\/workloads\?/, { training });
  await change(/\/workload_overview\?/, { eligible: false, code: 'needs_consent' });
  await openAs(page, 'creator', `/training/workloads/${sql(`SELECT federated_find_workload('${env.workload}')`)}`);
  const task = page.getByRole('region', { name: 'Task' }).getByRole('definition');
  await expect(task).toHaveText(['request, date', 'slots', 'JSON', '178 tokens', options.system]);
  await expect(page.getByRole('row', { name: env.island })).toContainText(/Needs consent.*fed join --resume/);
  await expectGoodLooks(page, 'task');
  // The page may be polling when it is closed.
  await page.unrouteAll({ behavior: 'ignoreErrors' });
});

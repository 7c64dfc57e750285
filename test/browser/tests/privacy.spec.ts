// A private session that its budget ends: its cost before the start, epsilon by round, what it means, what each Island has spent.
import { sql } from '../support/env';
import { expect, openAs, test } from '../support/fixtures';
import { expectGoodLooks } from '../support/looks';
import { describeSession, openAllSettings, result, submitSession, want, wish } from '../support/page';
import { addUnattendedWorkload, trainUnattended } from '../support/secagg';

test('epsilon is said before the start, and shown round by round against its budget', async ({ page }) => {
  // A model gets no epsilon if an earlier test has trained its parent without noise.
  sql(`SELECT federated_rollback(id, 1) FROM federated_api.workloads WHERE name = 'digits' AND current_version <> 1`);
  await openAs(page, 'creator', '/training/start');
  await describeSession(page, 'Private', 5);
  await page.getByLabel('Minimum number of Islands').fill('3');
  await want(page, 'Differential privacy').check();
  const noise = wish(page, 'Differential privacy');
  await noise.getByLabel('Epsilon budget').fill('7');
  await noise.getByText('Advanced settings').click();
  await noise.getByLabel('Clip norm').fill('0.5');
  await expect(noise).toContainText(/2 rounds with 3 Islands will spend epsilon 6\.573/);
  await expect(page.locator('.launch').getByText(/can barely learn.*protect each row/)).toBeInViewport();
  await openAllSettings(page); // closes them
  await expect(page.getByText('The session will end after 2 of 5 rounds')).toBeInViewport();
  expect(await submitSession(page)).toEqual({ min_participants: 3, dp_sigma: 1, dp_clip_norm: 0.5, epsilon_budget: 7 });

  await expect(result(page)).toContainText('participant-level differential privacy (epsilon 6.573 per participant)');
  const panel = page.getByRole('region', { name: 'Participant-level differential privacy' });
  await expect(panel.getByText('The coordinator clips updates')).toBeVisible();
  await expect(panel.getByText('6.573 of 7')).toBeVisible(); // of noise multiplier 1, twice
  await expect(panel.getByRole('progressbar', { name: 'Epsilon spent' })).toHaveAttribute('max', '7');
  await expect(panel.getByText(/^Participant-level \(epsilon = 6\.573, delta = 1e-05\)/)).toBeVisible();
  const charges = panel.getByRole('table', { name: /Epsilon spent by round/ });
  await expect(charges.getByRole('row')).toHaveText([/After round/, /^20\.56\.573$/, /^10\.54\.378$/]);
  await panel.getByText('Not covered by epsilon').click();
  await expect(panel.getByText(/^The coordinator sees: Each update/)).toBeVisible();
  const odometers = panel.getByRole('table', { name: /each Island/ });
  await expect(odometers.getByRole('row')).toHaveCount(4);
  await expect(odometers.getByRole('row', { name: /island-b/ })).toHaveText('island-b26.573');
  await expectGoodLooks(page, 'private');
});

test('the form offers each row and each Island, and proposes the one that can work', async ({ page }) => {
  const workload = addUnattendedWorkload('rows');
  sql(`SELECT federated_set_dp_mode(${workload}, 'record')`);
  await openAs(page, 'creator', '/training/start');
  await page.getByLabel('Workload', { exact: true }).selectOption(workload);
  await page.getByLabel('Rounds', { exact: true }).fill('1');
  await page.getByLabel('Learning rate', { exact: true }).fill('0.5');
  await openAllSettings(page);
  await want(page, 'Differential privacy').check();
  const noise = wish(page, 'Differential privacy');
  const rows = noise.getByRole('radio', { name: 'Each row (recommended)' });
  await expect(rows).toBeChecked();
  await noise.getByRole('radio', { name: /^Each Island/ }).check();
  await expect(noise).toContainText('a guess about one Island');
  await rows.check();
  await expect(page.locator('.launch')).toContainText(/record-level epsilon [\d.]+.* one row/);
  expect(await submitSession(page)).toEqual({ dp_mode: 'record', dp_sigma: 1 });

  const panel = page.getByRole('region', { name: 'Record-level differential privacy' });
  await expect(panel).toBeVisible(); // the session exists
  await trainUnattended('rows');
  const epsilons = panel.locator('dl.facts > div').filter({ hasText: 'Epsilon' });
  await expect(epsilons).toHaveText([/per row, this session[1-9][\d.]* of /, /per row, the model’s lineage[1-9][\d.]*$/]);
  await expect(result(page)).toContainText(/with record-level differential privacy \(epsilon [1-9][\d.]* per row\)/);
});

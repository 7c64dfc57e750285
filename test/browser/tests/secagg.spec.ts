// Sessions with secure aggregation: who learns what, how far an attempt has come, those before it, and their hashes.
import { readFileSync, writeFileSync } from 'node:fs';
import { cancelSession, startSession, waitForStatus } from '../support/api';
import { env, holdRound, sql } from '../support/env';
import { become, expect, openAs, test } from '../support/fixtures';
import { expectGoodLooks } from '../support/looks';
import { describeSession, events, phase, result, secagg, sessionPath, showRoutineEvents, submitSession, want } from '../support/page';
import { addUnattended, MASKED, SEMI_HONEST, tryAgain, UNATTENDED, waitForStage } from '../support/secagg';

test('a session from the form to its end: what the coordinator learns, and every attempt with its hashes', async ({ page }) => {
  await openAs(page, 'creator', '/training/start');
  await describeSession(page, 'Masked', 2);
  await page.getByRole('radio', { name: /Few sites, sensitive data/ }).check();
  await expect(want(page, 'Secure aggregation')).toBeChecked();
  await expect(page.getByLabel('Minimum number of Islands')).toHaveAttribute('placeholder', '3');
  expect(await submitSession(page)).toEqual({ secure_aggregation: true, secagg_metric_bounds: { evaluation: { loss: 10, accuracy: 1 } } });
  await expect(page.getByTestId('warnings')).toContainText('A round of 3 Islands fails if one of them drops out.');
  await expect(result(page)).toContainText('with secure aggregation, but without differential privacy');
  await expect(page.getByRole('group', { name: 'Metric' }).locator('label')).toHaveText(['Loss', 'Accuracy']);
  await become(page, 'viewer');
  const panel = secagg(page);
  await expect(panel.getByText('Protects against a malicious coordinator')).toBeVisible();
  await expect(panel.getByText('This assumes that the sites have verified each other’s keys')).toBeVisible();
  await panel.getByText('What the coordinator still learns').click();
  await expect(panel.getByText('the sum of each round\'s updates, exactly')).toBeVisible();
  await expect(panel.getByText('each Island\'s number of samples')).toBeVisible();
  await expect(panel.getByText('individual updates, to a malicious coordinator')).toBeHidden();

  await expect(panel.getByRole('heading', { name: 'Final evaluation, attempt 1 of 3' })).toBeVisible();
  const steps = panel.getByRole('list', { name: 'Stages of this attempt' }).getByRole('listitem');
  await expect(steps).toHaveText(['Advertise, done', 'Share, done', 'Mask, done', 'Agree, done', 'Reveal, done', 'Sum, done', 'Done, done']);
  await expect(panel.locator('[aria-current="step"]')).toHaveText('Done, done');
  await expect(panel.getByRole('status')).toHaveCount(0); // nothing was given up
  for (const fact of ['Islands3', 'Threshold3', 'Dropouts tolerated0', 'Signatures3', 'Shares revealed3']) {
    await expect(panel.locator('dl.facts > div').filter({ hasText: new RegExp(`^${fact}$`) })).toBeVisible();
  }

  const table = panel.getByRole('table', { name: 'Attempts, newest first' });
  await expect(table.getByRole('row')).toHaveText([/^Round/, /^Evaluation1Done333/, /^21Done333/, /^11Done333/]);
  await table.getByRole('button', { name: 'Details of Round 1, attempt 1' }).click();
  await expect(table.locator('code')).toHaveText([/^[0-9a-f]{64}$/, /^[0-9a-f]{64}$/, /^[0-9a-f]{64}$/, /^[0-9a-f]{64}$/]);
  await showRoutineEvents(page);
  for (const words of ['waiting for masked updates', 'waiting for Islands to sign the list', 'unmasking the sum']) {
    await expect(events(page).filter({ hasText: words }).first()).toBeVisible();
  }
  await expectGoodLooks(page, 'masked');

  // An Island may not read attempts, and sees the stage that the document tells.
  const refused = page.waitForResponse((answer) => answer.url().includes('/secagg_progress') && answer.status() !== 200);
  await page.evaluate((token) => sessionStorage.setItem('federated.token', token), sql("SELECT federated_issue_token('island-b', 'island', '1 day')"));
  await page.reload();
  expect((await refused).status()).toBe(403);
  await expect(secagg(page).getByRole('heading', { name: 'Final evaluation, attempt 1 of 3' })).toBeVisible();
  await expect(secagg(page).locator('[aria-current="step"]')).toHaveText('Done, done');
  await expect(secagg(page).getByRole('table')).toHaveCount(0);
});

test('a round that is under way, and an attempt that was given up', async ({ page, request }) => {
  const [releaseFirst, releaseSecond] = [holdRound(1), holdRound(2)];
  const { id } = await startSession(request, 'Masking', 50, { ...MASKED, keep_versions: 'last' });
  try {
    await waitForStage(id, 'mask');
    await openAs(page, 'creator', sessionPath(id));
    const panel = secagg(page);
    await expect(panel.getByRole('heading', { name: 'Round 1, attempt 1 of 3' })).toBeVisible();
    await expect(panel.locator('[aria-current="step"]')).toHaveText('Mask, in progress');
    await expect(panel.getByTestId('secagg-stage')).toHaveText(/^Islands are training and sending masked updates: \d of 3 updates$/);
    await expect(panel.locator('time.countdown')).toHaveText(/until the deadline$/);

    await showRoutineEvents(page);
    await tryAgain(id, 'the shares of an Island do not open');
    await expect(panel.getByRole('heading', { name: 'Round 1, attempt 2 of 3' })).toBeVisible();
    await expect(panel.getByRole('status')).toHaveText('Round 1, attempt 1: aborted, the shares of an Island do not open');
    await expect(panel.getByRole('row', { name: /Aborted/ })).toHaveText(/^11Aborted33–/);
    await panel.getByRole('button', { name: 'Details of Round 1, attempt 1' }).click();
    await expect(panel.getByRole('table')).toContainText('Reasonthe shares of an Island do not open');
    await expect(events(page).filter({ hasText: 'Round 1, attempt 1: aborted: the shares of an Island do not open' })).toBeVisible();
    releaseFirst();
    await expect(panel.getByRole('heading', { name: 'Round 2, attempt 1 of 3' })).toBeVisible();
    await expect(panel.getByRole('status')).toHaveCount(0); // that round was closed in the end
  } finally {
    releaseFirst();
    releaseSecond();
    await cancelSession(request, id);
  }
});

test('mode semi_honest says that it does not protect against a coordinator that lies', async ({ page, request }) => {
  addUnattended();
  const { id } = await startSession(request, 'Unprotected', 1, SEMI_HONEST, UNATTENDED);
  try {
    await waitForStage(id, 'advertise'); // and stays there
    await openAs(page, 'creator', sessionPath(id));
    const panel = secagg(page);
    await expect(panel.getByText('Does not protect against a malicious coordinator')).toBeVisible();
    await expect(panel.getByRole('status')).toContainText('read individual updates');
    const steps = panel.getByRole('list', { name: 'Stages of this attempt' }).getByRole('listitem');
    await expect(steps).toHaveText(['Advertise, in progress', 'Share, pending', 'Mask, pending', 'Reveal, pending', 'Sum, pending', 'Done, pending']);
    await expect(panel.getByTestId('secagg-stage')).toHaveText('Islands are sending their keys: 0 Islands so far');
    await panel.getByText('What the coordinator still learns').click();
    await expect(panel.getByText('individual updates, to a malicious coordinator')).toBeVisible();
    await expectGoodLooks(page, 'unprotected');
  } finally {
    await cancelSession(request, id);
  }
  await expect(secagg(page).getByText('Round 1, attempt 1: aborted, end of the test')).toBeVisible();
  await expect(secagg(page).getByRole('list', { name: 'Stages of this attempt' })).toHaveCount(0);
  await expect(phase(page)).toHaveText('The session was cancelled');
});

test('a failed session gives its cause once, and its banner can be dismissed', async ({ page, request }) => {
  const fail = async (): Promise<string> => {
    addUnattended(); // they count as offline a minute after their last heartbeat
    const { id } = await startSession(request, 'Declined', 1, SEMI_HONEST, UNATTENDED);
    await waitForStage(id, 'advertise');
    const round = sql(`SELECT id FROM federated.rounds WHERE session_id = '${id}'`);
    const reason = (n: number) =>
      `secure aggregation C9: the key 34cbe9031e6c4c6${n} of another Island has not been verified;` +
      ' run "fed keys ISLAND"';
    sql([1, 2, 3].map((n) => `SET SESSION AUTHORIZATION unattended_${n}; SELECT federated_decline_task(${round}, '${reason(n)}');`).join(''));
    await waitForStatus(request, id, 'failed');
    return id;
  };
  await openAs(page, 'admin', sessionPath(await fail()));
  await expect(events(page).filter({ hasText: /unattended-1.* dropped out/ })).toHaveCount(1);
  await expect(secagg(page).getByRole('table')).toBeVisible();
  const mentions = async () => (await page.getByRole('main').innerText()).match(/not been verified/g);
  expect(await mentions()).toHaveLength(1);
  await expectGoodLooks(page, 'failed');

  await page.goto('/training/islands');
  const banner = page.locator('.banner').filter({ hasText: 'Failed sessions' });
  await expect(banner).toContainText('Start again');
  await expect(page.getByRole('row', { name: /^unattended-3/ })).toContainText('the same as at unattended-1');
  expect(await mentions()).toHaveLength(1);
  await expect(banner).not.toContainText('SELECT');
  await expectGoodLooks(page, 'banner');
  await banner.getByRole('button', { name: 'Dismiss' }).click();
  await expect(banner).toHaveCount(0);
  await page.reload();
  await expect(page.getByText(/health checks? failed/)).toBeVisible();
  await expect(banner).toHaveCount(0);
  await fail();
  await page.reload();
  await expect(banner).toBeVisible();
});

test('an Island that has not verified keys is named before the start, and is not counted', async ({ page }) => {
  const trusted = readFileSync(env.trustFile, 'utf8');
  const unverified = () => sql(`SELECT k.host_id FROM federated.workloads w, federated.key_readiness(w.id) k WHERE w.name = '${env.workload}' AND NOT k.keys_verified`);
  const warning = page.getByText(`${env.island} has not verified the other Islands’ keys`);
  writeFileSync(env.trustFile, trusted.replace(/^.*island-b.*\n/m, ''));
  try {
    await expect.poll(unverified).toBe(env.island);
    await openAs(page, 'admin', '/training/islands');
    await expect(page.getByRole('row').filter({ hasText: 'keys not verified' }).getByRole('rowheader')).toHaveText([new RegExp(`^${env.island}`)]);

    await page.goto(`/training/#token=${env.tokens.creator}`);
    await page.getByRole('navigation').getByRole('link', { name: 'Start a session' }).click();
    await describeSession(page, 'Unverified', 1);
    await expect(page.getByLabel('Minimum number of Islands')).toHaveAttribute('placeholder', '2');
    await expect(warning).toHaveCount(0);
    await want(page, 'Secure aggregation').check();
    await expect(warning).toContainText(`Ask that site to run “fed keys ${env.island}”.`);
    await expect(page.getByText('2 Islands can take part now')).toBeVisible();
    await expect(page.getByText(/too few sites are ready for this session/i)).toContainText(`${env.island} will not take part`);
  } finally {
    writeFileSync(env.trustFile, trusted);
    await expect.poll(unverified).toBe('');
  }
});

// Every page in every role, at the width of a phone, after the coordinator has used each feature that pages show.
import type { APIRequestContext } from '@playwright/test';
import { startSession, waitForStatus } from '../support/api';
import { env, sql } from '../support/env';
import { expect, openAs, test } from '../support/fixtures';
import { expectGoodLooks } from '../support/looks';
import { countRequests, expectPages, tokenOf, type Visit } from '../support/roles';
import { addUnattendedWorkload, trainUnattended } from '../support/secagg';

test.use({ viewport: { width: 390, height: 844 } });

async function useEveryFeature(request: APIRequestContext) {
  const workload = addUnattendedWorkload('study');
  const run = async (name: string, config: object): Promise<string> => {
    const { id } = await startSession(request, name, 1, { min_participants: 3, ...config }, 'study');
    await trainUnattended('study');
    return id;
  };
  const noisy = { dp_sigma: 1, make_current: 'never' };
  const masked = await startSession(request, 'Masked, with noise', 1, { secure_aggregation: true, ...noisy });
  const paid = await run('Spring study', { algorithm: 'fed_prox', price: { per_round: 1 }, budget: 3 });
  sql(`SELECT federated_tag_version(${workload}, 2, 'spring');
    SET SESSION AUTHORIZATION demo_creator;
    SELECT federated_start_validation(federated_find_version(${workload}, 2), 'leave_one_site_out')`);
  await trainUnattended('study');
  const part = sql(`SELECT id FROM federated.sessions WHERE workload_id = ${workload} AND kind = 'left_out'
    AND config -> 'islands' ? 'unattended-1' LIMIT 1`);
  const rows = await run('Each row', { ...noisy, dp_mode: 'record' });
  sql(`SELECT federated_rollback(${workload}, 1); SELECT federated_rollback(${workload}, 2)`);
  await waitForStatus(request, masked.id, 'completed');
  return { workload, paid, part, rows, masked: masked.id };
}

test('every role can open every page', async ({ page, request }) => {
  const { workload, paid, part, rows, masked } = await useEveryFeature(request);
  const common: Visit[] = [
    ['', /Spring study/],
    [`sessions/${paid}`, /Contribution.*Lineage.*Cargo/],
    [`sessions/${part}`, 'Participants'],
    [`sessions/${rows}`, /Record-level differential privacy.*lineagenone is claimed/],
    [`compare?sessions=${paid},${rows}`, 'Differences'],
    ['workloads', /study.*Version 2/],
    [`workloads/${workload}`, /Model versions.*Cargo/],
    [`workloads/${workload}/versions/2`, 'Model card'],
    [`workloads/${workload}/compare?versions=1,2`, 'Differences'],
    ['credits', /Balance of|You have no account/],
    ['islands', /unattended-1|Only administrators, auditors and viewers/],
    ['start', /Purpose|sign in with a creator token/],
  ];
  const maskedPage: Visit = [`sessions/${masked}`, /Secure aggregation.*Participant-level differential privacy/];
  await countRequests(page);
  await openAs(page, 'admin', '/training/nowhere');
  const guides = await expectPages(page, tokenOf('unattended-1', 'island'), common);
  await expectPages(page, tokenOf(env.island, 'island'), [maskedPage]);
  await expectPages(page, tokenOf('another', 'creator'), common.filter(([path]) => path.startsWith('workloads')));
  for (const token of [...Object.values(env.tokens), tokenOf('auditor', 'auditor')]) {
    await expectPages(page, token, [...common, maskedPage]);
  }
  await expectPages(page, tokenOf('auditor', 'auditor'), [['islands', 'unattended-1']]);

  await test.step('the manual has each guide that a page links to', async () => {
    for (const guide of new Set(guides)) expect(await (await request.get(guide)).text(), guide).toContain('<h1');
    await page.getByRole('link', { name: 'Manual' }).click();
    await page.getByRole('link', { name: 'All guides' }).click();
    await expect(page.getByRole('heading', { level: 1 })).toHaveText('The manual');
    await expectGoodLooks(page, 'manual');
    await page.getByRole('link', { name: 'Search', exact: true }).click();
    await page.getByRole('searchbox').fill('restore a dump');
    await page.getByRole('link', { name: /: Restore a dump$/ }).click();
    await expect(page).toHaveURL(/backup\.html#restore-a-dump$/);
  });
});

test('accounts are paged and searched, and a name may begin like a filter', async ({ page }) => {
  sql(`SELECT federated_grant_credits('ward-' || n, n, 'a test') FROM generate_series(101, 130) n;
    CREATE ROLE cs IN ROLE federated_island; SELECT federated_register_group('cs', 5, 'cs');
    SET SESSION AUTHORIZATION cs; SELECT federated_add_member('cs.one')`);
  await openAs(page, 'admin', '/training/credits');
  const accounts = page.getByRole('region', { name: 'Accounts' });
  await expect(accounts.getByRole('radio')).toHaveCount(25);
  await accounts.getByRole('button', { name: 'Next' }).click();
  await accounts.getByRole('radio', { name: 'ward-130' }).check();
  await expect(page.getByText('Balance of ward-130')).toContainText(': 130');
  await page.reload();
  await expect(page.getByText('Balance of ward-130')).toBeVisible();
  await accounts.getByLabel('Search').fill('WARD-11');
  await expect(accounts.getByRole('radio')).toHaveCount(10);

  await page.getByRole('link', { name: 'Islands' }).click();
  await page.getByRole('button', { name: 'Show members of cs' }).click();
  await expect(page.getByRole('rowheader')).toHaveText([/^cs\.one/]);
  sql("SELECT federated_remove_island('cs.one'); SELECT federated_remove_island('cs')");
});

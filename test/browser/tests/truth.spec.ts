// The pages say only what is true: in an outage, after a cancellation, of hidden things, in records, and in the form.
import type { Page } from '@playwright/test';
import {
  cancelSession, getSession, interruptSession, startSession, waitForStatus, workloadId,
} from '../support/api';
import { env, holdRound, sql } from '../support/env';
import { expect, openAs, openWith, test } from '../support/fixtures';
import { expectGoodLooks } from '../support/looks';
import {
  card, cards, describeSession, events, openedSession, phase, result, sessionLink, sessionPath, statusIn, submitSession,
  versionRow, visitAs, want, wish,
} from '../support/page';
import { countRequests, tokenOf } from '../support/roles';
import { addUnattendedWorkload, asUnattended, trainUnattended } from '../support/secagg';

const main = (page: Page) => page.getByRole('main');
const isCall = (url: URL) => /^\/(api|rpc)\//.test(url.pathname);
const pending = (page: Page) => page.evaluate(() => Reflect.get(window, 'pending') as number);

// Fails every call for several minutes of the page's time, so that all polls have backed off as far as they can.
async function sufferOutage(page: Page): Promise<void> {
  await page.route(isCall, (route) => route.abort());
  await page.clock.pauseAt((await page.evaluate(() => Date.now())) + 600_000);
  for (let minute = 0; minute < 6; minute++) {
    await page.clock.fastForward(80_000);
    await expect.poll(() => pending(page)).toBe(0);
  }
}

test.describe('old state is not shown as live', () => {
  test('an outage stops the clocks and blames nobody, and one answer refreshes all', async ({ page, request }) => {
    const release = holdRound(1);
    const { id } = await startSession(request, 'In an outage', 2, { min_participants: 3 });
    const notice = page.locator('.connection-notice');
    try {
      await countRequests(page);
      await page.clock.install();
      await openAs(page, 'creator', sessionPath(id));
      await expect(statusIn(cards(page))).toHaveText(['Training', 'Training', 'Training']);
      await expect(page.locator('.countdown')).toContainText('until the deadline');
      await expect(events(page).first()).toBeVisible();

      await sufferOutage(page);
      await expect(notice).toContainText('This page shows the last known state, from');
      await expect(phase(page)).toHaveText('Round 1: 0 of 3 updates received (last known)');
      await expect(statusIn(main(page))).toHaveText(Array<string>(4).fill('Training (last known)'));
      await expect(main(page)).not.toContainText(/the deadline| left|unresponsive| ago|Waiting for/i);
    } finally {
      await cancelSession(request, id);
      release();
    }
    await page.unroute(isCall);
    await page.clock.runFor(5_000);
    await expect(notice).toHaveCount(0);
    await expect(phase(page)).toHaveText('The session was cancelled');
    await page.clock.resume();
    await expect(events(page).first()).toContainText('Session cancelled');
  });

  test('a rollback whose answer is lost is shown as done', async ({ page, request }) => {
    const workload = addUnattendedWorkload('lost-answer');
    await startSession(request, 'Before the rollback', 1, { min_participants: 3 }, 'lost-answer');
    await trainUnattended('lost-answer');
    await page.route('**/rpc/rollback', async (route) => {
      await route.fetch();
      await route.abort();
    });
    await page.clock.install();
    await openAs(page, 'creator', `/training/workloads/${workload}`);
    await versionRow(page, 1).getByRole('button', { name: 'Roll back' }).click();
    const dialog = page.getByRole('dialog');
    await expect(dialog.getByRole('button', { name: 'Keep version 2' })).toBeVisible();
    // No poll is due any more, so only the lost answer can make the page ask.
    await page.clock.pauseAt((await page.evaluate(() => Date.now())) + 15_000);
    await dialog.getByRole('button', { name: 'Make version 1 current' }).click();
    await expect(dialog.getByRole('alert')).toContainText('may still have succeeded');
    await expect(versionRow(page, 1).locator('.mark-current')).toBeVisible();
    await expect(dialog.getByRole('button')).toHaveText(['Close', 'Make version 1 current']);

    await page.clock.resume();
    await dialog.getByRole('button', { name: 'Close' }).click();
    await page.route(isCall, (route) => route.abort());
    await page.evaluate(() => dispatchEvent(new Event('online')));
    await expect(page.getByRole('region', { name: 'Islands' })).toContainText('Ready (last known)');
    await expect(main(page)).not.toContainText('can take part now');
    await expectGoodLooks(page, 'outage');
  });
});

test('advice works: one button continues a session, and its parts link to each other', async ({ page, request }) => {
  const first = await interruptSession(request, 'Interrupted');
  const reached = sql(`SELECT version FROM federated.versions WHERE session_id = '${first.id}' AND round = 1`);
  await openAs(page, 'creator', sessionPath(first.id));
  await expect(page.getByTestId('ending')).toContainText(`To continue from version ${reached}`);
  await expectGoodLooks(page, 'cancelled');
  await page.getByRole('button', { name: 'Continue', exact: true }).click();
  const dialog = page.getByRole('dialog');
  await expect(dialog).toContainText(`${reached}, the result of round 1, the coordinator starts a session of 2 rounds`);
  await expectGoodLooks(page, 'continue');
  await dialog.getByRole('button', { name: 'Continue', exact: true }).click();

  await expect(result(page)).toContainText(`It continues an earlier part from version ${reached}`);
  const second = await getSession(request, openedSession(page));
  expect(second).toMatchObject({ name: 'Interrupted', total_rounds: 2, base_version: Number(reached) });
  await expectGoodLooks(page, 'continued');
  await page.getByRole('link', { name: 'an earlier part' }).click();
  await expect(page.getByRole('link', { name: 'the next part' })).toHaveAttribute('href', sessionPath(second.id));
  await expect(page.getByRole('button', { name: 'Continue', exact: true })).toHaveCount(0);
  await expect(main(page)).not.toContainText('fed session show');

  await page.getByRole('link', { name: 'Sessions' }).first().click();
  const rows = page.getByRole('row').filter({ has: sessionLink(page, first.id) });
  await expect(rows).toContainText(['continues an earlier part', 'continued in the next part']);
});

test('hidden is not worded as absent', async ({ page, request }) => {
  const workload = addUnattendedWorkload('pair');
  const config = { islands: ['unattended-1', 'unattended-2'], price: { per_round: 2 }, budget: 8 };
  const { id } = await startSession(request, 'Two sites', 2, config, 'pair');
  await trainUnattended('pair');
  const [other, member] = [tokenOf('outsider', 'creator'), tokenOf('unattended-1', 'island')];
  const version = `/training/workloads/${workload}/versions/3`;

  await openWith(page, other, version);
  const modelCard = page.getByRole('region', { name: 'Model card' });
  await expect(modelCard).toContainText('The figures are hidden, because fewer than three Islands reported them.');
  await expect(modelCard).not.toContainText('without an evaluation');
  await visitAs(page, other, `/training/compare?sessions=${id}`);
  await expect(main(page)).toContainText('1 session was not found. It does not exist, or is hidden from you.');
  await expect(main(page).getByRole('table')).toHaveCount(0);
  await visitAs(page, other, '/training/?workload=pair');
  await expect(main(page)).toContainText('Workload “pair” has no sessions that you may see.');

  await visitAs(page, member, sessionPath(id));
  await expect(page.getByRole('region', { name: 'Participants' })).toContainText('Other Islands are hidden from you');
  await expect(page.getByRole('region', { name: 'Metrics' })).toContainText('hidden from you unless three Islands');
  const earned = page.getByRole('region', { name: 'Credits' }).getByRole('row', { name: 'unattended-1' });
  await expect(earned.getByRole('cell')).toHaveText(['2', '4']);
  await visitAs(page, tokenOf('unattended-3', 'island'), '/training/workloads');
  await expect(page.getByRole('row', { name: /^pair/ })).toContainText('hidden from your Island');

  await visitAs(page, env.tokens.creator, version);
  await expect(modelCard).toContainText('0.800');
  await expect(modelCard).not.toContainText('figures are hidden');
});

test.describe('a record is what the database knows', () => {
  test('a name as typed, a stopped Island, and the time of each drop-out', async ({ page, request }) => {
    addUnattendedWorkload('records');
    const name = '=After rollback';
    const { id } = await startSession(request, name, 1, { min_participants: 3, heartbeat_timeout: 3600 }, 'records');
    const openRound = () => sql(`SELECT id FROM federated.rounds WHERE session_id = '${id}'`);
    await expect.poll(openRound).not.toBe('');
    asUnattended(1, `federated_submit_update(${openRound()}, '\\x0000003f0000003f', 100)`);
    await openAs(page, 'creator', sessionPath(id));
    await expect(page.getByRole('heading', { level: 1 })).toHaveText(name);
    expect(sql(`SELECT name FROM federated.sessions WHERE id = '${id}'`)).toBe(name);
    await expect(statusIn(card(page, 'unattended-1'))).toHaveText('Update sent');
    sql(`UPDATE federated.heartbeats SET last_seen = now() - interval '3 minutes'
      WHERE island_id = (SELECT id FROM federated.islands WHERE host_id = 'unattended-1')`);
    await expect(statusIn(card(page, 'unattended-1'))).toHaveText('Unresponsive');

    asUnattended(2, `federated_leave('${id}', 'closing'), pg_sleep(1.1)`);
    asUnattended(3, `federated_leave('${id}', 'closing')`);
    const lines = events(page).filter({ hasText: 'dropped out' });
    await expect(lines).toHaveText([/^unattended-3 dropped out/, /^unattended-2 dropped out/]);
    const stored = sql(`SELECT to_char(at AT TIME ZONE 'UTC', 'HH24:MI:SS') FROM federated.events
      WHERE session_id = '${id}' AND kind = 'participant_dropped' ORDER BY id DESC`).split('\n');
    const shown = await lines.locator('time').evaluateAll((all) => all.map((time) => time.getAttribute('datetime')));
    expect(shown).toEqual(stored.map((time) => expect.stringContaining(time)));
    await cancelSession(request, id);
  });

  test('only a site that can join this workload is “Invited”', async ({ page, request }) => {
    const workload = addUnattendedWorkload('invitations');
    const islands = page.getByRole('region', { name: 'Islands' });
    await openAs(page, 'admin', `/training/workloads/${workload}`);
    await islands.getByText('Invite a site').click();
    for (const name of ['guest', 'barred']) {
      await islands.getByLabel('Island name').fill(name);
      await islands.getByRole('button', { name: 'Create an invitation' }).click();
      await expect(statusIn(islands.getByRole('row', { name }))).toHaveText('Invited');
    }
    try {
      sql("SELECT federated_suspend_island('barred', 'a test'), federated_invite_island('anywhere')");
      await page.reload();
      await expect(statusIn(islands.getByRole('row', { name: 'barred' }))).toHaveText('Suspended');
      await expect(islands).not.toContainText('anywhere');
      await page.goto(`/training/workloads/${await workloadId(request)}`);
      await expect(islands.getByRole('rowheader')).toHaveText(['island-a', 'island-b', 'island-c']);
    } finally {
      sql("SELECT federated_remove_island(name) FROM unnest(ARRAY['guest', 'barred', 'anywhere']) name");
    }
  });
});

test.describe('the form does not argue', () => {
  test('a workload’s price per sample yields to secure aggregation with noise', async ({ page, request }) => {
    const workload = await workloadId(request);
    sql(`SELECT federated_set_price(${workload}, '{"per_round": 1, "per_thousand_samples": 2, "max_samples": 1000}')`);
    try {
      await openAs(page, 'creator', '/training/start');
      await describeSession(page, 'Without an argument', 1);
      for (const box of ['Secure aggregation', 'Differential privacy']) await want(page, box).check();
      await wish(page, 'Differential privacy').getByRole('radio', { name: /^Each Island/ }).check();
      await want(page, 'Publishing').check();
      await page.getByLabel('Make the result the current version').selectOption('never');
      await expect(page.locator('.launch')).toContainText('price per sample does not apply');
      await expect(wish(page, 'Pay the Islands')).toContainText('Islands earn 1 per update.');
      await expect(want(page, 'Pay the Islands')).not.toBeChecked();
      expect(await submitSession(page)).toEqual({ secure_aggregation: true, dp_sigma: 1, make_current: 'never' });
      await expect(page.getByTestId('ending')).toContainText(/differential privacy.* and secure aggregation/);
    } finally {
      sql(`SELECT federated_set_price(${workload}, NULL)`);
    }
    await waitForStatus(request, openedSession(page), 'completed');
    await expect(main(page)).not.toContainText(/No epsilon is claimed.*The guarantee holds/);
    await expect(result(page).getByRole('link', { name: 'Model card' })).toBeVisible();
    await expect(result(page)).not.toContainText('into use');
  });

  test('each error is at its field, all at once, and no cost outlasts its settings', async ({ page }) => {
    await openAs(page, 'creator', '/training/start');
    await describeSession(page, 'Three errors', 2);
    await want(page, 'Differential privacy').check();
    const noise = wish(page, 'Differential privacy');
    await expect(noise).toContainText('will spend epsilon');
    const rounds = page.getByLabel('Rounds', { exact: true });
    for (const text of ['0', '2,5', 'abc', '99999999999', '-3']) {
      await rounds.fill(text);
      await expect(rounds).toHaveAccessibleDescription(new RegExp(`integer between 1 and [\\d\\s]+, but is “${text}”`));
    }
    await page.getByLabel('Batch size').fill('0');
    await page.getByLabel('Noise multiplier').fill('-1');
    await expect(page.locator('[aria-invalid="true"]')).toHaveCount(3);
    await expect(main(page)).not.toContainText(/will spend epsilon|Neither can work|Validation is not/);
    await page.getByRole('button', { name: 'Start the session' }).click();
    await expect(rounds).toBeFocused();
    await expectGoodLooks(page, 'three-errors');
  });
});

// A running session: drop-outs, pause and resume, cancel, and what a viewer sees of it.
import type { Route } from '@playwright/test';
import { cancelSession, getSession, LONG, startSession, waitForStatus } from '../support/api';
import { env, killIsland, startIsland } from '../support/env';
import { become, expect, openAs, test } from '../support/fixtures';
import { expectGoodLooks } from '../support/looks';
import { card, charts, events, phase, roundsBar, sessionLink, sessionPath, statusIn } from '../support/page';

// Longer than the ten seconds between two heartbeats of an Island that waits.
const SILENCE = 25;

let id: string;

test.beforeEach(async ({ request }, info) => {
  id = (await startSession(request, info.title, LONG.rounds, { ...LONG.config, heartbeat_timeout: SILENCE })).id;
  await waitForStatus(request, id, 'training');
});

test.afterEach(async ({ request }) => cancelSession(request, id));

test('an Island that dies is shown as dropped out, and as back when it is', async ({ page }) => {
  const ours = card(page, env.island);
  await openAs(page, 'creator', sessionPath(id));
  await expect(statusIn(ours)).toHaveText(/^(Waiting|Training|Update sent)$/);
  const said = expect(page.getByTestId('announcer')).toContainText(`${env.island} has dropped out`);
  killIsland();
  try {
    await expect(statusIn(ours)).toHaveText('Dropped out');
    await expect(ours).toContainText(`sent no heartbeat for more than ${SILENCE} s`);
    await said;
  } finally {
    startIsland();
  }
  await expect(statusIn(ours)).toHaveText(/^(Waiting|Training|Update sent)$/);
  await expect(phase(page)).toContainText('Round');
});

test('a running session is watched and steered', async ({ page, context, request }) => {
  await openAs(page, 'viewer', sessionPath(id));

  await test.step('a viewer sees all and controls nothing', async () => {
    const progress = page.getByRole('region', { name: 'Progress' });
    await expect(phase(page)).toContainText(/^Round \d+: (\d of \d updates received|aggregating)/);
    await expect(progress).toContainText(/Waiting for island-/);
    await expect.poll(async () => Number(await roundsBar(page).getAttribute('value'))).toBeGreaterThan(0);
    await expect(progress).toContainText(/rounds, about \d+ d( \d+ h)? left/);
    await expect(charts(page)).toBeVisible();
    await expect(events(page).first()).toBeVisible();
    await expect(page.getByRole('button', { name: /Pause|Cancel|Download|Start again/ })).toHaveCount(0);
    await expect(page.getByRole('link', { name: 'Start a session' })).toHaveCount(0);
  });

  await test.step('an administrator controls the sessions of others', async () => {
    await become(page, 'admin');
    await expect(page.getByRole('button', { name: 'Cancel' })).toBeVisible();
    await become(page, 'creator');
    await expectGoodLooks(page, 'running');
  });

  await test.step('without an answer it says so, keeps what it has, and goes on by itself', async () => {
    await expect(phase(page)).toContainText('Round');
    await context.setOffline(true);
    await expect(page.getByText('The coordinator is unreachable')).toBeVisible();
    await expect(phase(page)).toContainText('Round');
    await context.setOffline(false);
    await expect(page.getByText('The coordinator is unreachable')).toHaveCount(0);
  });

  await test.step('pause and resume', async () => {
    await page.getByRole('button', { name: 'Pause' }).click();
    const dialog = page.getByRole('dialog', { name: 'Pause this session?' });
    await expect(dialog.getByLabel('Reason')).toBeFocused();
    await page.keyboard.press('Escape');
    await expect(dialog).toBeHidden();
    await expect(page.getByRole('button', { name: 'Pause' })).toBeFocused();
    expect((await getSession(request, id)).status).toBe('training');

    await page.getByRole('button', { name: 'Pause' }).click();
    await dialog.getByLabel('Reason').fill('lunch');
    await page.keyboard.press('Enter');
    await expect(page.getByRole('button', { name: 'Resume' })).toBeFocused();
    await expect(phase(page)).toContainText('Paused');
    await expect(page.getByRole('main')).toContainText('lunch');
    await expect(events(page).filter({ hasText: 'Session paused: lunch' })).toBeVisible();
    expect((await getSession(request, id)).status).toBe('paused');

    await page.getByRole('button', { name: 'Resume' }).click();
    await page.getByRole('dialog').getByRole('button', { name: 'Resume' }).click();
    await expect(page.getByRole('button', { name: 'Pause' })).toBeVisible();
    await expect(phase(page)).toContainText('Round');
  });

  await test.step('an answer that was under way when somebody paused does not undo it', async () => {
    let release = () => {};
    const released = new Promise<void>((resolve) => (release = resolve));
    const fetched = new Promise<void>((resolve) => {
      const hold = async (route: Route) => {
        const response = await route.fetch();
        resolve();
        await released;
        await route.fulfill({ response }).catch(() => undefined); // the page may no longer wait for it
      };
      void page.route((url) => url.pathname === '/rpc/session_overview', hold, { times: 1 });
    });
    await page.getByRole('button', { name: 'Pause' }).click();
    await fetched;
    await page.keyboard.press('Enter');
    await expect(page.getByRole('button', { name: 'Resume' })).toBeVisible();
    const undone = page.getByRole('button', { name: 'Pause' }).waitFor({ timeout: 1_000 });
    release();
    await expect(undone).rejects.toThrow('Timeout');
  });

  await test.step('cancel', async () => {
    await page.getByRole('button', { name: 'Cancel' }).click();
    await page.getByRole('dialog').getByLabel('Reason').fill('enough seen');
    await expectGoodLooks(page, 'dialog');
    await page.getByRole('button', { name: 'Cancel the session' }).click();
    await expect(phase(page)).toHaveText('The session was cancelled');
    await expect(page.getByRole('main')).toContainText('enough seen');
    await expect(page.getByRole('button', { name: /Pause|Resume|Cancel/ })).toHaveCount(0);
    await expect(page.locator('h1')).toBeFocused();
    expect((await getSession(request, id)).status).toBe('cancelled');
  });
});

test('what the server refuses is said in the dialog', async ({ page, request }) => {
  await openAs(page, 'creator', sessionPath(id));
  await page.getByRole('button', { name: 'Pause' }).click();
  await cancelSession(request, id); // somebody else was quicker
  await page.getByRole('dialog').getByRole('button', { name: 'Pause' }).click();
  await expect(page.getByRole('dialog').getByRole('alert')).toContainText('cannot be paused');
  await page.keyboard.press('Escape');
  await expect(phase(page)).toHaveText('The session was cancelled');
});

test('the list and its filter follow', async ({ page, request }) => {
  await openAs(page, 'creator', '/training/?status=training');
  await expect(sessionLink(page, id)).toBeVisible();
  await expect(page.getByRole('radio', { name: 'Training' })).toBeChecked();
  await page.getByRole('radio', { name: 'Failed' }).check();
  await expect(sessionLink(page, id)).toHaveCount(0);
  await expect(page).toHaveURL(/status=failed/);
  await page.getByRole('radio', { name: 'All' }).check();
  const row = page.getByRole('row').filter({ has: sessionLink(page, id) });
  await expect(row).toContainText('Training');
  await cancelSession(request, id);
  await expect(row).toContainText('Cancelled');
});

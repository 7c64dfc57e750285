import { expect, openAs, test } from '../support/fixtures';
import { expectGoodLooks } from '../support/looks';
import { env } from '../support/env';

const forged = () => {
  const [head, body] = env.tokens.creator.split('.');
  return `${head}.${body}.${'A'.repeat(43)}`;
};

test('what is no token is refused without asking the server, and a forged one in plain words', async ({ page }) => {
  await page.goto('/training/');
  await page.getByLabel('Access token').fill('hello');
  await page.getByRole('button', { name: 'Sign in' }).click();
  await expect(page.getByText('This is not a token')).toBeVisible();
  await expect(page.getByLabel('Access token')).toBeFocused();
  await expectGoodLooks(page, 'sign-in');

  await page.getByLabel('Access token').fill(forged());
  const answer = page.waitForResponse(/sessions/);
  await page.getByRole('button', { name: 'Sign in' }).click();
  const response = await answer;
  expect(response.status()).toBe(401);
  await expect(page.locator('.error')).toHaveText('The coordinator does not accept this token. Ask an administrator for a new one.');
  expect(await page.evaluate(() => sessionStorage.length + localStorage.length)).toBe(0);
});

test('a token, pasted or from a file, is kept for the tab and forgotten by signing out', async ({ page }) => {
  await page.goto('/training/');
  await page.getByLabel('Access token').fill(` ${env.tokens.creator}\n`);
  await page.getByRole('button', { name: 'Sign in' }).click();
  await expect(page.getByRole('heading', { name: 'Sessions' })).toBeFocused();
  await expect(page.getByRole('banner')).toContainText('creator');
  await expect(page.getByRole('banner')).toContainText('token valid until');
  expect(await page.evaluate(() => localStorage.length + document.cookie.length)).toBe(0);

  await page.reload();
  await expect(page.getByRole('heading', { name: 'Sessions' })).toBeVisible();
  await page.getByRole('button', { name: 'Sign out' }).click();
  await expect(page.getByRole('heading', { name: 'Sign in' })).toBeVisible();
  expect(await page.evaluate(() => sessionStorage.length)).toBe(0);

  await page.locator('input[type=file]').setInputFiles({ name: 'token', mimeType: 'text/plain', buffer: Buffer.from(`${env.tokens.viewer}\n`) });
  await page.getByRole('button', { name: 'Sign in' }).click();
  await expect(page.getByRole('heading', { name: 'Sessions' })).toBeVisible();
});

test('a new tab does not ask for the token again, and both forget it', async ({ page, context }) => {
  await openAs(page, 'viewer', '/training/');
  await expect(page.getByRole('heading', { name: 'Sessions' })).toBeVisible();
  const other = await context.newPage();
  await other.goto('/training/workloads');
  await expect(other.getByRole('heading', { name: 'Workloads' })).toBeVisible();
  await other.getByRole('button', { name: 'Sign out' }).click();
  for (const tab of [page, other]) await expect(tab.getByRole('heading', { name: 'Sign in' })).toBeVisible();
  await other.reload();
  await expect(other.getByRole('heading', { name: 'Sign in' })).toBeVisible();
});

test('where everybody may look, no token is needed', async ({ page }) => {
  await page.goto('/training/');
  await expect(page.getByRole('button', { name: 'Sign in' })).toBeVisible();
  await expect(page.getByRole('button', { name: 'without a token' })).toHaveCount(0);
  // As with the role federated_viewer for requests without a token.
  await page.route('**/api/v1/federated/**', (route) => {
    const { authorization, ...headers } = route.request().headers();
    return route.continue({ headers: { ...headers, authorization: authorization ?? `Bearer ${env.tokens.viewer}` } });
  });
  await page.reload();
  await page.getByRole('button', { name: 'without a token' }).click();
  await expect(page.getByRole('heading', { name: 'Sessions' })).toBeVisible();
});

test('a link with a token signs in, counts more than who was signed in, and leaves the address', async ({ page }) => {
  await page.goto(`/training/workloads#token=${env.tokens.viewer}`);
  const role = page.getByRole('banner').locator('.role');
  await expect(role).toHaveText('viewer');
  expect(page.url()).not.toContain('token');
  await page.goto(`/training/#token=${env.tokens.creator}`);
  await expect(role).toHaveText('creator');
  await page.goto(`/training/#token=${env.tokens.admin}`); // loads nothing anew
  await expect(role).toHaveText('admin');
  expect(page.url()).not.toContain('token');
});

test('a truncated link says that it is', async ({ page }) => {
  await page.goto(`/training/#token=${env.tokens.viewer.slice(0, 70)}`);
  await expect(page.getByRole('alert')).toContainText('The token in this link is incomplete.');
});

test('a token that stops counting leads all tabs back to signing in, with the reason', async ({ page, context }) => {
  await openAs(page, 'viewer', '/training/');
  await expect(page.getByRole('heading', { name: 'Sessions' })).toBeVisible();
  const other = await context.newPage();
  await other.goto('/training/workloads');
  await expect(other.getByRole('heading', { name: 'Workloads' })).toBeVisible();
  const body = { code: '28000', message: 'the token is not accepted', details: 'It is revoked.', hint: null };
  await page.route('**/api/v1/federated/sessions*', (route) => route.fulfill({ status: 401, json: body }));
  for (const tab of [page, other]) {
    await expect(tab.getByText('You were signed out. The token is not accepted. It is revoked.')).toBeVisible();
  }
  expect(await page.evaluate(() => sessionStorage.getItem('federated.token'))).toBeNull();
});

test('nothing moves for those who asked for that', async ({ page }) => {
  await page.goto('/training/');
  const moving = await page.evaluate(() => {
    const found: string[] = [];
    const search = (rules: CSSRuleList) => {
      for (const rule of rules) {
        if (rule instanceof CSSMediaRule) {
          if (!/prefers-reduced-motion: no-preference/.test(rule.conditionText)) search(rule.cssRules);
        } else if (/\b(transition|animation|scroll-behavior)\b/.test(rule.cssText)) found.push(rule.cssText);
      }
    };
    for (const sheet of document.styleSheets) search(sheet.cssRules);
    return found;
  });
  expect(moving).toEqual([]);
});

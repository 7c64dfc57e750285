// Every test's page is watched: it may ask nobody but its own origin, break no
// rule of the content security policy, and throw nothing.
import { test as base, expect, type Page } from '@playwright/test';
import { runSession, type SessionDocument } from './api';
import { env } from './env';

export type Role = keyof typeof env.tokens;

// Answers what is found as long as the page lives. Call it before the page goes anywhere.
async function watch(page: Page): Promise<string[]> {
  const problems: string[] = [];
  const origin = new URL(env.baseUrl).origin;
  page.on('request', (request) => {
    const url = new URL(request.url());
    if (url.origin !== origin && url.protocol !== 'data:') problems.push(`request to ${request.url()}`);
  });
  page.on('pageerror', (error) => problems.push(`uncaught ${error.message}`));
  page.on('console', (message) => {
    if (/content security policy|csp-violation/i.test(message.text())) problems.push(message.text());
  });
  await page.addInitScript(() =>
    addEventListener('securitypolicyviolation', (event) =>
      console.error(`csp-violation: ${event.violatedDirective} ${event.blockedURI}`),
    ),
  );
  return problems;
}

// The config of the completed session that tests share. They must not change that session. Its result always becomes
// current, or its page would depend on how good the models of earlier tests are.
export const SHARED = {
  base_version: '1', min_participants: 3, max_participants: 3, learning_rate: 0.125, make_current: 'always',
  price: { per_round: 2 }, hyperparameters: { seconds: 0 },
};

export const test = base.extend<{ watched: void }, { finished: SessionDocument }>({
  finished: [
    async ({ playwright }, use) => {
      const request = await playwright.request.newContext({ baseURL: env.baseUrl, ignoreHTTPSErrors: true });
      await use(await runSession(request, 'Already finished', 2, SHARED));
      await request.dispose();
    },
    { scope: 'worker', timeout: 600_000 },
  ],
  watched: [
    async ({ page }, use) => {
      const problems = await watch(page);
      await use();
      expect(problems).toEqual([]);
    },
    { auto: true },
  ],
});

export { expect };

// As somebody who has signed in before in this tab.
export const openAs = (page: Page, role: Role, path: string): Promise<void> => openWith(page, env.tokens[role], path);

export async function openWith(page: Page, given: string, path: string): Promise<void> {
  await page.addInitScript((token) => {
    if (sessionStorage.getItem('signed in once') === null) sessionStorage.setItem('federated.token', token);
    sessionStorage.setItem('signed in once', 'yes'); // signing out stays possible
  }, given);
  await page.goto(path);
}

// Another user on the same page, without loading it again.
export async function become(page: Page, role: Role): Promise<void> {
  await page.evaluate((token) => (location.hash = `token=${token}`), env.tokens[role]);
  await expect(page.getByRole('banner').locator('.role')).toHaveText(role);
}

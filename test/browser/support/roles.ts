// Opens pages in one role after another, without loading the dashboard again.
import { expect, type Page } from '@playwright/test';
import { env, sql } from './env';
import { visitAs } from './page';

export type Visit = [path: string, text: string | RegExp];

export const tokenOf = (subject: string, role: string): string =>
  sql(`SELECT federated_issue_token('${subject}', '${role}', '1 day')`);

// Counts the page's open requests in window.pending. Call it before the page is loaded.
export async function countRequests(page: Page): Promise<void> {
  await page.addInitScript(() => {
    const counted = Object.assign(window, { pending: 0 });
    const original = fetch;
    window.fetch = (...request) => {
      counted.pending += 1;
      return original(...request).finally(() => (counted.pending -= 1));
    };
  });
}

// One answer can lead to the next request, so the page must be idle several times in a row.
export function untilIdle(page: Page): Promise<void> {
  return page.evaluate(async () => {
    for (let idle = 0; idle < 4; idle = Reflect.get(window, 'pending') === 0 ? idle + 1 : 0) {
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
  });
}

// Each page shows its text and no error, and fits the window. Returns the guides that the pages link to.
export async function expectPages(page: Page, token: string, visits: Visit[]): Promise<string[]> {
  const { role } = JSON.parse(atob(token.split('.')[1]!.replace(/-/g, '+').replace(/_/g, '/'))) as { role: string };
  const guides: string[] = [];
  for (const [path, text] of visits) {
    const label = `${role} at ${path}`;
    await visitAs(page, token, `/training/${path}`);
    await expect(page.getByRole('main'), label).toContainText(text);
    await untilIdle(page);
    const found = await page.evaluate(() => ({
      role: `federated_${document.querySelector('.role')?.textContent}`,
      problems: [...document.querySelectorAll('.alert, .loading, .connection-notice')].map((one) => one.textContent),
      overflow: document.documentElement.scrollWidth - innerWidth,
      garbled: /undefined|NaN|\[object/.exec(document.body.innerText)?.[0],
    }));
    expect.soft(found, label).toEqual({ role, problems: [], overflow: 0, garbled: undefined });
    guides.push((await page.locator('a.manual').getAttribute('href'))!);
    const file = `${role}-${path.replace(/\W/g, '-')}.png`;
    if (env.screenshots) await page.screenshot({ path: `${env.screenshots}/${file}`, fullPage: true });
  }
  return guides;
}

// Where things are on the pages.
import { readFile } from 'node:fs/promises';
import type { Locator, Page } from '@playwright/test';
import { env } from './env';

export const phase = (page: Page): Locator => page.getByTestId('phase');
export const result = (page: Page): Locator => page.getByRole('region', { name: 'Result' });
export const roundsBar = (page: Page): Locator => page.getByRole('progressbar', { name: 'Rounds completed' });
export const card = (page: Page, host: string): Locator => page.getByRole('listitem').filter({ has: page.getByRole('heading', { name: host, exact: true }) });
// A card has other words too that are those of a status.
export const statusIn = (place: Locator): Locator => place.locator('.status');
export const cards = (page: Page): Locator => page.getByRole('region', { name: 'Participants' }).getByRole('listitem');
export const charts = (page: Page): Locator => page.getByRole('img', { name: /^Chart of/ });
export const events = (page: Page): Locator => page.getByRole('region', { name: 'Events' }).getByRole('listitem');
export const lineage = (page: Page): Locator => page.getByRole('region', { name: 'Lineage' });
// Without the branches that begin at it.
export const versionRow = (page: Page, version: number): Locator => page.locator(`#lineage-${version}`);
export const credits = (page: Page): Locator => page.getByRole('region', { name: 'Credits' });
export const secagg = (page: Page): Locator => page.getByRole('region', { name: 'Secure aggregation' });
// In the form that starts a session: the box that turns on what people may want, and all about it.
export const want = (page: Page, title: string): Locator => page.getByRole('checkbox', { name: title });
export const wish = (page: Page, title: string): Locator => page.getByRole('group', { name: title });
export const sessionPath = (id: string): string => `/training/sessions/${id}`;
export const sessionLink = (page: Page, id: string): Locator => page.locator(`a[href="${sessionPath(id)}"]`);

export const openedSession = (page: Page): string => page.url().split('/').at(-1)!;
export const openAllSettings = (page: Page): Promise<void> => page.getByRole('button', { name: 'All settings' }).click();
export const showRoutineEvents = (page: Page): Promise<void> => page.getByLabel('Show routine events').check();

export async function downloaded(page: Page, button: Locator): Promise<{ name: string; bytes: Buffer }> {
  const [file] = await Promise.all([page.waitForEvent('download'), button.click()]);
  return { name: file.suggestedFilename(), bytes: await readFile(await file.path()) };
}

// Leaves "All settings" open.
export async function describeSession(page: Page, name: string, rounds: number): Promise<void> {
  await page.getByLabel('Name').fill(name);
  await page.getByLabel('Rounds', { exact: true }).fill(String(rounds));
  await page.getByLabel('Workload', { exact: true }).selectOption({ label: env.workload });
  await page.getByText('can take part now').waitFor();
  await openAllSettings(page);
}

// Presses the button; answers the config that was sent.
export async function submitSession(page: Page): Promise<object> {
  // While one types, the form posts, too: it asks what the session would cost.
  const sent = page.waitForRequest((request) => request.method() === 'POST' && request.url().endsWith('/sessions'));
  await page.getByRole('button', { name: 'Start the session' }).click();
  return ((await sent).postDataJSON() as { config: object }).config;
}

// Another user, without loading the page again.
export async function visitAs(page: Page, token: string, path: string): Promise<void> {
  await page.evaluate((url) => {
    history.pushState(null, '', url);
    dispatchEvent(new Event('popstate'));
    dispatchEvent(new Event('hashchange'));
  }, `${path}#token=${token}`);
}

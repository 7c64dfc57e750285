// A page in light and dark, wide and narrow: no serious finding of axe (WCAG 2 A and AA), and nothing that a phone
// must scroll sideways for. Tests call this on pages that they have open anyway.
import AxeBuilder from '@axe-core/playwright';
import { expect, type Page } from '@playwright/test';
import path from 'node:path';
import { env } from './env';

export const DESKTOP = { width: 1280, height: 900 };
export const PHONE = { width: 360, height: 740 };

// Contrast depends on the colour scheme and structure on the width, so two of the four cover both. The others are only
// for screenshots.
const LOOKS = [
  { colorScheme: 'light', size: DESKTOP, isAudited: true },
  { colorScheme: 'light', size: PHONE, isAudited: false },
  { colorScheme: 'dark', size: PHONE, isAudited: true },
  { colorScheme: 'dark', size: DESKTOP, isAudited: false },
] as const;

async function findings(page: Page): Promise<string[]> {
  // Loading axe costs as much as an audit, so a document gets it once.
  const source = (await page.evaluate(() => 'axe' in window)) ? { axeSource: ';' } : {};
  // The pages have no frames, so axe needs no second page to merge their results.
  const builder = new AxeBuilder({ page, ...source }).setLegacyMode();
  const { violations } = await builder.options({ resultTypes: ['violations'] }).withTags(['wcag2a', 'wcag2aa']).analyze();
  return violations
    .filter((violation) => violation.impact === 'serious' || violation.impact === 'critical')
    .map((violation) => `${violation.id}: ${violation.nodes.map((node) => node.html).join(' | ')}`);
}

export async function expectGoodLooks(page: Page, name: string): Promise<void> {
  const before = page.viewportSize()!;
  for (const { colorScheme, size, isAudited } of LOOKS) {
    if (!isAudited && !env.screenshots) continue;
    const look = `${name}-${colorScheme}-${size.width}`;
    await page.emulateMedia({ colorScheme, reducedMotion: 'reduce' }); // colours change at once
    await page.setViewportSize(size);
    // A chart follows its box one frame later.
    await expect.poll(() => page.evaluate(() => document.documentElement.scrollWidth - innerWidth), look).toBeLessThanOrEqual(0);
    const [red] = (await page.evaluate(() => getComputedStyle(document.body).backgroundColor)).match(/\d+/g)!;
    expect(Number(red) < 128 ? 'dark' : 'light', look).toBe(colorScheme);
    if (env.screenshots) await page.screenshot({ path: path.join(env.screenshots, `${look}.png`), fullPage: name !== 'dialog' });
    if (isAudited) expect(await findings(page), look).toEqual([]);
  }
  await page.emulateMedia({ colorScheme: 'light' });
  await page.setViewportSize(before);
}

// Takes the picture of the README and the manual. Run scripts/demo --chat --dashboard, and when its session has ended:
//
//     node test/browser/screenshot.ts LINK
import { writeFile } from 'node:fs/promises';
import { chromium, expect } from '@playwright/test';

const WIDTH = 1100; // a rendered README is a little narrower
const MAX_BYTES = 150_000;
const TIMEOUT = 120_000;

const link = process.argv[2];
if (!link) throw new Error('usage: screenshot.ts LINK, with the link that scripts/demo --chat --dashboard has printed');

const browser = await chromium.launch({ executablePath: process.env.FED_CHROMIUM ?? '/usr/bin/chromium-headless-shell' });
try {
  const page = await browser.newPage({ viewport: { width: WIDTH, height: 800 }, locale: 'en-GB' });
  page.setDefaultTimeout(TIMEOUT);
  await page.goto(link);
  await page.locator('a[href^="/training/sessions/"]', { hasText: 'Customer support' }).first().click();
  await page.getByRole('link', { name: 'Use this model' }).waitFor();
  await page.getByLabel('Show a curve for each Island').check();
  await expect(page.getByRole('img', { name: /^Chart of/ })).toHaveAccessibleName(/west/, { timeout: TIMEOUT });

  const metrics = (await page.getByRole('region', { name: 'Metrics' }).boundingBox())!;
  const bottom = metrics.y + metrics.height + (await page.evaluate(() => scrollY));
  const picture = await page.screenshot({ fullPage: true, clip: { x: 0, y: 0, width: WIDTH, height: bottom + 16 } });
  expect(picture.length).toBeLessThan(MAX_BYTES);
  await writeFile(new URL('../../docs/images/dashboard.png', import.meta.url), picture);
} finally {
  await browser.close();
}

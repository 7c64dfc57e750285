// The first screen of a completed session, which is also the manual's screenshot. That is written only on request: see test/README.md.
import { writeFile } from 'node:fs/promises';
import { runSession } from '../support/api';
import { env } from '../support/env';
import { expect, openAs, test } from '../support/fixtures';
import { cards, charts, result, sessionPath } from '../support/page';

const WIDTH = 1100; // a rendered README is a little narrower
const MAX_BYTES = 150_000;
const CONFIG = { base_version: '1', min_participants: 3, local_epochs: 2, learning_rate: 0.1, seed: 1, make_current: 'always' };

test.use({ viewport: { width: WIDTH, height: 800 } });

test('the first screen of a session has its result, its curve, its Islands and the way to its model', async ({ page, request, finished }) => {
  const { id } = env.readmePicture ? await runSession(request, 'Digits at three sites', 15, CONFIG) : finished;
  await openAs(page, 'creator', sessionPath(id));
  await expect(result(page)).toContainText(/Version \d+ is better than version 1Accuracy rose from 0\.\d{3} to 0\.\d{3} on 144 held-out rows/);
  for (const part of [result(page).getByRole('link', { name: 'Use this model' }), cards(page).last(), charts(page).locator('canvas')]) await expect(part).toBeInViewport({ ratio: 1 });
  if (!env.readmePicture) return;

  await page.getByLabel('Show a curve for each Island').check();
  await expect(charts(page)).toHaveAccessibleName(/island-c/);
  const metrics = (await page.getByRole('region', { name: 'Metrics' }).boundingBox())!;
  const picture = await page.screenshot({ fullPage: true, clip: { x: 0, y: 0, width: WIDTH, height: metrics.y + metrics.height + 16 } });
  expect(picture.length).toBeLessThan(MAX_BYTES);
  await writeFile(new URL('../../../docs/images/dashboard.png', import.meta.url), picture);
});

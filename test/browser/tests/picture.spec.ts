// The README's screenshot. It is written only on request: see test/README.md.
import { writeFile } from 'node:fs/promises';
import { startSession, waitForStatus } from '../support/api';
import { env } from '../support/env';
import { expect, openAs, test } from '../support/fixtures';
import { cards, charts, sessionPath } from '../support/page';

const WIDTH = 960; // about that of a rendered README
const MAX_BYTES = 150_000;

test.use({ viewport: { width: WIDTH, height: 1100 } });

test('the top of a session’s page shows its Islands and curves', async ({ page, request }) => {
  const config = { base_version: '1', min_participants: 3, local_epochs: 2, learning_rate: 0.1, seed: 1 };
  const { id } = await startSession(request, 'Digits at three sites', env.readmePicture ? 15 : 1, config);
  await waitForStatus(request, id, 'completed');
  await openAs(page, 'creator', sessionPath(id));
  for (const part of [cards(page).last(), charts(page).last().locator('canvas')]) await expect(part).toBeInViewport();

  const metrics = (await page.getByRole('region', { name: 'Metrics' }).boundingBox())!;
  const picture = await page.screenshot({ fullPage: true, clip: { x: 0, y: 0, width: WIDTH, height: metrics.y + metrics.height + 16 } });
  if (!env.readmePicture) return;
  expect(picture.length).toBeLessThan(MAX_BYTES);
  await writeFile(new URL('../../../docs/images/dashboard.png', import.meta.url), picture);
});

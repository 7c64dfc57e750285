// The first screen of a completed session. ../screenshot.ts takes the manual's picture of it, at the same width.
import { expect, openAs, test } from '../support/fixtures';
import { cards, charts, result, sessionPath } from '../support/page';

test.use({ viewport: { width: 1100, height: 800 } });

test('the first screen of a session has its result, its curve, its Islands and the way to its model', async ({ page, finished }) => {
  await openAs(page, 'creator', sessionPath(finished.id));
  await expect(result(page)).toContainText(/Version \d+ is better than version 1Accuracy rose from 0\.\d{3} to 0\.\d{3} on 144 held-out rows/);
  for (const part of [result(page).getByRole('link', { name: 'Use this model' }), cards(page).last(), charts(page).locator('canvas')]) await expect(part).toBeInViewport({ ratio: 1 });
});

import { defineConfig, devices } from '@playwright/test';

export default defineConfig({
  workers: 1,
  timeout: 300_000,
  expect: { timeout: 120_000 },
  reporter: 'list',
  forbidOnly: true,
  use: {
    ...devices['Pixel 7'],
    baseURL: process.env.FED_APP_URL,
    ignoreHTTPSErrors: true,
    launchOptions: { executablePath: process.env.FED_CHROMIUM ?? '/usr/bin/chromium-headless-shell' },
  },
});

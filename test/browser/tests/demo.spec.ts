// Runs scripts/demo --dashboard without a network. The demo has a federation of its own.
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, readdirSync } from 'node:fs';
import { expect, test } from '@playwright/test';

test.use({ ignoreHTTPSErrors: false });

test('the demo’s link signs in, its commands work as printed, and Ctrl-C leaves nothing', async ({ page }, info) => {
  const cwd = info.outputPath('home');
  mkdirSync(cwd, { recursive: true });
  const offline = { POSTGREST: '', FEDERATED_POSTGREST_MIRROR: 'http://127.0.0.1:1', no_proxy: '*' };
  const env = { ...process.env, ...offline, XDG_CACHE_HOME: cwd, XDG_CONFIG_HOME: cwd };
  const shell = (command: string) => execFileSync('sh', ['-ec', command], { cwd, env, encoding: 'utf8' });
  // The demo leads a process group, as on a terminal. setpriv ends it if this process is killed.
  const command = ['../../scripts/demo', '--dashboard', '--rounds', '1', '--islands', '2'];
  const demo = spawn('setpriv', ['--pdeathsig', 'TERM', ...command], { env, detached: true });
  const exited = once(demo, 'exit');
  let output = '';
  for (const stream of [demo.stdout, demo.stderr]) stream.on('data', (chunk: Buffer) => (output += chunk.toString()));
  const printed = (pattern: RegExp): string => {
    expect(output).toMatch(pattern);
    return pattern.exec(output)![0];
  };
  try {
    await expect.poll(() => output.includes('completed') || demo.exitCode !== null, { timeout: 0 }).toBe(true);
    if (!shell('command -v postgrest || true')) printed(/stand-in for it is used instead, on loopback only/);
    await page.goto(printed(/http:\/\/127\.0\.0\.1:\d+\/training\/#token=\S+/));
    await expect(page.getByRole('button', { name: 'Sign out' })).toBeVisible();

    shell(`${printed(/curl --noproxy .*/)} --silent --fail-with-body`);
    await page.reload();
    await expect(page.getByRole('link', { name: 'Second try' })).toBeVisible();

    await page.goto(new URL('/training/workloads/1/versions/1', page.url()).href);
    const shown = page.getByRole('region', { name: 'Export the weights' });
    await expect(shown).toContainText('--url https://');
    shell(`${printed(/export PATH=.*/)}\n${await shown.innerText()}`);
  } finally {
    if (demo.exitCode === null) process.kill(-demo.pid!, 'SIGINT');
    await exited;
  }
  expect(demo.exitCode, output).toBe(130);
  expect(readdirSync(cwd)).toEqual(['digits-1.safetensors']);
  const folder = printed(/\/\S*federated-demo-\w+/);
  await expect.poll(() => spawnSync('pgrep', ['-af', folder], { encoding: 'utf8' }).stdout).toBe('');
  expect(existsSync(folder)).toBe(false);
});

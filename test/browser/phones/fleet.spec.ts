// Browsers and two fed Islands share the digits. The part slow-phones has twenty browsers.
import { expect, type Page } from '@playwright/test';
import { acceptedUpdates, completed, folder, newPhone, openTab, read, run, sql, startFed, startSession, status, test } from './support';

const parts = read('data/list').split('\n').map((line) => line.split('\t')[0]!);
const rounds = Number(process.env.FED_ROUNDS);

test(`${parts.length - 2} browsers and two fed Islands finish while pages reload and go offline`, async ({ browser }) => {
  test.setTimeout(3_600_000);
  const partOf: Record<string, string> = {};
  const pages: Page[] = [];
  for (const part of parts.slice(0, 2)) {
    startFed(part, 'digits', `/usr/bin/python3 -B ${folder}/examples/digits/train.py --data ${folder}/data/${part}.npz`);
    partOf[part] = part;
  }
  for (const part of parts.slice(2)) {
    const { context, host } = await newPhone(browser, part);
    partOf[host] = part;
    pages.push(await openTab(context));
  }
  // A page that goes offline before it has its token would report that instead.
  const consents = `SELECT count(*) FROM federated.consents c JOIN federated.islands i ON i.id = c.island_id
    WHERE i.host_id = ANY ('{${Object.keys(partOf).join(',')}}')`;
  await expect.poll(() => Number(sql(consents))).toBe(parts.length);
  const config = { local_epochs: 5, learning_rate: 0.2, batch_size: 16, seed: 1 };
  const session = startSession('digits', Object.keys(partOf), { ...config, intermittent: true, min_updates: parts.length - 1, grace: 0 }, rounds);
  const closedRounds = () => Number(sql(`SELECT count(*) FROM federated.rounds WHERE session_id = '${session}' AND state = 'closed'`));
  await expect.poll(() => status(session)).not.toBe('recruiting');

  // In each round one page is offline until the round has closed, and another one reloads.
  for (let round = 1; round <= rounds; round++) {
    const offline = pages[round % pages.length]!, reloaded = pages[(round + 1) % pages.length]!;
    await offline.context().setOffline(true);
    await expect(offline.getByRole('status')).toContainText('unreachable');
    await reloaded.reload();
    await expect.poll(closedRounds, { timeout: 600_000 }).toBeGreaterThanOrEqual(round);
    await offline.context().setOffline(false);
  }
  await completed(session);

  const updates = acceptedUpdates(session);
  expect(updates.length).toBeGreaterThanOrEqual(rounds * (parts.length - 1));
  const version = sql(`SELECT federated_session('${session}') ->> 'result_version'`);
  run('fed', 'model', 'export', 'digits', `${folder}/result.safetensors`, '--version', version);
  const cohorts = Array.from({ length: rounds }, (_, n) => updates.filter(({ round }) => round === n + 1).map(({ host_id }) => partOf[host_id]));
  const result = JSON.parse(run('/usr/bin/python3', '-B', 'phones/plain_loop.py', folder, JSON.stringify({ config, cohorts, parts })));
  console.log(`${updates.length} updates in ${rounds} rounds:`, result);
  expect(Math.abs(result.federated - result.same_cohorts)).toBeLessThanOrEqual(0.02);
  expect(result.relative_distance).toBeLessThan(0.02);
  // In a small fleet, one missing device takes whole digits with it.
  if (pages.length >= 20) expect(Math.abs(result.federated - result.all_online)).toBeLessThanOrEqual(0.02);
});

// Runs scripts/demo --dashboard without a network, and checks each promise of the service with the commands that it
// prints. The demo has a federation of its own.
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { expect, test } from '@playwright/test';
import { card, cards, roundsBar, sessionPath, statusIn } from '../support/page';

test.use({ ignoreHTTPSErrors: false });

interface Session {
  id: string;
  name: string;
  status: string;
  config: Record<string, unknown>;
  participants: { host_id: string; status: string; rounds_completed: number; total_samples: number }[];
  current_round: number;
  finished_at: string | null;
  result_version: number;
  privacy: { lineage_epsilon: number };
  outcome: { became_current: boolean; before: number; after: number; judgement: { code: string } };
}
interface Contribution {
  host_id: string;
  weight: number;
  norm: number | null;
}

const SAMPLES = { 'island-a': 392, 'island-b': 457, 'island-c': 444 };
const ISLANDS = Object.keys(SAMPLES);
const ALL_SAMPLES = 1293;

test('the demo keeps the promises of the service, and Ctrl-C leaves nothing', async ({ page }, info) => {
  test.setTimeout(1_800_000);
  const cwd = info.outputPath('home');
  mkdirSync(cwd, { recursive: true });
  const offline = { POSTGREST: '', FEDERATED_POSTGREST_MIRROR: 'http://127.0.0.1:1', no_proxy: '*' };
  // PGHOST and the like name the other tests' server, which fed would prefer to the demo's login.
  const inherited = Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^PG[A-Z]/.test(name)));
  const env = { ...inherited, ...offline, XDG_CACHE_HOME: cwd, XDG_CONFIG_HOME: cwd };
  const shell = (command: string) => execFileSync('sh', ['-ec', command], { cwd, env, encoding: 'utf8' });
  // The demo leads a process group, as on a terminal. setpriv ends it if this process is killed.
  const command = ['../../scripts/demo', '--dashboard'];
  const demo = spawn('setpriv', ['--pdeathsig', 'TERM', ...command], { env, detached: true });
  const exited = once(demo, 'exit');
  let output = '';
  for (const stream of [demo.stdout, demo.stderr]) stream.on('data', (chunk: Buffer) => (output += chunk.toString()));
  const printed = (pattern: RegExp): string => {
    expect(output).toMatch(pattern);
    return pattern.exec(output)![0];
  };
  const curl = (word: string) => printed(new RegExp(`curl --noproxy .*${word}.*`));
  const post = (line: string) => JSON.parse(shell(`${line} --silent --fail-with-body`)) as Session;
  const folder = () => printed(/\/\S*federated-demo-\w+/);
  const origin = () => printed(/http:\/\/127\.0\.0\.1:\d+(?=\/training)/);
  const get = async <T>(path: string): Promise<T> => {
    const headers = { Authorization: `Bearer ${printed(/(?<=#token=)\S+/)}` };
    const response = await page.request.get(`${origin()}/api/v1/federated/${path}`, { headers });
    await expect(response).toBeOK();
    return (await response.json()) as T;
  };
  const finished = async ({ id }: { id: string }): Promise<Session> => {
    const status = async () => (await get<Session[]>(`sessions?id=eq.${id}&select=finished_at`))[0]!.finished_at;
    await expect.poll(status, { timeout: 0, intervals: [2000] }).not.toBeNull();
    return get<Session>(`sessions/${id}`);
  };
  const firstRound = ({ id }: Session) => get<Contribution[]>(`sessions/${id}/contributions?round=eq.1&order=host_id`);
  const current = async () => (await get<{ version: number }[]>('workloads/1/versions?current=is.true'))[0]!.version;
  const balance = async () => (await get<{ credits: number }[]>('balances?holder=eq.demo_creator'))[0]!.credits;
  const expectGain = ({ status, outcome }: Session) => {
    expect([status, outcome.became_current, outcome.judgement.code]).toEqual(['completed', true, 'better']);
    expect(outcome.after).toBeGreaterThan(Math.max(0.8, outcome.before + 0.2));
  };

  try {
    await expect.poll(() => output.includes('Ctrl-C ends') || demo.exitCode !== null, { timeout: 0 }).toBe(true);
    if (!shell('command -v postgrest || true')) printed(/stand-in for it is used instead, on loopback only/);
    const [base, before] = [await current(), await balance()];

    const requests = [...output.matchAll(/curl --noproxy .*?(Fine-tune|rollback|fed_prox|secure_aggregation)/g)];
    const order = ['Fine-tune', 'rollback', 'fed_prox', 'rollback', 'secure_aggregation'];
    expect(requests.map(([, word]) => word)).toEqual(order);

    const plain = await test.step('the README’s POST finds the Islands and improves the model', async () => {
      const body = (text: string): unknown => JSON.parse(/'(\{\s*"name": "Fine-tune"[^']*)'/.exec(text)![1]!);
      expect(body(curl('Fine-tune'))).toEqual(body(readFileSync('../../README.md', 'utf8')));
      const session = await finished(post(curl('Fine-tune')));
      expectGain(session);
      return session;
    });

    await test.step('GET shows the session and each participant', () => {
      const participants = Object.entries(SAMPLES).map(([host_id, samples]) => ({
        host_id,
        status: 'completed',
        rounds_completed: 10,
        total_samples: samples,
      }));
      expect(plain).toMatchObject({ name: 'Fine-tune', current_round: 10, total_rounds: 10, participants });
    });

    await test.step('FedAvg weights each Island by its data size', async () => {
      const weights = (await firstRound(plain)).map(({ weight }) => weight);
      expect(weights).toEqual(Object.values(SAMPLES).map((samples) => expect.closeTo(samples / ALL_SAMPLES, 6)));
    });

    await test.step('Islands earn credits for rounds and samples, and the creator pays', async () => {
      const earnings = await get<{ credits: number }[]>(`earnings?session_id=eq.${plain.id}&order=host_id`);
      const expected = Object.values(SAMPLES).map((samples) => expect.closeTo(10 * (1 + (2 * samples) / 1000), 6));
      expect(earnings.map(({ credits }) => credits)).toEqual(expected);
      expect(before - (await balance())).toBeCloseTo(10 * (3 + (2 * ALL_SAMPLES) / 1000), 6);
    });

    await test.step('the link signs in, and the dashboard has a card per participant', async () => {
      await page.goto(printed(/http:\/\/127\.0\.0\.1:\d+\/training\/#token=\S+/));
      await expect(page.getByRole('button', { name: 'Sign out' })).toBeVisible();
      await page.goto(origin() + sessionPath(plain.id));
      await expect(cards(page)).toHaveCount(3);
      for (const host of ISLANDS) await expect(card(page, host)).toContainText('10 rounds');

      await page.goto(`${origin()}/training/workloads/1/versions/1`);
      const shown = page.getByRole('region', { name: 'Export the weights' });
      await expect(shown).toContainText('--url https://');
      shell(`${printed(/export PATH=.*/)}\n${await shown.innerText()}`);
      await page.goto('about:blank');
    });

    await test.step('the result is a Cargo with its lineage, and can be rolled back', async () => {
      const cargo = { version: plain.result_version, current: true, base_version: base, rounds: 10 };
      expect(await get(`cargos?session_id=eq.${plain.id}`)).toMatchObject([{ ...cargo, participants: 3 }]);
      post(curl('rollback'));
      expect(await current()).toBe(base);
    });

    await test.step('FedProx keeps each Island closer to the same base', async () => {
      const proximal = await finished(post(curl('fed_prox')));
      expectGain(proximal);
      const [near, far] = [await firstRound(proximal), await firstRound(plain)];
      for (const index of ISLANDS.keys()) expect(near[index]!.norm).toBeLessThan(far[index]!.norm!);
    });

    const noisy = post(curl('dp_sigma'));

    await test.step('secure aggregation learns as much, and hides each update', async () => {
      post(curl('rollback'));
      const secure = await finished(post(curl('secure_aggregation')));
      expectGain(secure);
      expect(secure.config).toMatchObject({ secagg_mode: 'active', update_encoding: 'uint32' });
      expect((await firstRound(secure)).filter(({ norm }) => norm !== null)).toEqual([]);
    });

    await test.step('dp_sigma protects each row of an untrained model, which still learns', async () => {
      const { status, outcome, privacy } = await finished(noisy);
      expect([status, outcome.became_current]).toEqual(['completed', true]);
      expect(privacy).toMatchObject({ mode: 'record', unit: 'row', noise_multiplier: 2, rounds: 10 });
      expect(privacy.lineage_epsilon).toBeGreaterThan(0);
      expect(privacy.lineage_epsilon).toBeLessThan(8);
      // The session's own accuracy has noise, so the model is measured on the test images.
      const images = `--net mlp --test ${folder()}/data/test.npz private.safetensors`;
      const score = shell(`${printed(/export PATH=.*/)}
        fed model export digits-private private.safetensors >&2
        /usr/bin/python3 -B ${folder()}/examples/lib/evaluate.py ${images} | cut -f 3`);
      expect(Number(score)).toBeGreaterThan(0.75);
    });

    // This session outlasts the test, so the Islands are lost in the middle of it.
    const endless = '"total_rounds": 500, "config": {"heartbeat_timeout": 15, ';
    const { id } = post(curl('Fine-tune').replace('"total_rounds": 10, "config": {', endless));
    const running = () => get<Session>(`sessions/${id}`);
    const kill = (host: string) => shell(`kill -9 $(cat ${folder()}/islands/${host}.pid)`);
    await expect.poll(async () => (await running()).status).toBe('training');
    kill('island-c');

    await test.step('the coordinator accepts only weight deltas', async () => {
      const token = { Authorization: `Bearer ${readFileSync(`${folder()}/islands/island-c/token`, 'utf8').trim()}` };
      const rpc = `${origin()}/api/v1/federated/rpc`;
      await expect(async () => {
        const task = await page.request.post(`${rpc}/next_task`, { headers: token, data: {} });
        const { round_id } = (await task.json()) as { round_id: number };
        const headers = {
          ...token,
          'Content-Type': 'application/octet-stream',
          'X-Federated-Round': String(round_id),
          'X-Federated-Samples': '1',
          'X-Federated-Metrics': '{}',
        };
        const response = await page.request.post(`${rpc}/submit_update`, { headers, data: 'age,died\n71,yes\n' });
        expect(await response.json()).toMatchObject({ status: 'rejected', reason: 'wrong_length' });
      }).toPass({ timeout: 120_000 });
    });

    await test.step('a session survives the loss of one Island of three', async () => {
      await expect.poll(async () => (await running()).participants[2]!.status).toBe('dropped');
      const round = (await running()).current_round;
      await expect.poll(async () => (await running()).current_round).toBeGreaterThan(round + 1);
    });

    await test.step('the dashboard shows the progress and the loss', async () => {
      await page.goto(origin() + sessionPath(id));
      await expect(roundsBar(page)).toHaveAttribute('max', '500');
      await expect(statusIn(card(page, 'island-c'))).toHaveText('Dropped out');
      await page.goto('about:blank');
    });

    await test.step('it fails when more than half have dropped out', async () => {
      kill('island-b');
      expect(await finished({ id })).toMatchObject({ status: 'failed', reason_details: [{ code: 'dropped_out' }] });
    });

    await test.step('the ending’s command names the address of the demo’s login', async () => {
      await page.goto(origin() + sessionPath(id));
      const command = await page.getByRole('region', { name: 'To see which Islands can train' }).innerText();
      expect(shell(`${printed(/export PATH=.*/)}\n${command}`)).toContain('island-a');
      await page.goto('about:blank');
    });
  } finally {
    if (demo.exitCode === null) process.kill(-demo.pid!, 'SIGINT');
    await exited;
  }
  expect(demo.exitCode, output).toBe(130);
  expect(readdirSync(cwd)).toEqual(['digits-1.safetensors', 'private.safetensors']);
  await expect.poll(() => spawnSync('pgrep', ['-af', folder()], { encoding: 'utf8' }).stdout).toBe('');
  expect(existsSync(folder())).toBe(false);
});

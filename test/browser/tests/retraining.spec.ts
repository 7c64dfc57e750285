// Plays docs/sessions.md and its sequel with pg_cron and real sites. The runner has applied the guide's settings.
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { env, sql } from '../support/env';
import { expect, openAs, test } from '../support/fixtures';
import { expectGoodLooks } from '../support/looks';
import { Machine } from '../support/machine';

const PAGES = ['sessions.md', 'examples/retraining.md'];
const GUIDE = PAGES.map((page) => readFileSync(`../../docs/${page}`, 'utf8')).join('');
const unplayed = new Set([...GUIDE.matchAll(/^```(?:sh|sql)\n(.*?)^```/gms)].map((match) => match[1]!));
const machines = new Map<string, Machine>();

// Returns the guide's block with these words. One round stands for its ten, so its version 11 is version 2.
function block(words: string): string {
  const found = [...unplayed].find((text) => text.includes(words))!;
  expect(unplayed.delete(found), words).toBe(true);
  const shortened = found.replace('alice', 'demo_creator').replace(/ 10\b/, ' 1').replace(/ 11\b/, ' 2');
  // Without a terminal, a start does not wait for the session's end by itself.
  return shortened.replace('fed session start', '$& --rounds 1 --watch');
}

function machine(name: string): Machine {
  if (!machines.has(name)) machines.set(name, new Machine(test.info().outputPath(name)));
  return machines.get(name)!;
}

const ownerSql = (statements: string): string => sql(`SET SESSION AUTHORIZATION demo_creator; ${statements}`);

// Returns the commands' output. Invitations are saved to files, and nobody is there to confirm a draft.
async function ownerShell(commands: string): Promise<string> {
  const owner = machine('owner');
  const before = owner.output.length;
  await owner.run(`export PGHOST=${env.folder}/server/socket PGPASSFILE=${env.folder}/creator/pgpass
    export PGUSER=demo_creator PGDATABASE=federated
    ${commands.replace(/workload create .*/, '$& --yes').replace(/workload invite \S+ (\S+)/g, '$& >$1.code')}`);
  return owner.output.slice(before);
}

function patients(labels: string[]): string {
  const row = (n: number) => `${30 + (n % 60)},${60 + ((n * 13) % 41)},${labels[Math.floor((n % 60) / 20)]}\n`;
  return `age,pulse,died\n${Array.from({ length: 240 }, (_, n) => row(n)).join('')}`;
}
const TWO_LABELS = patients(['no', 'no', 'yes']);
const THREE_LABELS = patients(['no', 'transferred', 'yes']);

async function join(workload: string, name: string, rows: string): Promise<void> {
  const site = machine(name.replace('-2', ''));
  const code = path.join(machine('owner').home, `${name}.code`);
  site.write(`${workload}.csv`, rows);
  site.start(`exec fed join ${env.baseUrl} ${workload}.csv --code-file ${code} --yes --compare no`);
  const query = `SELECT eligible FROM federated_eligible_islands('${workload}') WHERE host_id = '${name}'`;
  await expect.poll(() => sql(query)).toBe('t');
}

test.afterEach(async () => {
  for (const one of machines.values()) await one.stop();
  if (test.info().status !== 'passed') for (const [name, { output }] of machines) console.log(`${name}:\n${output}`);
  sql('ALTER SYSTEM RESET federated.owner_invites');
  sql(`SELECT pg_reload_conf(); DROP EXTENSION IF EXISTS pg_cron;
    SELECT federated_cancel_session(id)
    FROM (SELECT id FROM federated.sessions WHERE finished_at IS NULL FOR NO KEY UPDATE) s;
    SELECT federated_delete_session(id) FROM federated.sessions;
    SELECT federated_delete_workload(id, true) FROM federated.workloads;
    SELECT federated_remove_island(host_id) FROM federated.islands`);
});

test('a model is kept up to date as the guide says', async ({ page }) => {
  test.skip(!sql('SHOW shared_preload_libraries').includes('pg_cron'), 'this PostgreSQL has no pg_cron');
  test.slow();
  sql('ALTER SYSTEM SET federated.owner_invites = on'); // as federated-setup does
  sql('SELECT pg_reload_conf()');
  const train = 'fed session start --workload mortality --rounds 1 --watch --config make_current=always';
  const panel = page.getByRole('region', { name: 'Departed sites' });

  await test.step('two sites train version 2, and a new site joins them for version 3', async () => {
    machine('owner').write('sample.csv', TWO_LABELS);
    await ownerShell(`fed workload create mortality --recipe table --like sample.csv --target died
      fed workload invite mortality north
      fed workload invite mortality south`);
    await Promise.all(['north', 'south'].map((name) => join('mortality', name, TWO_LABELS)));
    await ownerShell(block('start "First week"').replace('--watch', '$& --config make_current=always'));
    expect(await ownerShell(block('fed session show'))).toContain('published: version 2');
    expect(ownerSql(block('federated.round_metrics'))).toMatch(/First week.*completed/);
    await ownerShell(block('invite mortality lakeside'));
    await join('mortality', 'lakeside', TWO_LABELS);
    const agree = block('fed partners');
    for (const name of ['north', 'south']) await machine(name).run(agree.replace('north', name));
    expect(await ownerShell(train)).not.toContain('absent');
  });

  await test.step('pg_cron trains version 4 while that site is offline', async () => {
    await machine('lakeside').stop();
    sql(block('CREATE EXTENSION'));
    const job = ownerSql(block('cron.schedule'));
    // The job becomes due every minute, but starts only one session, however long this test takes.
    sql(`SELECT cron.alter_job(jobid, '* * * * *', command || 'AND (SELECT count(*) FROM federated.sessions) = 2')
      FROM cron.job WHERE jobid = ${job}`);
    const check = block("'notices'");
    await expect.poll(() => ownerSql(check), { timeout: 300_000, intervals: [3000] }).toMatch(/^weekly .*\|completed/);
    expect(ownerSql(check)).toContain('lakeside trained version 3, but did not train in this session');
    expect(ownerSql(check)).toMatch(/\|[34]\|fed ask mortality --file test.csv .*--compare 3 --record\|/);
    await machine('north').run(block('fed status --check'));
  });

  await test.step('the site withdraws', async () => {
    await machine('lakeside').run(block('fed leave'));
    expect(ownerSql(block('AND departed'))).toBe('3|lakeside|left\n4|lakeside|left');
    await openAs(page, 'creator', `/training/workloads/${sql("SELECT federated_find_workload('mortality')")}`);
    await expect(panel).toContainText(/The current version, [34], contains updates from lakeside\./);
    await expect(panel.getByRole('row', { name: 'lakeside' }).getByRole('cell')).toHaveText(['left', '4 and 3']);
    await expect(panel).toContainText('without their updates is version 2.');
    await expect(panel).toContainText('Copies at sites and exported files are not recalled.');
    await expectGoodLooks(page, 'departed-sites');
    expect(await ownerShell('fed model rollback mortality 2; fed model rollback mortality 3')).toContain(
      'version 3 contains updates from lakeside, which no longer takes part',
    );

    expect(await ownerShell(block('fed model rollback'))).not.toMatch(/lakeside trained|updates from/);
    ownerSql(block('federated_delete_version'));
    expect(sql("SELECT version FROM federated.versions WHERE status = 'ready' ORDER BY 1")).toBe('1\n2\n5');
    await page.reload();
    await expect(panel).toContainText('without their updates is version 5.');
    await expect(panel).not.toContainText('The current version');
  });

  await test.step('a new label is refused, and a second workload learns it', async () => {
    const labels = "'{options,columns,2,values}'";
    const change = `SELECT federated_set_training(id, jsonb_set(training, ${labels}, jsonb_build_array(1, 2, 3)))
      FROM federated.workloads`;
    expect(await ownerShell(`! psql -X -c "${change}"`)).toMatch(/does not fit the tensors.*fed workload create/s);
    machine('owner').write('sample.csv', THREE_LABELS);
    await ownerShell(block('fed workload create outcome'));
    await Promise.all(['north-2', 'south-2'].map((name) => join('outcome', name, THREE_LABELS)));
    expect(await ownerShell(block('--workload outcome'))).toContain('published: version 2');
    expect(sql(`SELECT training #> ${labels} FROM federated.workloads WHERE name = 'outcome'`)).toMatch(/transferred/);
    expect(ownerSql(block('cron.unschedule'))).toBe('t');
    expect(machine('north').output).not.toContain('needs new consent');
  });
  expect([...unplayed]).toEqual([]);
});

// From an empty coordinator to a downloaded model, doing only what the pages say. Every command is run as it is copied.
import { readFileSync } from 'node:fs';
import path from 'node:path';
import type { Locator, Page } from '@playwright/test';
import { env, sql } from '../support/env';
import { expect, openAs, test as base } from '../support/fixtures';
import { expectGoodLooks, PHONE } from '../support/looks';
import { Machine } from '../support/machine';
import { cards, charts, downloaded, result, sessionPath } from '../support/page';

const SITES = ['north', 'south'];

const test = base.extend<{ machine: (name: string) => Machine }>({
  machine: async ({ context }, use, info) => {
    await context.grantPermissions(['clipboard-read', 'clipboard-write']);
    const machines: Machine[] = [];
    await use((name) => machines[machines.push(new Machine(info.outputPath(name))) - 1]!);
    for (const machine of machines) await machine.stop();
    if (info.status !== 'passed') for (const { home, output } of machines) console.log(`${home}:\n${output}`);
    // The next test finds the coordinator empty again. The lock skips a session that the worker is just ending.
    sql(`SELECT federated_cancel_session(id) FROM (SELECT id FROM federated.sessions WHERE finished_at IS NULL FOR NO KEY UPDATE) s;
      SELECT federated_delete_session(id) FROM federated.sessions;
      SELECT federated_delete_workload(id, true) FROM federated.workloads;
      SELECT federated_remove_island(host_id) FROM federated.islands`);
  },
});

const step = (page: Page): Locator => page.locator('[aria-current="step"]');

async function copy(page: Page, name: string): Promise<string> {
  const button = page.getByRole('button', { name: new RegExp(`^Cop(y|ied) ?: ${name}$|^${name}$`) });
  const pressed = await button.elementHandle();
  await button.click();
  await expect.poll(() => pressed!.innerText()).toMatch(/^Copied/);
  return page.evaluate(() => navigator.clipboard.readText());
}

async function createWorkload(page: Page, lead: Machine): Promise<void> {
  await page.getByText('Set up fed on your machine first').click();
  await lead.run(await copy(page, 'Set up fed'), await copy(page, 'Copy my token'));
  await lead.run(await copy(page, 'Create a workload'));
  await expect(step(page)).toContainText('Invite sites');
}

// Returns the whole message, the commands of its steps, and the code.
async function invite(page: Page, site: string): Promise<{ message: string; commands: string[]; code: string }> {
  await page.getByLabel('Island name').fill(site);
  await page.getByRole('button', { name: 'Create an invitation' }).click();
  const message = await copy(page, `Invitation for ${site}`);
  const blocks = message.split('\n\n').flatMap((part) => /\n(.*)/s.exec(part)?.[1] ?? []);
  const code = /When fed asks.*\n(.*)/.exec(message)![1]!;
  // The machines of these tests already have fed.
  return { message, code, commands: blocks.filter((block) => block !== code && !block.includes('pip install')) };
}

async function train(page: Page, baseline: string, learningRate = ''): Promise<void> {
  await expect(step(page)).toContainText('Start a session');
  await expect(page.getByText('2 of 2 Islands ready')).toBeVisible();
  await step(page).getByRole('button').click();
  await expect(page.getByText('2 Islands can take part now: north and south.')).toBeVisible();
  await expect(page.getByLabel('Rounds', { exact: true })).toHaveAttribute('placeholder', '10');
  await page.getByLabel('Rounds', { exact: true }).fill('2');
  await page.getByLabel('Learning rate', { exact: true }).fill(learningRate);
  await page.getByRole('button', { name: 'Start the session' }).click();
  await expect(result(page)).toContainText(`Version 3 is better than ${baseline}`);
}

async function download(page: Page, workload: string): Promise<void> {
  await page.getByRole('link', { name: 'Use this model' }).click();
  const file = await downloaded(page, page.getByRole('button', { name: /^Download/ }));
  expect(file.name).toBe(`${workload}-3.safetensors`);
  expect(Object.keys(JSON.parse(file.bytes.subarray(8, 8 + Number(file.bytes.readBigUInt64LE(0))).toString()) as object).length).toBeGreaterThan(1);
}

// Starts on the page of version 3.
async function validate(page: Page): Promise<void> {
  await page.getByRole('button', { name: 'Validate' }).click();
  await page.getByRole('combobox', { name: 'Folds' }).selectOption('2');
  await expect(page.getByRole('dialog')).toContainText('This needs 2 sessions and no credits.');
  await expectGoodLooks(page, 'validate');
  await page.getByRole('button', { name: 'Start the validation' }).click();
  const row = page.getByRole('row', { name: /2-fold cross-validation of version 3/ });
  await expect(row).toContainText(/Completed.*2 of 2 parts/);
  const quoted = page.getByTestId('figure');
  await expect(quoted).toContainText(/^AUC is .* on 400 rows in 2-fold cross-validation/);
  const estimate = await quoted.innerText();
  const brief = `Better than a constantAUC ${/[\d.]+/.exec(estimate)![0]}`;
  await expectGoodLooks(page, 'validated-version');

  await page.locator('.crumb').getByRole('link', { name: 'returns' }).click();
  await expect(page.locator('.lineage-row')).toHaveText([/^Version 3/, /^Version 1/]);
  await expect(quoted).toHaveText(estimate);
  await expectGoodLooks(page, 'validated-workload');
  await page.getByRole('navigation').getByRole('link', { name: 'Workloads' }).click();
  await expect(page.locator('.cell-metrics')).toHaveText([brief]);
  await page.getByRole('navigation').getByRole('link', { name: 'Sessions' }).click();
  await expect(page.locator('.sessions .cell-metrics')).toHaveText([brief, `${brief}Version 3 is in use`]);
  await expect(page.locator('.sessions').getByRole('rowheader')).toHaveText([/^2-fold/, /^returns/]);
  await expectGoodLooks(page, 'validated-sessions');
  await page.getByRole('link', { name: 'returns', exact: true }).click();
  await expect(quoted).toHaveText(estimate);
  await expect(result(page).getByText(/^Held-out rows of the training session/)).toBeHidden();
  await result(page).getByText('Details').click();
  await expect(result(page).getByText(/^Held-out rows of the training session/)).toBeVisible();
  await page.goBack();
  await row.getByText('2 of 2 parts').click();
  await row.getByRole('link', { name: /fold 1 of 2/ }).click();
  await expect(page.getByTestId('phase')).toHaveText('This is one part of the validation of version 3');
  await expect(page.getByRole('main')).not.toContainText(/Use this model|Start again|Make current/);
  await expectGoodLooks(page, 'fold');
}

// Shows each of the two sites twice, below the long result of a recipe.
async function expectFourCardsToFit(page: Page): Promise<void> {
  await page.route(/\/rpc\/session_overview/, async (route) => {
    const { session } = (await (await route.fetch()).json()) as { session: { participants: object[] } };
    const participants = ['cleveland', 'hungary', 'long-beach', 'switzerland'].map((host_id, n) => ({ ...session.participants[n % 2], host_id }));
    await route.fulfill({ json: { session: { ...session, participants } } });
  });
  await page.setViewportSize({ width: 1366, height: 768 });
  await page.reload();
  await expect(result(page)).toBeVisible();
  if (env.screenshots) await page.screenshot({ path: path.join(env.screenshots, 'four-cards.png') });
  await expect(cards(page).nth(3)).toBeInViewport({ ratio: 1 });
  await page.unrouteAll({ behavior: 'ignoreErrors' });
}

// Patients from `oldest` - 50 to `oldest`, of whom the older ones return.
const patients = (oldest: number): string =>
  ['age,pulse,returned', ...Array.from({ length: 200 }, (_, n) => oldest - ((n * 7) % 50)).map((age, n) => `${age},${60 + ((n * 13) % 40)},${age > 55 ? 'yes' : 'no'}`), ''].join('\n');

// The ending asks for a test first, and then offers the export.
async function followEnding(page: Page, lead: Machine): Promise<void> {
  await page.goto(sessionPath(sql("SELECT id FROM federated.sessions WHERE kind = 'training'")));
  lead.write('test.csv', patients(85));
  await lead.run(await copy(page, 'To test version 3 on a file with the expected answers'));
  await page.reload();
  await expect(page.getByTestId('creator-test')).toContainText("On the creator's test");
  await lead.run(await copy(page, 'To export version 3'));
}

test('on a desktop, a creator trains on the tables of two sites', async ({ page, machine }) => {
  sql('ALTER SYSTEM SET federated.owner_invites = on'); // as federated-setup does
  sql('SELECT pg_reload_conf()');
  try {
    const lead = machine('lead');
    lead.write('sample.csv', patients(80));
    await openAs(page, 'creator', '/training/');
    await expect(step(page)).toContainText('Create a workload');
    await page.getByLabel('Workload name').fill('returns');
    await page.getByLabel('Column to predict').fill('returned');
    await createWorkload(page, lead);
    expect(sql("SELECT training ->> 'recipe' FROM federated.workloads")).toBe('table');

    for (const [place, name] of SITES.entries()) {
      const { message, commands, code } = await invite(page, name);
      expect(message).toContain('with these columns: age, pulse, returned. The model predicts returned (no, yes).');
      await expect(page.getByRole('row', { name })).toContainText('Invited');
      const site = machine(name);
      site.write('data.csv', patients(80 - 10 * place));
      expect(commands).toHaveLength(1);
      site.start(`${commands[0]} --yes --compare no`, code); // without a terminal, these options answer its questions
    }
    await expect(page.getByRole('row', { name: 'north' })).toContainText(/Ready.*200 examples.*no 100.*yes 100/);
    await expect(page.getByRole('row', { name: 'south' })).toContainText(/Ready.*200 examples.*no 140.*yes 60/);
    await expectGoodLooks(page, 'checklist');

    await train(page, 'predicting the class frequencies');
    await expect(result(page)).toContainText(/ on \d+ held-out rows.*This session ran without differential privacy/);
    for (const part of [charts(page), cards(page).last()]) await expect(part).toBeInViewport({ ratio: 1 });
    await expect(charts(page)).toHaveAccessibleName(/^Chart of auc/);
    await expect(page.getByTestId('ending')).toContainText('fed ask returns --file test.csv --record');
    await expectGoodLooks(page, 'result');
    await expectFourCardsToFit(page);
    await download(page, 'returns');
    await expect(page.getByRole('main')).toContainText('It reads these columns: age, pulse.');
    await expect(page.getByRole('main')).not.toContainText('Ollama');
    lead.write('new.csv', 'age,pulse\n75,80\n');
    await lead.run(await copy(page, 'Predict the rows of a file'));
    expect(readFileSync(path.join(lead.home, 'new-answers.csv'), 'utf8')).toMatch(/^75,80,yes/m);
    await lead.run(await copy(page, 'Export an SQL function that predicts in PostgreSQL'));
    expect(readFileSync(path.join(lead.home, 'returns-3.sql'), 'utf8')).toContain('FUNCTION');
    await validate(page);
    await followEnding(page, lead);
  } finally {
    sql('ALTER SYSTEM RESET federated.owner_invites');
    sql('SELECT pg_reload_conf()');
  }
});

// The odds are 1 to 4 in the north and 4 to 1 in the south, whatever the dose. But the south gives it more often.
function confounded(isSouth: boolean): string {
  const row = (n: number) => `${Number(n < 20 !== isSouth)},${(n % 5 === 0) !== isSouth ? 'yes' : 'no'}\n`;
  return `dose,outcome\n${Array.from({ length: 100 }, (_, n) => row(n)).join('')}`;
}

test('a regression leads with the odds ratios that are adjusted for site', async ({ page, machine }) => {
  const lead = machine('lead');
  lead.write('sample.csv', confounded(false));
  await openAs(page, 'admin', '/training/');
  await page.getByRole('radio', { name: 'Odds ratios' }).check();
  await createWorkload(page, lead);
  for (const name of SITES) {
    const { commands, code } = await invite(page, name);
    const site = machine(name);
    site.write('data.csv', confounded(name === 'south'));
    site.start(`${commands[0]} --yes --compare no`, code);
  }
  await expect(page.getByText('2 of 2 Islands ready')).toBeVisible();
  await step(page).getByRole('button').click();
  await expect(page.getByText('2 Islands can take part now: north and south.')).toBeVisible();
  await expect(page.getByLabel(/learning rate|local epochs/i)).toHaveCount(0);
  await page.getByRole('button', { name: 'Start the session' }).click();

  const panel = page.getByRole('region', { name: 'Coefficients', exact: true });
  await expect(panel).toContainText('the site confounds the pooled estimates');
  await panel.getByText('Pooled, as used for predictions').click();
  await expect(panel.getByRole('row', { name: /^dose/ })).toContainText([/1\.000/, /4\.516/]); // (68 / 32)²
  await expectGoodLooks(page, 'regression');
  const file = await downloaded(page, panel.getByRole('button', { name: 'Save the coefficients as CSV' }));
  expect(file.bytes.toString()).toMatch(/term,pooled_estimate,.*,adjusted_ratio,.*,4\.515/s);
  await lead.run(await copy(page, 'To see the coefficients of version \\d+'));
  expect(lead.output).toMatch(/dose.*4\.5/);

  lead.write('new.csv', 'dose\n1\n');
  await result(page).getByRole('link', { name: /Use this model|Model card/ }).click();
  await expect(page.getByRole('heading', { name: 'Print the coefficients' })).toBeVisible();
  for (const command of await page.locator('.uses > div > .command pre').allTextContents()) await lead.run(command);
});

test('a creator protects each patient', async ({ page, machine }) => {
  const lead = machine('lead');
  lead.write('sample.csv', patients(80).trimEnd().split('\n').map((row, n) => `${n ? `P${n >> 1}` : 'case no'},${row}\n`).join(''));
  await openAs(page, 'creator', '/training/');
  await page.getByLabel('Column to predict').fill('returned');
  const question = page.getByRole('group', { name: 'Protect each patient?' });
  await expect(question.locator('legend')).not.toHaveClass('visually-hidden');
  await question.getByRole('radio', { name: 'Yes, each has one row' }).check();
  await expect(step(page)).toContainText('--epsilon 3');
  await expect(step(page)).not.toContainText('--group');
  await question.getByRole('radio', { name: 'Yes, some have several rows' }).check();
  await page.getByLabel('Epsilon for all sessions').fill('2');
  await page.getByLabel('Column that identifies a patient').fill('case no');
  await expectGoodLooks(page, 'protect-patients');
  await createWorkload(page, lead);
  expect(JSON.parse(sql('SELECT training FROM federated.workloads'))).toMatchObject({ options: { group: 'case no' }, privacy: { epsilon: 2, unit: 'person' } });
});

test.describe('on a phone', () => {
  test.use({ viewport: PHONE, isMobile: true, hasTouch: true });

  test('an administrator trains a model of their own', async ({ page, machine }) => {
    const lead = machine('lead');
    lead.write('model.safetensors', readFileSync(path.join(env.folder, 'base.safetensors')));
    await openAs(page, 'admin', '/training/');
    await page.getByRole('radio', { name: 'My own model' }).check();
    await createWorkload(page, lead);

    for (const [place, name] of SITES.entries()) {
      const { commands, code } = await invite(page, name);
      const site = machine(name);
      site.write('train.py', `#!/bin/sh\nexec /usr/bin/python3 ${env.folder}/examples/digits/train.py --data ${env.folder}/data/island-${'ab'[place]}.npz\n`);
      const run = commands.pop()!;
      for (const command of commands) await site.run(command, code);
      site.start(run);
    }
    await train(page, 'version 1', '0.125');
    await download(page, 'my-model');
    await lead.run(await copy(page, 'Export the weights'));
    expect(readFileSync(path.join(lead.home, 'my-model-3.safetensors')).length).toBeGreaterThan(19_000);
  });
});

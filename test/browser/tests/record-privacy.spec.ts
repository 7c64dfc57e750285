// A workload with record-level differential privacy: what the start form offers, and the epsilon with its unit.
import { sql } from '../support/env';
import { expect, openAs, test } from '../support/fixtures';
import { expectGoodLooks } from '../support/looks';
import { openAllSettings, openedSession, result, submitSession, want } from '../support/page';
import { addUnattended, smallModel } from '../support/secagg';

const TERMS = { epsilon: 3, delta: 1e-5, unit: 'person', sampling_rate: 0.2, steps: 10, learning_rate: 0.002, clip_norm: 1 };

let workload: string;

// Nobody runs these Islands, so the test sends what they would.
async function answerRound(session: string, kind: string, call: (round: string) => string): Promise<void> {
  const open = () => sql(`SELECT id FROM federated.rounds WHERE session_id = '${session}' AND kind = '${kind}' AND state = 'open'`);
  await expect.poll(open).not.toBe('');
  const round = open();
  for (const n of [1, 2, 3]) expect(sql(`SET SESSION AUTHORIZATION unattended_${n}; SELECT ${call(round)}`)).toContain('accepted');
}

test.beforeAll(() => {
  addUnattended();
  workload = sql("SELECT federated_create_workload('patients')");
  sql(`SELECT federated_import_model(${workload}, '\\x${smallModel()}');
    SELECT federated_set_training(${workload}, '${JSON.stringify({ recipe: 'table', recipe_revision: 3, privacy: TERMS, config: { heartbeat_timeout: 3600 } })}')`);
  for (const n of [1, 2, 3]) sql(`SET SESSION AUTHORIZATION unattended_${n}; SELECT federated_accept_workload(${workload}, NULL, 'person')`);
});

test.beforeEach(async ({ page }) => {
  await openAs(page, 'admin', `/training/workloads/${workload}`);
  await expect(page.getByRole('region', { name: 'Overview' })).toContainText('epsilon 3 per person');
  await page.getByRole('button', { name: 'Start a session' }).click();
  await expect(page.getByText('This workload has record-level differential privacy: epsilon 3 per person')).toBeVisible();
  await openAllSettings(page);
});

test('the start form offers nothing that the coordinator refuses or overrides', async ({ page }) => {
  await expect(want(page, 'Differential privacy')).toHaveCount(0);
  for (const box of await page.locator('input[id^="field-choice-"]').all()) await box.check();
  // One config for each option of a menu, and for each other field.
  const offered = await page.locator('form :is(select, textarea, input[type=text])').evaluateAll((fields) =>
    fields.flatMap((field) => {
      const values = field instanceof HTMLSelectElement ? [...field.options].map(({ value }) => value).filter(Boolean) : [2];
      return values.map((value) => ({ [field.id.replace(/^field-|\..*/g, '')]: value === 'true' || value === 'false' ? value === 'true' : value }));
    }),
  );
  expect(offered).toContainEqual({ epsilon_budget: 2 });
  expect(offered).toContainEqual({ algorithm: 'fed_prox' });
  const controls = [{ patience: 2 }, { local_epochs: 2 }]; // show that the query finds both kinds
  const refused = sql(`SELECT config FROM jsonb_array_elements('${JSON.stringify([...offered, ...controls])}') config
    WHERE config ?| federated.overridden_keys()
       OR EXISTS (SELECT FROM federated.config_conflicts c WHERE c.stage = 'record' AND config @@ c.condition)`);
  expect(refused.split('\n').map((line) => JSON.parse(line) as unknown)).toEqual(controls);
});

test('a start without a share is refused at its field, which says how much is left', async ({ page }) => {
  await page.getByLabel('Name').fill('No share');
  await page.getByRole('button', { name: 'Start the session' }).click();
  await expect(page.getByLabel('Epsilon budget')).toBeFocused();
  await expect(page.getByText(/of which 3 is left/)).toBeVisible();
  expect(sql(`SELECT count(*) FROM federated.sessions WHERE workload_id = ${workload}`)).toBe('0');
});

test('a session takes a share of the budget, shows its epsilon per person, and shows a noisy accuracy only with its interval', async ({ page }) => {
  await page.getByLabel('Name').fill('Per person');
  await page.getByLabel('Rounds', { exact: true }).fill('1');
  await page.getByLabel('Epsilon budget').fill('1');
  await page.getByLabel('Minimum number of Islands').fill('3');
  await expect(page.getByText(/record-level epsilon 1 per person/)).toBeVisible();
  expect(await submitSession(page)).toEqual({ epsilon_budget: 1, min_participants: 3 });
  for (const n of [1, 2, 3]) sql(`SET SESSION AUTHORIZATION unattended_${n}; SELECT federated_heartbeat()`);

  const panel = page.getByRole('region', { name: 'Record-level differential privacy' });
  const epsilons = panel.locator('dl.facts > div').filter({ hasText: 'Epsilon' });
  await expect(epsilons).toHaveText([
    'Epsilon per person, this session0 of 1', // a round is charged with its first update
    'Epsilon per person, all sessions0 of 3',
    'Epsilon per person, left for new sessions2',
  ]);
  await expect(panel).toContainText('Nothing has been released yet');
  await expect(page.getByRole('main')).not.toContainText(/participant-level/i);

  const id = openedSession(page);
  await answerRound(id, 'train', (round) => `federated_submit_update(${round}, '\\x0000003f0000003f', 1)`);
  await expect(epsilons).toHaveText([/this session(0\.9\d+|1) of 1$/, /all sessions(0\.9\d+|1) of 3$/, /new sessions2$/]);
  await expect(panel).toContainText('all rows of one person');
  await answerRound(id, 'evaluate', (round) => `federated_submit_evaluation(${round}, 1, '{"evaluation": {"accuracy": 0.8, "num_examples": 40}}')`);
  await expect(result(page)).toContainText(/Accuracy is 0\.800 \(95% CI [\d.]+ to [\d.]+\) on about 120 .*with noise.*ran with record-level differential privacy \(epsilon [\d.]+ per person\)/);
  await expect(page.getByRole('region', { name: 'Metrics' })).toContainText('there is no curve');
  await expect(page.getByRole('region', { name: 'Events' })).not.toContainText('accuracy');
  await expect(page.getByRole('region', { name: 'Model versions' })).toContainText('noisy');
  await expectGoodLooks(page, 'record-level');
  for (const link of ['Use this model', 'Workloads', 'Sessions']) {
    await page.getByRole('link', { name: link, exact: true }).first().click();
    await expect(page.getByRole('heading', { level: 1 })).toHaveText(link === 'Use this model' ? 'patients, version 2' : link);
    // The first page also lists the models of other workloads.
    const own = page.locator(link === 'Sessions' ? 'main li, main tr' : 'main').filter({ hasText: 'patients' });
    await expect(own.first()).toContainText(/noisy, [\d.]+ to [\d.]+|95% CI/);
  }
});

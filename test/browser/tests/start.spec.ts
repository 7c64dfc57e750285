// A session from the form to its end, watched without a reload.
import { cancelSession, getSession } from '../support/api';
import { env, sql } from '../support/env';
import { expect, openAs, test } from '../support/fixtures';
import { expectGoodLooks } from '../support/looks';
import { cards, describeSession, events, openAllSettings, openedSession, phase, result, statusIn, submitSession, want, wish } from '../support/page';

const ROUNDS = 2;
const SECONDS = 1;

test('a session runs live from the form to its end', async ({ page }) => {
  await openAs(page, 'creator', '/training/start');
  await describeSession(page, 'From the form', ROUNDS);
  await page.getByLabel('Local epochs').fill('2');
  await page.getByLabel('Learning rate', { exact: true }).fill('0.05');
  await page.getByLabel('Find a setting').fill('hyper');
  await page.getByLabel('Custom hyperparameters').fill(`{"seconds": ${SECONDS}}`);
  await page.getByLabel('Find a setting').fill('seed');
  await page.getByLabel('Seed').fill('9007199254740993'); // which no JavaScript number can hold
  expect(await submitSession(page)).toMatchObject({ local_epochs: 2, learning_rate: 0.05, hyperparameters: { seconds: SECONDS } });

  await expect(page).toHaveURL(/\/training\/sessions\/[0-9a-f-]{36}$/);
  await page.evaluate(() => document.body.setAttribute('data-same-page', ''));
  await expect(page.getByRole('heading', { name: 'From the form' })).toBeVisible();

  await expect(result(page)).toContainText(/^Version \d+ is [a-z ]+ version \d+/);
  await expect(page.getByRole('region', { name: 'Config' })).toContainText('9007199254740993');
  await expect(page.getByRole('main')).toContainText(`${ROUNDS} of ${ROUNDS} rounds`);
  await expect(statusIn(cards(page).first())).toHaveText('Completed');
  await expect(cards(page).first()).toContainText(`${ROUNDS} rounds`);
  await expect(events(page).first()).toContainText('Session completed');
  await expect(page.getByTestId('announcer')).toContainText('completed');
  for (const name of ['accuracy', 'loss']) {
    await page.getByRole('radio', { name }).check();
    await expect(page.getByRole('img', { name: new RegExp(`Chart of ${name} by round: .*after round ${ROUNDS}`) })).toBeVisible();
  }
  await page.getByText('Show loss as a table').click();
  const table = page.getByRole('table', { name: /Loss of the model after each round/ });
  await expect(table.getByRole('row')).toHaveCount(1 + 1 + ROUNDS); // head, base version, rounds
  await expect(page.locator('body[data-same-page]')).toHaveCount(1);
});

// A box, what it fills in by itself, and what of that the config of the session has.
const BOXES: [title: string, shown: [label: string, value: string][], config: Record<string, unknown>][] = [
  ['Server optimizer and weighting', [['Server optimizer', 'fed_avgm']], { server_optimizer: 'fed_avgm', server_momentum: 0.9 }],
  ['Compression', [['Download encoding', 'bf16'], ['Update encoding', 'bf16']], { download_encoding: 'bf16', update_encoding: 'bf16' }],
  ['Secure aggregation', [], { secure_aggregation: true, update_encoding: 'uint32' }],
  ['Differential privacy', [['Noise multiplier', '1']], { dp_sigma: 1, dp_clip_norm: 1, dp_mode: 'central' }],
  ['Byzantine-robust aggregation', [['Aggregation rule', 'median']], { aggregation: 'median' }],
  ['Early stopping', [['Patience', '5']], { patience: 5 }],
];

test('a ticked box does what it says', async ({ page }) => {
  // The coordinator completes the config of a plan as it does that of a session.
  const planned: unknown[] = [];
  page.on('response', async (answer) => {
    if (answer.url().endsWith('/plan_session')) planned.push(((await answer.json().catch(() => ({}))) as { config?: object }).config);
  });
  await openAs(page, 'creator', '/training/start');
  await describeSession(page, 'Ticked', 20);
  for (const [title, shown, config] of BOXES) {
    await want(page, title).check();
    for (const [label, value] of shown) await expect(wish(page, title).getByLabel(label, { exact: true })).toHaveValue(value);
    await expect.poll(() => planned, title).toContainEqual(expect.objectContaining(config));
    await want(page, title).uncheck();
  }
});

test('a ticked box pays what the workload does, unless another price is set', async ({ page, request }) => {
  const price = { per_round: 2, contribution_pool: 3 };
  const pay = wish(page, 'Pay the Islands');
  sql(`UPDATE federated.workloads SET price = '${JSON.stringify(price)}' WHERE name = '${env.workload}'`);
  try {
    await openAs(page, 'creator', '/training/start');
    await describeSession(page, 'Paid, from the form', 2);
    await want(page, 'Pay the Islands').check();
    await expect(pay.getByLabel('Credits per update')).toHaveValue('2');
    await pay.getByLabel('Credits per update').fill('1');
    await pay.getByLabel('Budget in credits').fill('30');
    await page.getByRole('button', { name: 'Start the session' }).click();
    await expect(phase(page)).toBeVisible();
  } finally {
    sql(`UPDATE federated.workloads SET price = NULL WHERE name = '${env.workload}'`);
  }
  const id = openedSession(page);
  expect((await getSession(request, id)).config).toMatchObject({ price: { ...price, per_round: 1 }, budget: 30 });
  await cancelSession(request, id);
});

test('a box that has no effect does not let the form start', async ({ page }) => {
  await openAs(page, 'creator', '/training/start');
  await describeSession(page, 'Without effect', 2);
  await page.route('**/api/v1/federated/sessions', (route) => (route.request().method() === 'POST' ? route.abort() : route.fallback()));
  const refused = async (title: string) => {
    await page.getByRole('button', { name: 'Start the session' }).click();
    await expect(want(page, title)).toBeFocused();
    await expect(want(page, title)).toHaveAccessibleDescription(/has no effect/);
    await want(page, title).uncheck();
    await expect(wish(page, title)).not.toContainText('has no effect');
  };
  await want(page, 'Pay the Islands').check();
  await refused('Pay the Islands');
  await want(page, 'Byzantine-robust aggregation').check();
  await page.getByLabel('Aggregation rule').selectOption('mean');
  await refused('Byzantine-robust aggregation');
  await want(page, 'Differential privacy').check();
  await page.getByLabel('Noise multiplier').fill('');
  await refused('Differential privacy');
  await want(page, 'Island selection').check();
  await refused('Island selection');
});

test('Islands are chosen, tensors listed, and a rule brings its own settings', async ({ page, request }) => {
  await openAs(page, 'creator', '/training/start');
  await describeSession(page, 'Chosen', 2);
  await want(page, 'Island selection').check();
  const invited = page.getByRole('group', { name: 'Islands to invite' });
  await expect(invited.getByRole('checkbox')).toHaveCount(3);
  for (const island of ['island-a', 'island-c']) await invited.getByLabel(island).check();
  await want(page, 'Advanced local training').check();
  await page.getByLabel('Alternating tensor groups').fill('weight$\nbias$');

  await want(page, 'Byzantine-robust aggregation').check();
  const robust = wish(page, 'Byzantine-robust aggregation');
  await expect(robust.getByLabel('Malicious Islands to tolerate')).toHaveCount(0);
  await robust.getByLabel('Aggregation rule').selectOption('krum');
  await robust.getByLabel('Malicious Islands to tolerate').fill('1');
  await robust.getByLabel('Aggregation rule').selectOption('geometric_median');
  await expect(robust.getByLabel('Malicious Islands to tolerate')).toHaveCount(0); // and is not sent
  await robust.getByLabel('Geometric median iterations').fill('2');
  expect(await submitSession(page)).toEqual({
    islands: ['island-a', 'island-c'],
    train_turns: ['weight$', 'bias$'],
    aggregation: 'geometric_median',
    median_iterations: 2,
  });
  await expect(cards(page)).toHaveCount(2);
  await cancelSession(request, openedSession(page)); // the digits' trainer trains all tensors
});

test('the form fits one screen, shows the defaults that will count, and warns next to its button', async ({ page }) => {
  await page.setViewportSize({ width: 1280, height: 720 });
  await openAs(page, 'creator', '/training/start');
  await page.getByLabel('Workload', { exact: true }).selectOption({ label: env.workload });
  await expect(page.getByText('can take part now')).toBeVisible();
  await expect(page.getByLabel('Local epochs')).toHaveAttribute('placeholder', /^\d+$/);
  const start = page.getByRole('button', { name: 'Start the session' });
  await expect(start).toBeInViewport({ ratio: 1 });
  await expect(page.locator('form :is(input, select, textarea, button)')).toHaveCount(11);
  await expectGoodLooks(page, 'start');

  await openAllSettings(page);
  const needed = page.getByLabel('Minimum number of Islands');
  await expect(needed).toHaveAttribute('placeholder', '2');
  await want(page, 'Byzantine-robust aggregation').check();
  await page.getByLabel('Aggregation rule').selectOption('krum');
  await expect(needed).toHaveAttribute('placeholder', '5');
  await expect(page.getByText('the session requires 5 Islands, but only 3 are ready')).toBeInViewport();
  await expect(start).toBeInViewport();
  await want(page, 'Byzantine-robust aggregation').uncheck();
  await page.getByLabel('Algorithm', { exact: true }).selectOption('fed_buff');
  await want(page, 'Island selection').check();
  await expect(page.getByLabel('Asynchronous buffer size')).toHaveAttribute('placeholder', '1');
  await expect(page.getByText('the session requires')).toHaveCount(0);

  for (const box of await page.locator('input[id^="field-choice-"]').all()) await box.check();
  await start.click();
  await expect(page.locator('[aria-invalid="true"]').first()).toBeVisible();
  await expectGoodLooks(page, 'all-settings');
});

test.describe('in a browser that writes 1.000 for a thousand', () => {
  test.use({ locale: 'de-DE' });

  test('no number is taken for another one', async ({ page }) => {
    await openAs(page, 'creator', '/training/start');
    await describeSession(page, 'Zahlen', 2);
    const size = page.getByLabel('Batch size');
    await size.fill('1.000');
    await page.getByRole('button', { name: 'Start the session' }).click();
    await expect(size).toBeFocused();
    await expect(size).toHaveAccessibleDescription(/“1\.000” is ambiguous\. Enter either 1000 or 1\.0000/);
    await expect(page.getByLabel('Round timeout')).toHaveAccessibleDescription(/\d\s\d00\b/);
    await size.fill('1 000');
    await page.getByLabel('Learning rate', { exact: true }).fill('0,4');
    await page.route('**/api/v1/federated/sessions', (route) => (route.request().method() === 'POST' ? route.abort() : route.fallback()));
    expect(await submitSession(page)).toEqual({ batch_size: 1000, learning_rate: 0.4 });
  });
});

test('a purpose fills in settings, and any can be found by its name', async ({ page, request }) => {
  await openAs(page, 'creator', '/training/start');
  await describeSession(page, 'For devices', 2);
  await page.getByRole('radio', { name: /Many devices/ }).check();
  await expect(page.getByLabel('Fraction of Islands per round')).toHaveValue('0.1');
  await expect(page.getByLabel('Minimum number of Islands')).toHaveAttribute('placeholder', '3'); // the coordinator accepts the preset
  await page.getByRole('radio', { name: /^General/ }).check();
  await expect(want(page, 'Island selection')).not.toBeChecked();
  await page.getByLabel('Find a setting').fill('secure_aggregation');
  await expect(want(page, 'Secure aggregation')).toBeVisible();
  await page.getByLabel('Find a setting').fill('trim_fraction');
  await expect(page.getByText('applies only if “Aggregation rule” is trimmed_mean')).toBeVisible();
  await page.getByLabel('Find a setting').fill('hyper');
  await page.getByLabel('Custom hyperparameters').fill('{"layers": 2}');
  await page.getByLabel('Find a setting').fill('');
  await expect(want(page, 'Advanced local training')).toBeChecked();
  expect(await submitSession(page)).toEqual({ hyperparameters: { layers: 2 } });
  await expect(phase(page)).toBeVisible();
  await cancelSession(request, openedSession(page));
});

test('a session whose answer is lost is not started twice', async ({ page, request }) => {
  const name = `Once ${Date.now()}`;
  await openAs(page, 'creator', '/training/start');
  await describeSession(page, name, 2);
  let lost = 0;
  await page.route('**/api/v1/federated/sessions', async (route) => {
    if (route.request().method() !== 'POST' || lost > 0) return route.fallback();
    lost += (await route.fetch()).status(); // it has started
    return route.abort('timedout');
  });
  const start = page.getByRole('button', { name: 'Start the session' });
  await start.click();
  await expect(page.getByRole('alert').filter({ hasText: 'may still have succeeded. You can safely try again: the session will not start twice.' })).toBeFocused();
  expect(lost).toBe(201);
  await start.click();
  await expect(page.getByRole('heading', { name })).toBeVisible();
  expect(sql(`SELECT count(*) FROM federated.sessions WHERE name = '${name}'`)).toBe('1');
  await cancelSession(request, openedSession(page));
});

test('what was typed is there after signing in again, after a link and the back button, and gone when it has started', async ({ page, request }) => {
  await openAs(page, 'creator', '/training/start');
  await describeSession(page, 'Kept', 3);
  await want(page, 'Early stopping').check();
  await page.getByLabel('Patience').fill('2');
  await page.getByRole('link', { name: 'Credits' }).click();
  await expect(page.getByRole('heading', { name: 'Credits' })).toBeVisible();
  await page.goBack();
  await expect(page.getByLabel('Name')).toHaveValue('Kept');

  const body = { code: '28000', message: 'the token is not accepted', details: 'It is revoked.', hint: null };
  await page.route('**/rpc/**', (route) => route.fulfill({ status: 401, json: body }));
  await expect(page.getByText('You were signed out.')).toBeVisible();
  await page.unroute('**/rpc/**');
  await page.getByLabel('Access token').fill(env.tokens.creator);
  await page.keyboard.press('Enter');
  await expect(page.getByText('In use: Early stopping')).toBeVisible();
  await openAllSettings(page);
  await expect(page.getByLabel('Patience')).toHaveValue('2');
  await page.getByRole('button', { name: 'Start the session' }).click();
  await expect(phase(page)).toBeVisible();
  await cancelSession(request, openedSession(page));
  await page.getByRole('link', { name: 'Start a session' }).click();
  await expect(page.getByLabel('Name')).toHaveValue('');
});

test('what is missing or refused is shown at its field, which has the focus', async ({ page }) => {
  await page.route('**/api/v1/federated/config_keys', async (route) => {
    const answer = await route.fetch();
    const unheard = { key: 'unheard_of', type: 'integer', minimum: 1, exclusive: false, maximum: 9, choices: null, default_value: null, description: 'Something new' };
    await route.fulfill({ response: answer, json: [...((await answer.json()) as object[]), unheard] });
  });
  await openAs(page, 'creator', '/training/start');
  await page.getByLabel('Workload', { exact: true }).selectOption('');
  await page.getByRole('button', { name: 'Start the session' }).click();
  await expect(page.getByLabel('Workload', { exact: true })).toBeFocused();

  await describeSession(page, 'Refused', 3);
  await page.getByLabel('Learning rate', { exact: true }).fill('-1');
  await page.getByRole('button', { name: 'Start the session' }).click();
  const field = page.getByLabel('Learning rate', { exact: true });
  await expect(field).toBeFocused();
  await expect(field).toHaveAttribute('aria-invalid', 'true');
  await expect(field).toHaveAccessibleDescription(/The value must be a number .*, but is “-1”/);

  await field.fill('0.1');
  await expect(field).toHaveAttribute('aria-invalid', 'false');
  await want(page, 'Early stopping').check();
  const patience = page.getByLabel('Patience');
  await patience.fill('often');
  await openAllSettings(page); // closes them, and the error opens them again
  await page.getByRole('button', { name: 'Start the session' }).click();
  await expect(patience).toBeFocused();
  await expect(patience).toHaveAccessibleDescription(/but is “often”/);

  await want(page, 'Early stopping').uncheck(); // what was typed there does not count then
  await expect(patience).toHaveCount(0);
  await page.getByLabel('Rounds', { exact: true }).fill('2000000');
  await page.getByRole('button', { name: 'Start the session' }).click();
  await expect(page.getByLabel('Rounds', { exact: true })).toBeFocused();
  await expect(page.getByLabel('Rounds', { exact: true })).toHaveAccessibleDescription(/an integer between 1 and/);
  await page.getByLabel('Rounds', { exact: true }).fill('3');

  // A key that only the server's list has can be set.
  await want(page, 'Other settings').check();
  const unheard = page.getByLabel('Unheard of');
  await expect(unheard).toHaveAccessibleDescription(/^Something new\. Must be between 1 and 9\./);
  await unheard.fill('3');
  expect(await submitSession(page)).toEqual({ learning_rate: 0.1, unheard_of: 3 });
  await expect(unheard).toBeFocused();
  await expect(unheard).toHaveAccessibleDescription(/Config key "unheard_of" is not known/);

  const body = { code: '53000', message: 'something else', details: null, hint: null };
  await page.route('**/api/v1/federated/sessions', (route) => route.fulfill({ status: 503, json: body }));
  await page.getByRole('button', { name: 'Start the session' }).click();
  await expect(page.getByRole('alert').filter({ hasText: 'Something else.' })).toBeFocused();
  // A refusal reloads the page's data, which may still be under way when it is closed.
  await page.unrouteAll({ behavior: 'ignoreErrors' });
});

test('the most that a session can pay is said, and what does not allow to say it', async ({ page }) => {
  await openAs(page, 'creator', '/training/start');
  await describeSession(page, 'Paid', 10);
  await want(page, 'Pay the Islands').check();
  const pay = wish(page, 'Pay the Islands');
  await pay.getByLabel('Credits per update').fill('1.5');
  await expect(pay.getByLabel('Budget in credits')).toHaveAccessibleDescription(/Set config key "budget" or "max_participants"/);
  await pay.getByLabel('Budget in credits').fill('20');
  await expect(pay).toContainText('The session will end after 4 of 10 rounds, when its budget is used up.');
  await pay.getByLabel('Budget in credits').fill('');
  await page.getByLabel('Maximum number of Islands').fill('3');
  await expect(pay).toContainText('can cost up to 45 credits');

  await want(page, 'Differential privacy').check();
  const noise = wish(page, 'Differential privacy');
  await noise.getByLabel('Epsilon budget').fill('0.001');
  await expect(noise).toContainText('Config key "epsilon_budget" is not valid');
  await expect(pay).not.toContainText('can cost up to');
});

test('the keyboard alone starts a session', async ({ page, request }) => {
  await openAs(page, 'creator', '/training/?status=completed');
  const focused = page.locator(':focus');
  const tabTo = async (name: string) => {
    for (let i = 0; i < 60; i++) {
      await page.keyboard.press('Tab');
      const text = await focused.evaluate((element: HTMLInputElement) => element.labels?.[0]?.textContent ?? element.textContent ?? '');
      if (text.trim() === name) return;
    }
    throw new Error(`no way to "${name}" with Tab`);
  };

  await expect(page.getByRole('heading', { name: 'Sessions' })).toBeVisible();
  await tabTo('Skip to content');
  await expect(focused).toBeInViewport();
  await page.keyboard.press('Enter');
  await expect(page.locator('main')).toBeFocused();
  await tabTo('Start a session');
  await page.keyboard.press('Enter');
  await expect(page.getByRole('heading', { name: 'Start a session' })).toBeFocused();
  await expect(page.getByLabel('Name')).toBeVisible();
  await tabTo('Workload');
  await page.keyboard.type(env.workload);
  await tabTo('Name');
  expect(await focused.evaluate((element) => getComputedStyle(element).outlineStyle)).toBe('solid');
  await page.keyboard.type('By keyboard');
  await tabTo('Start the session');
  await page.keyboard.press('Enter');
  await expect(page.getByRole('heading', { name: 'By keyboard' })).toBeFocused();
  await cancelSession(request, openedSession(page));
});

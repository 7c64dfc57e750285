// Runs every command that a page prints, as it is printed. journey.spec.ts runs those of the invitations.
import { readFileSync } from 'node:fs';
import path from 'node:path';
import type { Page } from '@playwright/test';
import { interruptSession, runSession, startSession, waitForStatus } from '../support/api';
import { env, sql } from '../support/env';
import { expect, openAs, test } from '../support/fixtures';
import { Machine } from '../support/machine';
import { downloaded, sessionPath, visitAs } from '../support/page';
import { countRequests, untilIdle } from '../support/roles';
import { addUnattendedWorkload, asUnattended } from '../support/secagg';

// The values that each kind of workload needs besides its name, and the recipe that they must lead to.
const KINDS: [title: string, recipe: string, values: Record<string, string>][] = [
  ['Tables', 'table', {}],
  ['Odds ratios', 'regression', {}],
  ['Labelled texts', 'text', { 'Sample file': 'notes.csv', 'Base model': 'text-base' }],
  ['Images', 'image', { 'Base model': 'image-base' }],
  ['Conversations', 'chat', { 'Base model': 'chat-base' }],
  ['My own model', '', {}],
];

const csv = (header: string, row: (n: number) => string): string =>
  [header, ...Array.from({ length: 60 }, (_, n) => row(n)), ''].join('\n');

async function prepare(machine: Machine): Promise<void> {
  machine.write('sample.csv', csv('age,outcome', (n) => `${30 + n},${n % 3 ? 'no' : 'yes'}`));
  machine.write('notes.csv', csv('text,label', (n) => `Where is my parcel number ${n},${n % 2 ? 'late' : 'lost'}`));
  machine.write('new.csv', 'age,text\n50,Where is my parcel\n');
  machine.write('model.safetensors', readFileSync(path.join(env.folder, 'base.safetensors')));
  // The tests have no Ollama, so its stand-in checks only that the Modelfile is where the command says.
  machine.write('ollama', '#!/bin/sh\n[ "$1" = run ] || test -s "$4"\n');
  const [python, script] = [path.resolve('../../python'), path.resolve('support/tiny_bases.py')];
  await machine.run(`PYTHONPATH=${python}:${python}/tests ${env.python} ${script}`);
}

// Returns the labels of the commands. A command that an earlier page has printed too runs only once.
function runnerOf(page: Page, machine: Machine): () => Promise<string[]> {
  const done = new Set<string>();
  return async () => {
    await untilIdle(page);
    const printed = await page.locator('.command pre').evaluateAll((all) =>
      all.map((one) => ({ label: one.ariaLabel!, command: one.textContent })));
    for (const { label, command } of printed.filter((one) => !done.has(one.command))) {
      done.add(command);
      const typed = label === 'Set up fed' ? env.tokens.creator : '';
      await test.step(label, () => machine.run(`PATH=$PWD:$PATH\n${command}`, typed));
      sql(`SELECT federated_cancel_session(id)
        FROM (SELECT id FROM federated.sessions WHERE finished_at IS NULL FOR NO KEY UPDATE) s`);
    }
    return printed.map(({ label }) => label).filter((label) => label !== 'Set up fed');
  };
}

test('every command that a page prints works', async ({ page, request }, info) => {
  test.slow();
  const machine = new Machine(info.outputPath());
  const runPrinted = runnerOf(page, machine);
  const visit = async (url: string, text: string) => {
    await visitAs(page, env.tokens.creator, url);
    await expect(page.getByRole('main')).toContainText(text);
  };
  const expectEnding = async (id: string, advice: RegExp[]) => {
    await visit(sessionPath(id), 'is in use');
    const { name, bytes } = await downloaded(page, page.getByRole('button', { name: 'Save settings' }));
    machine.write(name, bytes);
    expect(await runPrinted()).toEqual([...advice, /from the file/].map((label) => expect.stringMatching(label)));
  };
  await countRequests(page);
  await openAs(page, 'creator', '/training/');

  await test.step('a cancelled session, and its next part', async () => {
    const { id } = await interruptSession(request, 'Cancel me');
    await expectEnding(id, [/which versions/, /To continue/]);
    const next = sql(`SELECT id FROM federated_api.sessions WHERE continues = '${id}'`);
    await expectEnding(next, [/which versions/, /To continue/]);
  });

  await test.step('a result that has not become current', async () => {
    const config = { min_participants: 3, make_current: 'never', base_version: '1' };
    const { id } = await runSession(request, 'Kept aside', 1, config);
    await expectEnding(id, [/To export/, /into use/]);
  });

  await test.step('a failed session', async () => {
    addUnattendedWorkload('deserted');
    const { id } = await startSession(request, 'Deserted', 1, { min_participants: 3 }, 'deserted');
    await waitForStatus(request, id, 'training');
    for (const n of [1, 2, 3]) asUnattended(n, `federated_leave('${id}')`);
    await waitForStatus(request, id, 'failed');
    await expectEnding(id, [/which Islands/]);
  });

  await prepare(machine);
  for (const [title, recipe, values] of KINDS) {
    await test.step(`a workload for ${title}`, async () => {
      const name = `printed ${recipe || 'own'}`;
      await visit('/training/workloads', 'Create a workload');
      await page.getByText('Create a workload', { exact: true }).click();
      await page.getByRole('radio', { name: title }).check();
      for (const [label, value] of Object.entries({ 'Workload name': name, ...values })) {
        await page.getByLabel(label).fill(value);
      }
      expect(await runPrinted()).toEqual(['Create a workload']);
      const id = sql(`SELECT federated_find_workload('${name}')`);
      expect(sql(`SELECT training ->> 'recipe' FROM federated.workloads WHERE id = ${id}`)).toBe(recipe);

      await visit(`/training/workloads/${id}`, 'Model versions');
      expect(await runPrinted()).toEqual('Base model' in values ? ['Upload the base model'] : []);
      await visit(`/training/workloads/${id}/versions/1`, 'Model card');
      expect(await runPrinted()).toContain('Export the weights');
      sql(`SELECT federated_delete_workload(${id}, true)`);
    });
  }
});

// Simulated visitors: node simulate.js APP_URL DRAWINGS.json... Each adds one drawing per round.
import { randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { Island } from 'federated-island';
import { evaluate, train } from './model.js';

const [app, ...files] = process.argv.slice(2);
const { url, pollSeconds } = await (await fetch(new URL('config', app))).json();

await Promise.all(files.map((file) => {
  const drawings = JSON.parse(readFileSync(file, 'utf8'));
  const headers = { cookie: `device=${randomUUID()}` };
  return new Island({
    url,
    token: async () => (await fetch(new URL('token', app), { method: 'POST', headers })).text(),
    workload: 'digits',
    train: (weights, task) => train(weights, task, drawings.slice(0, 2 + task.round)),
    // The held-out drawings are the same in every round, so that the accuracies can be compared.
    evaluate: (weights) => evaluate(weights, drawings),
    pollSeconds,
  }).run();
}));

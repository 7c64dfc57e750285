// What the tests are told about the federation that they look at. All of it comes
// from the environment; the script that starts the stack sets it.
import { execFileSync } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';

function need(name: string): string {
  const value = process.env[name];
  if (!value) throw new Error(`${name} is not set; see support/env.ts`);
  return value;
}

export const env = {
  baseUrl: need('FED_BASE_URL'), // https://localhost:PORT
  tokens: {
    creator: need('FED_TOKEN_CREATOR'),
    viewer: need('FED_TOKEN_VIEWER'),
    admin: need('FED_TOKEN_ADMIN'),
  },
  workload: need('FED_WORKLOAD'), // name of one that at least two running Islands accept
  island: need('FED_ISLAND'), // host_id of the Island that the two commands are about
  killCommand: need('FED_KILL_ISLAND'), // shell commands: kill it,
  startCommand: need('FED_START_ISLAND'), // and start it again
  trustFile: need('FED_TRUST_FILE'), // the identity keys that this Island has verified
  sqlCommand: need('FED_SQL'), // a program that runs the SQL in its argument as superuser
  folder: need('FED_FOLDER'), // has base.safetensors, data/ and examples/
  python: process.env.FED_PYTHON ?? 'python3', // has the Python package's dependencies
  screenshots: process.env.FEDERATED_SCREENSHOTS ?? null, // a directory; without it no pictures are taken
  chromium: process.env.FED_CHROMIUM ?? '/usr/bin/chromium-headless-shell',
};

// The Island that was started must not hold our output open.
const run = (command: string): void => void execFileSync('/bin/sh', ['-c', command], { stdio: ['ignore', 'ignore', 'inherit'] });

// Islands that a test plays itself state this version, because a workload with a recipe admits none without.
export const FED_VERSION = '99.0.0';
const sqlEnv = { ...process.env, PGAPPNAME: `test fed/${FED_VERSION}` };

// What no request can do; answers rows, their columns with | between.
export const sql = (statements: string): string =>
  execFileSync(env.sqlCommand, [statements], { encoding: 'utf8', env: sqlEnv, stdio: ['ignore', 'pipe', 'inherit'] }).trim();

// No trainer finishes a round with this number until the returned function is called: see support/trainer.
export function holdRound(round: number): () => void {
  const file = `${env.folder}/hold-${round}`;
  writeFileSync(file, '');
  return () => rmSync(file, { force: true });
}

export const killIsland = (): void => run(env.killCommand);
export const startIsland = (): void => run(env.startCommand);

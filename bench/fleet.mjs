// The devices of benchmarks/phones.py: node fleet.mjs URL TOKEN_FILE WORKLOAD DEVICES POLL_SECONDS.
// Prints "ready" when all have joined. When standard input closes, prints later requests' times and all failures.
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { Island } from 'federated-island';

const [url, tokenFile, workload, devices, poll] = process.argv.slice(2);
const headers = { Authorization: `Bearer ${readFileSync(tokenFile, 'utf8').trim()}` };
const pollSeconds = Number(poll);
/** @type {Record<string, number[]>} */
let milliseconds = {};
/** @type {{ at: number, text: string }[]} */
const failures = [];

// Without a limit, one slow moment makes this process open a TLS connection for every device, and spend its core on
// handshakes that real devices would compute themselves. A request's time includes its wait here.
let freeSlots = 32;
/** @type {((value?: unknown) => void)[]} */
const waiting = [];
function releaseSlot() {
  freeSlots++;
  waiting.shift()?.();
}

const plainFetch = fetch;
/** @type {typeof plainFetch} */
const timedFetch = async (input, init) => {
  const began = performance.now();
  if (--freeSlots < 0) await new Promise((resolve) => waiting.push(resolve));
  const response = await plainFetch(input, init).finally(releaseSlot);
  (milliseconds[String(input).replace(/.*\/|\?.*/g, '')] ??= []).push(performance.now() - began);
  return response;
};

Object.assign(globalThis, { fetch: timedFetch });

/** @param {Error | undefined} error */
const describe = (error) => [error?.message, error?.cause].filter(Boolean).join(': ');

/** @param {number} n */
async function issueToken(n) {
  const body = JSON.stringify({ host_id: `fleet.${n}`, workload, max_samples: 100, ttl: '1 day' });
  for (;;) {
    const response = await fetch(`${url}/api/v1/federated/rpc/device_token`, { method: 'POST', headers, body });
    const text = await response.text();
    if (response.ok) return JSON.parse(text).token;
    if (response.status !== 429) throw new Error(text);
    await sleep(1000);
  }
}

/** @param {string} token */
function join(token) {
  return new Promise((joined) => new Island({
    url, token, workload, pollSeconds,
    train: ({ w }) => ({ numSamples: 100, weights: { w: w.map((value) => value + 0.01 * (Math.random() - 0.5)) } }),
    evaluate: () => ({ numSamples: 10, metrics: { loss: 1 } }),
    onEvent(event) {
      if (event.type === 'waiting') joined(null);
      if ('error' in event) failures.push({ at: Date.now() / 1000, text: describe(event.error) });
    },
  }).run());
}

// A few devices join at a time. At a fixed rate, a large fleet's requests would time out in the queue above.
let started = 0;
await Promise.all(Array.from({ length: 8 }, async () => {
  while (started < Number(devices)) await join(await issueToken(started++));
}));
milliseconds = {};
console.log('ready');
await once(process.stdin.resume(), 'end');
process.stdout.write(JSON.stringify({ milliseconds, failures }), () => process.exit());

// The app's server: it serves the page on loopback, and exchanges the group's token for device tokens.
import { createHash, randomUUID } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import http from 'node:http';
import https from 'node:https';
import { pipeline } from 'node:stream';
import { parseArgs } from 'node:util';

const { coordinator, 'token-file': tokenFile, port = '8080', poll = '2', proxy } = parseArgs({
  options: {
    coordinator: { type: 'string' },
    'token-file': { type: 'string' },
    port: { type: 'string' },
    poll: { type: 'string' },
    proxy: { type: 'boolean' },
  },
}).values;
if (!coordinator || !tokenFile) {
  console.error('usage: node server.js --coordinator URL --token-file FILE [--port 8080] [--poll SECONDS] [--proxy]');
  process.exit(2);
}
const groupToken = readFileSync(tokenFile, 'utf8').trim();

/**
 * Gets a token for the visitor with this cookie. A real app checks its own login here, or anybody could fill the group.
 * @param {string} cookie
 */
async function deviceToken(cookie) {
  // Session creators see the name, so it must not give the cookie away.
  const host_id = `phones.${createHash('sha256').update(cookie).digest('hex').slice(0, 16)}`;
  const response = await fetch(`${coordinator}/api/v1/federated/rpc/device_token`, {
    method: 'POST',
    headers: { Authorization: `Bearer ${groupToken}` },
    body: JSON.stringify({ host_id, workload: 'digits', max_samples: 200 }),
  });
  const answer = await response.json();
  if (!response.ok) throw new Error(answer.message);
  return answer.token;
}

/**
 * Passes a request on to the coordinator, because browsers do not trust the demo's private CA.
 * @param {http.IncomingMessage} request @param {http.ServerResponse} response
 */
function forward(request, response) {
  const target = new URL(`${coordinator}${request.url}`);
  const upstream = https.request(target, { method: request.method, headers: { ...request.headers, host: target.host, cookie: '' } }, (answer) => {
    pipeline(answer, response.writeHead(answer.statusCode ?? 502, answer.headers), () => {});
  });
  request.pipe(upstream).on('error', () => response.destroy());
}

/** @param {http.IncomingMessage} request @param {http.ServerResponse} response */
async function handle(request, response) {
  const path = request.url?.split('?')[0] ?? '';
  const cookie = request.headers.cookie?.match(/(?:^|; )device=([\w-]+)/)?.[1];
  if (proxy && /^\/api\/v1\/federated\/rpc\/\w+$/.test(path)) return forward(request, response);
  if (path === '/token' && request.method === 'POST' && cookie) return response.end(await deviceToken(cookie));
  if (path === '/config') return response.end(JSON.stringify({ url: proxy ? `http://${request.headers.host}` : coordinator, pollSeconds: Number(poll) }));
  if (path === '/') {
    // All tabs of a browser share the cookie, and so they are one Island.
    response.setHeader('Set-Cookie', `device=${cookie ?? randomUUID()}; Max-Age=31536000; HttpOnly; SameSite=Lax`);
    return response.setHeader('Content-Type', 'text/html').end(readFileSync(new URL('index.html', import.meta.url)));
  }
  const script = new URL(`.${path.replace('/federated-island/', '/node_modules/federated-island/dist/')}`, import.meta.url);
  if (!/^\/(page|pad|model|federated-island\/\w+)\.js$/.test(path) || !existsSync(script)) return response.writeHead(404).end('not found');
  return response.setHeader('Content-Type', 'text/javascript').end(readFileSync(script));
}

http
  .createServer((request, response) => handle(request, response).catch((error) => {
    console.error(`${request.url}: ${error.message}`);
    response.writeHead(502).end('the request failed; see the log of the server');
  }))
  .listen(Number(port), '127.0.0.1', () => console.log(`http://127.0.0.1:${port}/`));

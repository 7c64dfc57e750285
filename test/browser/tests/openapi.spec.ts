// The description of the API, by a checker of the standard and beside what the server answers.
import SwaggerParser from '@apidevtools/swagger-parser';
import type { APIRequestContext } from '@playwright/test';
import { Ajv, type AnySchema } from 'ajv';
import { env } from '../support/env';
import { expect, test } from '../support/fixtures';

const API = '/api/v1/federated';

interface Operation {
  parameters?: { name: string; required: boolean }[];
  responses: Record<string, { content: Record<string, { schema: AnySchema }> }>;
}
type Paths = Record<string, Record<string, Operation>>;

const headersOf = (role: keyof typeof env.tokens) => ({ Authorization: `Bearer ${env.tokens[role]}` });

async function describe(request: APIRequestContext, role: keyof typeof env.tokens): Promise<Paths> {
  const answer = await request.get(`${API}/openapi.json`, { headers: headersOf(role) });
  expect(answer.status(), await answer.text()).toBe(200);
  await SwaggerParser.validate(await answer.json());
  // What is not described does not belong into an answer.
  const strict = JSON.parse(await answer.text(), (_key, value) => (value?.type === 'object' && value.properties ? { additionalProperties: false, ...value } : value));
  return (await SwaggerParser.dereference(strict)).paths as unknown as Paths;
}

// What an answer has that its description does not say, or the other way round.
async function compare(request: APIRequestContext, role: keyof typeof env.tokens, path: string, { parameters, responses }: Operation, session: string): Promise<string> {
  const [type, { schema }] = Object.entries(responses['200']!.content)[0]!;
  const params = parameters?.some(({ name }) => name === 'session_id') ? { session_id: session } : {}; // without one some ask for all
  const answer = await request.get(`${API}${path}`, { params, headers: { ...headersOf(role), Accept: type } });
  if (answer.status() !== 200) return `${path}: ${answer.status()} ${await answer.text()}`;
  if (type !== 'application/json') return answer.headers()['content-type']!.startsWith(type) ? '' : `${path}: ${answer.headers()['content-type']}`;
  const ajv = new Ajv({ strict: false, validateFormats: false });
  return ajv.validate(schema, await answer.json()) ? '' : `${path}: ${ajv.errorsText()} ${JSON.stringify(ajv.errors?.[0]?.params)}`;
}

for (const role of ['admin', 'creator', 'viewer'] as const) {
  test(`the description holds for the role ${role}`, async ({ request, finished: { id } }) => {
    const paths = await describe(request, role);
    const simple = Object.entries(paths).filter(([path, { get }]) => !path.includes('{') && get && !get.parameters?.some(({ required }) => required));
    expect(simple.length).toBeGreaterThan(20);
    const found = [await compare(request, role, `/sessions/${id}`, paths['/sessions/{id}']!.get!, id)];
    for (const [path, { get }] of simple) found.push(await compare(request, role, path, get!, id));
    expect(found.filter(Boolean)).toEqual([]);

    // PostgREST's own list of what the role may use, under PostgREST's names.
    const own = (await (await request.get(`${API}/`, { headers: headersOf(role) })).json()) as { paths: object };
    const known = Object.keys(own.paths).filter((path) => path !== '/');
    expect(Object.keys(paths)).toEqual(expect.arrayContaining(known));
    expect(known).toEqual(expect.arrayContaining(Object.keys(paths).filter((path) => path.startsWith('/rpc/'))));
  });
}

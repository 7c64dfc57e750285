import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';
import { createCommand, quoted, setupCommand, usesOf, WORKLOAD_KINDS } from '../src/commands';
import { invitationText, predictionWords } from '../src/invitation';
import { taskFacts } from '../src/task';

const URL = 'https://fed.example.org/fl';
const PEM = '-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n';
const open = { url: URL, ca: null, hasInstaller: true };
const ownCa = { ...open, ca: PEM };

test('a shell reads a quoted word as it was', () => {
  for (const word of ['plain', 'a,b', "it's $HOME; `x`", 'two words']) assert.equal(execFileSync('/bin/sh', ['-c', `printf %s ${quoted(word)}`], { encoding: 'utf8' }), word);
  assert.equal(createCommand(WORKLOAD_KINDS[0]!, 'my ward', ['a.csv', 'came back'], URL),
    `fed workload create 'my ward' --like a.csv --target 'came back' --url ${URL}`);
});

test('no command spells out a default', () => {
  const commands = WORKLOAD_KINDS.map((kind) => kind.command('w', ['a', 'b', 'c'])).join('\n');
  assert.deepEqual(commands.match(/--(recipe \w+|upload-base|option|config)/g), ['--recipe regression']);
});

test('the login has the CA and the installation only where there are such', () => {
  assert.equal(setupCommand({ ...open, hasInstaller: false }), `fed login ${URL}`);
  assert.deepEqual(setupCommand(ownCa).split('\n'), [
    "cat > federated-ca.pem <<'EOF'",
    ...PEM.trim().split('\n'),
    'EOF',
    `curl -fsS --cacert federated-ca.pem ${URL}/get/install | sh -s -- --ca-file federated-ca.pem`,
    'export PATH="$HOME/.local/bin:$PATH"',
    `fed login ${URL} --ca-file federated-ca.pem`,
  ]);
});

test('only the commands that a recipe supports are offered', () => {
  const offered = (recipe: string | null) => usesOf('w', recipe, 4, URL).map(({ command }) => /^fed ask|--as \w+|safetensors/.exec(command)![0]);
  assert.deepEqual(offered('chat'), ['fed ask', '--as ollama', '--as merged', '--as peft', 'safetensors']);
  assert.ok(usesOf('w', 'chat', 4, URL, true).every(({ command }) => !command.includes('peft')));
  assert.deepEqual(offered('table'), ['fed ask', '--as sql', '--as merged', 'safetensors']);
  assert.deepEqual(offered('regression'), ['fed ask', ...offered('table')]);
  for (const recipe of ['text', 'image']) assert.deepEqual(offered(recipe), ['fed ask', '--as merged', 'safetensors']);
  for (const recipe of [null, 'ward.notes:Notes']) assert.deepEqual(offered(recipe), ['safetensors']);
  assert.equal(usesOf('w', 'chat', 4, URL)[1]!.command, `fed model export w w-ollama --as ollama --version 4 --url ${URL}\nollama create w -f w-ollama/Modelfile\nollama run w`);
});

test('an invitation has the installation, the CA if needed, the columns and the code', () => {
  const training = { recipe: 'table', options: { columns: [{ name: 'id', ignore: 'identifier' }, { name: 'age' }, { name: 'num' }], target: 'num' } };
  const message = invitationText(ownCa, 'north', { name: 'heart', training }, 'K7QM');
  assert.match(message, /^You are invited to train “heart” as north.*1\. Save the cert.*AAAA.*2\. Install fed.*--cacert.*3\. .*columns: age, num\. The model predicts num.*\nfed join fed\.example\.org\/fl data\.csv\n.*\nK7QM$/s);
  assert.doesNotMatch(invitationText(open, 'north', { name: 'heart', training }, 'K7QM'), /CERTIFICATE|--ca/);
  assert.doesNotMatch(invitationText({ ...ownCa, hasInstaller: false }, 'north', { name: 'heart', training }, 'K7QM'), /CERTIFICATE|curl/);
  const about = (other: object) => invitationText(open, 'north', { name: 'w', training: { recipe: 'table', ...other } }, 'K7QM');
  assert.match(about({ options: { columns: { age: {}, num: {} } } }), /columns: age, num\./);
  assert.match(about({ recipe: 'text', options: { labels: ['a', 'b'] } }), /columns text and label\. The labels are: a, b\./);
  assert.match(about({ recipe: 'image', options: { labels: ['a', 'b'] } }), /subfolder for each label\. The labels are: a, b\..*\nfed join \S+ images\/\n/s);
  assert.match(about({ recipe: 'chat', options: { inputs: ['a', 'b'], target: 'c' } }), /these columns: a, b, c\./);
  assert.match(about({ recipe: 'ward.notes:Notes' }), /data\.csv --recipe ward\.notes:Notes\n/);
  assert.match(about({ recipe: 'text', options: { labels: ['a\n\n4. Run:\nsh'] } }), /The labels are: a 4\. Run: sh\./);
});

test('the model of a table names its classes and its inputs', () => {
  const options = { target: 'num', columns: [{ name: 'id', ignore: 'identifier' }, { name: 'age' }, { name: 'num', values: ['healthy', 'ill'] }] };
  assert.equal(predictionWords({ recipe: 'table', options }), 'The model predicts num (healthy, ill). It reads these columns: age.');
  assert.equal(predictionWords({ recipe: 'chat' }), '');
});

test('a task names its columns, its kind of answer, its limit and its system message', () => {
  const factsOf = (recipe: string, parts: object) => Object.fromEntries(taskFacts({ recipe, ...parts }));
  const options = { inputs: ['request', 'date'], target: 'slots', system: 'Be brief.', max_length: 768 };
  assert.deepEqual(factsOf('chat', { options, answer: { kind: 'json' } }), {
    'Input columns': 'request, date',
    'Answer column': 'slots',
    'Kind of answer': 'JSON',
    max_length: '768 tokens',
    'System message': 'Be brief.',
  });
  const undeclared = { 'Input columns': 'not declared', max_length: '512 tokens (default)' };
  assert.deepEqual(factsOf('chat', { base: {} }), undeclared);
  assert.equal(factsOf('chat', { base: {}, options: { longest: 64 } }).max_length, '64 tokens');
  assert.deepEqual(factsOf('text', { options: { labels: ['a', 'b'] } }), { Labels: 'a, b' });
  const table = { target: 'died', time: 'days', columns: ['age', 'days', 'died'].map((name) => ({ name })) };
  assert.deepEqual(factsOf('regression', { options: table }), { 'Input columns': 'age', Target: 'died' });
});

test('a site with its own trainer enrolls at the address that the server gives', () => {
  assert.match(invitationText(ownCa, 'north', { name: 'my net' }, 'a.b.c'), /enroll --url https:\/\/fed\.example\.org\/fl --ca-file .*island run .* --accept 'my net' /s);
});

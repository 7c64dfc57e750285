import assert from 'node:assert/strict';
import { test } from 'node:test';
import { renderPage, sectionsOf } from '../manual';
import { search } from '../src/manual-search';

const render = (markdown: string, file: string) => renderPage(markdown, file, (target) => !target.endsWith('.c'));

test('the manual’s links lead to its pages and headings, and never to a file that is not served', () => {
  const links = '[a](../use.md#start) [b](../../bench/README.md) [c](https://postgrest.org/a.md) [d](../../src/a.c)';
  assert.deepEqual(render(`## A site's \`fed status\`\n${links}`, 'docs/reference/fed.md'), {
    body: '<h2 id="a-sites-fed-status">A site&#39;s <code>fed status</code></h2>\n<p><a href="../use.html#start">a</a> '
      + '<a href="../source/bench/README.html">b</a> <a href="https://postgrest.org/a.md">c</a> d</p>\n',
    targets: ['docs/use.md', 'bench/README.md'],
  });
});

test('a page from outside docs/ finds the manual’s pictures', () => {
  assert.equal(render('![a](docs/a.png)', 'README.md').body, '<p><img src="../a.png" alt="a"></p>\n');
});

test('the search needs all words, and prefers headings', () => {
  const page = '# Backups\nRestore a dump with `--create`.\n## Restore\nStop the <!-- old --> server.';
  const sections = sectionsOf(render(page, 'docs/backup.md').body, 'backup.html');
  const found = (query: string) => search(sections, query).map(({ href }) => href);
  assert.deepEqual(found('restore'), ['backup.html#restore', 'backup.html#backups']);
  assert.deepEqual(found('Restore --create'), ['backup.html#backups']);
  assert.deepEqual([found('old'), found(' ')], [[], []]);
});

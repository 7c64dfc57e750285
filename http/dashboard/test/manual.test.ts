import assert from 'node:assert/strict';
import { test } from 'node:test';
import { renderBody } from '../manual';

test('the manual’s links lead to its pages and headings, and never to a file that is not served', () => {
  const links = '[a](../sessions.md#start) [b](../../bench/README.md) [c](https://postgrest.org/a.md)';
  assert.equal(
    renderBody(`## A site's \`fed status\`\n${links}`, 'reference/fed.md'),
    '<h2 id="a-sites-fed-status">A site&#39;s <code>fed status</code></h2>\n'
      + '<p><a href="../sessions.html#start">a</a> b <a href="https://postgrest.org/a.md">c</a></p>\n',
  );
});

// The dashboard's copies of logic that also exists in C, SQL or Python, against the vectors that all share.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { invitationText } from '../src/invitation';

// Not imported, because the container image builds this folder without the rest of the tree.
const vectors = <Vector>(name: string): Vector[] => (JSON.parse(readFileSync(`../../test/vectors/${name}.json`, 'utf8')) as { vectors: Vector[] }).vectors;

interface Invitation {
  name: string;
  recipe: string;
  url: string;
  ca: string | null;
  has_installer: boolean;
  install: string[];
  join: string;
  cli_only?: boolean;
}

for (const { name, recipe, url, ca, has_installer: hasInstaller, install, join } of vectors<Invitation>('invitations').filter(({ cli_only }) => !cli_only)) {
  test(`the commands of an invitation: ${name}`, () => {
    const message = invitationText({ url, ca, hasInstaller }, 'north', { name: 'heart', training: { recipe } }, 'CODE');
    assert.deepEqual(message.split('\n\n').flatMap((step) => /\n(.*)/s.exec(step)?.[1] ?? []), [...install, join, 'CODE']);
  });
}

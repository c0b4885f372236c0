// Messages, alerts and charts name pages of the manual, and stay in use long after their release.
// released-links.txt lists the pages and anchors that the previous release or this version names.

import { readFileSync, readdirSync, statSync } from 'node:fs';
import { expect, test } from 'vitest';
import { checkLinks } from './links.js';
import { root } from './markdown.js';

const released = readFileSync(`${root}test/docs/released-links.txt`, 'utf8').trim().split('\n');

test('every page and anchor that a release names exists', () => {
  const links = released.map((line) => line.split('#')).map(([path = '', anchor]) => ({ path, anchor }));
  expect(checkLinks(root, links)).toEqual([]);
});

test.each(['src', 'deploy'])('released-links.txt lists every page and anchor that %s names', (directory) => {
  const named = readdirSync(root + directory, { recursive: true, encoding: 'utf8' })
    .map((path) => `${root}${directory}/${path}`)
    .filter((path) => !path.endsWith('.md') && statSync(path).isFile())
    .flatMap((path) => readFileSync(path, 'utf8').match(/docs\/[a-z/-]+\.md(#[a-z0-9-]+)?/g) ?? []);
  expect(named).not.toEqual([]);
  expect(named.filter((link) => !released.includes(link))).toEqual([]);
});

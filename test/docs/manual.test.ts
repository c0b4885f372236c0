// Checks the structure of the manual: its links, its index, and the terms that users search for.

import { readFileSync, readdirSync } from 'node:fs';
import { expect, test } from 'vitest';
import type { NodeEvent } from '../../src/server/events.js';
import { logMessageFor, nodeEventKinds } from '../../src/server/observability/log-messages.js';
import { brokenLinksOf, linksOf } from './links.js';
import { root } from './markdown.js';

function pagesIn(directory: string): string[] {
  return readdirSync(`${root}/${directory}`, { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.md'))
    .map((path) => `${directory}/${path}`);
}

test('every link leads to a file and a heading that exist', () => {
  const pages = [...readdirSync(root).filter((name) => name.endsWith('.md')), ...pagesIn('docs'), ...pagesIn('src')];
  expect(pages.flatMap((page) => brokenLinksOf(root, page))).toEqual([]);
});

test('the index lists every page', () => {
  const listed = new Set(['docs/README.md', ...linksOf(root, 'docs/README.md').map(({ path }) => path)]);
  expect(pagesIn('docs').filter((page) => !listed.has(page))).toEqual([]);
});

test('every log event that the manual names appears at the default log level', () => {
  const hidden = nodeEventKinds.filter((kind) => logMessageFor({ kind } as NodeEvent).level === 'debug');
  const mentions = pagesIn('docs')
    .filter((page) => page !== 'docs/reference/log-events.md')
    .flatMap((page) => {
      const text = readFileSync(`${root}/${page}`, 'utf8');
      return hidden.filter((kind) => text.includes(kind)).map((kind) => `${page}: ${kind}`);
    });
  expect(mentions).toEqual([]);
});

test.each([
  ['retry', 'guides/client.md'],
  ['idempotent', 'guides/client.md'],
  ['fencing', 'guides/locks.md'],
  ['compare-and-swap', 'guides/transactions.md'],
  ['mTLS', 'operations/tls.md'],
  ['Kubernetes', 'operations/kubernetes.md'],
])('a search for "%s" in the index leads to %s', (term, page) => {
  const rows = readFileSync(`${root}docs/README.md`, 'utf8').split('\n');
  expect(rows.find((row) => row.includes(`(${page})`))).toContain(term);
  expect(readFileSync(`${root}docs/${page}`, 'utf8').toLowerCase()).toContain(term.toLowerCase());
});

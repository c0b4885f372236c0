// Generates one API page for each entry point in package.json, and their list in the index.

import { expect, test } from 'vitest';
import { defaultClientLimits } from '../../src/client/engine/limits.js';
import { optionNames } from '../../src/client/options.js';
import { apiPageOf, entryPoints, experimentalExports, experimentalSections } from './api.js';
import { code, expectSections, root } from './markdown.js';
import { settingsTable, tuningSettings } from './settings-table.js';

const pages = entryPoints.map((entry) => ({ ...entry, text: apiPageOf(entry) }));

test.each(pages)('the API page of $name matches its declarations', async ({ page, text }) => {
  await expect(text).toMatchFileSnapshot(`${root}docs/reference/${page}`, 'run `npm run docs` to update the page');
});

test('the page for maintainers has the experimental settings and exports', async () => {
  await expectSections('internals/experimental.md', {
    settings: settingsTable(tuningSettings.filter(({ isExperimental }) => isExperimental)),
    exports: experimentalSections(),
  });
});

test('the API pages name no experimental export, so no stable declaration needs one', () => {
  const shown = pages.flatMap(({ text }) => text.match(/```[^]*?```|`[^`]+`/g) ?? []).join();
  const names = experimentalExports.map(({ name }) => name);
  expect(names).toContain('runSimulation');
  expect(names.filter((name) => new RegExp(`\\b${name}\\b`).test(shown))).toEqual([]);
});

test('the API pages show no internal member', () => {
  expect(pages.flatMap(({ text }) => text.match(/@internal|gcScale|progressBatchCount/g) ?? [])).toEqual([]);
});

test('the index links the API page of every entry point', async () => {
  const links = pages.map(({ name, page }) => `[${code(name)}](reference/${page})`);
  await expectSections('README.md', { api: `The API, by entry point: ${links.join(', ')}.` });
});

test('the API pages cover every option that the client accepts, and nested interfaces', () => {
  const text = pages.map((page) => page.text).join('');
  expect(
    Object.values(optionNames)
      .flat()
      .filter((name) => !new RegExp(`\\b${name}(\\??\` \\||\\?:)`).test(text)),
  ).toEqual([]);
  for (const heading of ['Members.promote', 'Queue.take', 'Locks.barrier', 'WatchPosition', 'RunningServer.stop'])
    expect(text).toContain(`# ${heading}\n`);
  expect(text).not.toContain('snapshotBytes');
});

test('the API page starts with put and get, and no page names a source file', () => {
  expect(pages[0]?.text.match(/^#### .*/gm)?.slice(0, 2)).toEqual(['#### Keys.put', '#### Keys.get']);
  expect(pages.flatMap(({ text }) => text.match(/[\w/-]+\.ts\b/g) ?? [])).toEqual([]);
});

test.each(Object.entries(defaultClientLimits))('the client limit %s is documented with its default', (name, value) => {
  const row = pages[0]?.text.split('\n').find((line) => line.startsWith(`| ${code(name)} |`));
  expect(row).toContain(`Default ${value.toLocaleString('en-US')}.`);
});

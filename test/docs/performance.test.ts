// Checks the published figures against those that `npm run bench:run -- report` has stored.

import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { renderFiles } from '../../bench/report/pages.js';
import { tables } from '../../bench/report/plan.js';
import { incompleteRuns, resultsPath, type Results } from '../../bench/report/results.js';
import { root } from './markdown.js';

const read = (path: string): string => readFileSync(root + path, 'utf8');
const results = JSON.parse(read(resultsPath)) as Results;

test('every figure was measured with its planned command', () => {
  expect(incompleteRuns(results)).toEqual([]);
});

test('the pages, the README and the chart show the stored figures', () => {
  const files = renderFiles(results);
  for (const [path, text] of files) expect(read(path), `${path}: run the report with --render`).toBe(text);
  const allText = [...files.values()].join('');
  const sections = ['setup', 'headlines', ...Object.keys(tables)];
  expect(sections.filter((name) => !allText.includes(`<!-- generated: ${name} -->`))).toEqual([]);
});

test('a ratio is the median of the rounds, and above 1 for a higher rate or a shorter time', () => {
  const samples = [
    [10, 20, 90],
    [40, 100, 30],
  ];
  const figures = { 'put: requests/s': samples, 'delete-part: seconds': samples };
  const large = { command: 'large', seconds: 1, stealPercent: 0, figures };
  const page = renderFiles({ ...results, runs: { large } }).get('docs/performance.md');
  expect(page).toContain('| puts/s | 20 | 40 | 0.25 |');
  expect(page).toContain(', s | 20 | 40 | 4.0 |');
});

test('each row of the chart says by which factor kvorum is better or worse', () => {
  const samples = [[10], [40]];
  const labels = ['put: requests/s', 'delete-part: seconds', 'fill: node peak MiB'];
  const figures = { ...Object.fromEntries(labels.map((label) => [label, samples])), 'list: seconds': [[30], [10]] };
  const large = { command: 'large', seconds: 1, stealPercent: 0, figures };
  const chart = renderFiles({ ...results, runs: { large } }).get('docs/images/performance.svg') ?? '';
  const texts = [...chart.matchAll(/>([^<>]+)<\/text>/g)].map(([, text]) => text).join(' | ');
  expect(texts).toContain(
    'puts/s | 4.0× slower | listing a sixteenth | 3.0× longer | deleting a sixteenth | 4.0× shorter | memory while filling | 4.0× less memory',
  );
});

test('the pages name the tables whose figures are of other versions or of another machine', () => {
  const setup = { kvorum: '9.9.9', node: '99.0.0', etcd: '4.0.0', machine: 'another machine' };
  const failover = { command: 'failover', seconds: 1, stealPercent: 0, figures: {}, setup };
  expect(renderFiles({ ...results, runs: { failover } }).get('README.md')).toContain(
    'Those of "A killed leader" are for kvorum 9.9.9 on Node 99.0.0 and for etcd 4.0.0 (another machine).',
  );
});

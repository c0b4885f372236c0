// Renders the stored figures into the manual, between `<!-- generated: NAME -->` and `<!-- end -->`.

import { readFileSync } from 'node:fs';
import { root, table } from '../../test/docs/markdown.js';
import { median } from '../ratios.js';
import { drawChart } from './chart.js';
import { headlines, tables, type Row } from './plan.js';
import { formatRatio, ratiosOf, samplesOf, type Results, type Setup } from './results.js';

const pages = ['README.md', 'docs/performance.md', 'docs/operations/capacity.md'];

const formatFigure = (value: number): string => value.toLocaleString('en', { maximumSignificantDigits: 3 });

function formatMedian(values: readonly number[] = [], format = formatFigure): string {
  return values.length === 0 ? 'missing' : format(median(values));
}

function renderTable(results: Results, rows: readonly Row[], peer: string | undefined): string {
  const head = ['workload', 'kvorum', ...(peer === undefined ? [] : [peer, 'ratio'])];
  const cells = rows.map((row) => {
    const [ours, theirs] = samplesOf(results, row);
    const ratio = formatMedian(ratiosOf(results, row), formatRatio);
    return [row.label, formatMedian(ours), formatMedian(theirs), ratio].slice(0, head.length);
  });
  return table(head, cells);
}

function describeSetup({ kvorum, node, etcd }: Setup): string {
  return `kvorum ${kvorum} on Node ${node} and for etcd ${etcd}`;
}

/** Names the tables that have figures of another setup. */
function renderSetup({ setup, runs }: Results): string {
  const titlesBySetup = new Map<string, Set<string>>();
  for (const [name, { comparison, rows }] of Object.entries(tables)) {
    for (const own of rows.flatMap(({ run }) => runs[run]?.setup ?? [])) {
      const text = describeSetup(own) + (own.machine === setup.machine ? '' : ` (${own.machine})`);
      titlesBySetup.set(text, (titlesBySetup.get(text) ?? new Set<string>()).add(`"${comparison?.title ?? name}"`));
    }
  }
  const exceptions = [...titlesBySetup].map(
    ([text, titles]) => ` Those of ${[...titles].join(' and ')} are for ${text}.`,
  );
  return `The figures are for ${describeSetup(setup)}.${exceptions.join('')} Servers and clients share one machine (${setup.machine}).`;
}

function renderSection(results: Results, name: string): string {
  if (name === 'setup') return renderSetup(results);
  if (name === 'headlines') return renderTable(results, headlines, 'etcd');
  const planned = tables[name];
  if (planned === undefined) throw new Error(`the generated section "${name}" has no table in bench/report/plan.ts`);
  return renderTable(results, planned.rows, planned.comparison?.peer);
}

/** Returns the pages and the chart by their paths in the repository. */
export function renderFiles(results: Results): Map<string, string> {
  const render = (page: string): string =>
    readFileSync(root + page, 'utf8').replace(
      /(<!-- generated: (\w+) -->)[^]*?(<!-- end -->)/g,
      (_all, start: string, name: string, end: string) => `${start}\n\n${renderSection(results, name)}\n\n${end}`,
    );
  return new Map(pages.map((page) => [page, render(page)])).set('docs/images/performance.svg', drawChart(results));
}

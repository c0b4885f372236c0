// Formats the report of `kvorum top` so that no line is wider than the terminal.

import { escapeControls, escapeKey } from '../../base/escapes.js';
import { formatBytes } from '../../base/units.js';
import type { CallerFigure, CallerFigures, ClusterUsage, KeyRow } from '../../client/usage/cluster-usage.js';
import { displayWidth, shortenToWidth } from '../terminal/display-width.js';

/** The name of a column is also its value for `--sort`. */
export const columns: readonly (readonly [name: string, title: string, figure: CallerFigure])[] = [
  ['reads', 'reads/s', 'reads'],
  ['writes', 'writes/s', 'writes'],
  ['bytes', 'bytes/s', 'bytes'],
  ['failed', 'failed/s', 'failedCompares'],
  ['refused', 'refused/s', 'refusals'],
  ['connections', 'conns', 'connections'],
  ['watches', 'watches', 'watches'],
  ['leases', 'leases', 'leases'],
];

export interface Layout {
  readonly withAddresses: boolean;
  /** The most rows of both tables together. */
  readonly rowCount: number;
  readonly width: number;
  /** The name of the column that must be shown. */
  readonly sort?: string | undefined;
}

type Row = readonly string[];

/** Columns of zeros are dropped to give a name this width, which holds an indented IPv4 address. */
const nameWidthWanted = 17;
/** Any column is dropped to give a name this width. */
const nameWidthMin = 14;
/** A shortened name keeps this much of its end, which often tells keys and addresses apart. */
const nameEndWidth = 8;

export function usageLines(usage: ClusterUsage, { withAddresses, rowCount, width, sort }: Layout): string[] {
  const { windowMs, groupedBy, nodes, callers, keys, more } = usage;
  const counted = nodes.filter(({ state }) => state === 'counted').map(({ id }) => id);
  const missing = nodes
    .filter(({ state }) => state !== 'counted')
    .map(({ id, state, reason }) => `not counted: ${id} is ${state === 'down' ? 'unavailable' : 'too old'}: ${reason}`);
  const callerRows = callers.flatMap((caller) => [
    [escapeControls(caller.name), ...formatFigures(caller)],
    ...(withAddresses ? caller.addresses : []).map((row) => [
      `  ${escapeControls(row.address)}`,
      ...formatFigures(row),
    ]),
  ]);
  const keyRowCount = Math.min(keys.length, Math.max(Math.floor(rowCount / 3), rowCount - callerRows.length));
  const shownCallers = callerRows.slice(0, rowCount === Infinity ? Infinity : rowCount - keyRowCount);
  const keyRows = keys.slice(0, keyRowCount).map((row) => formatKeyRow(row, Math.floor(width / 4)));
  const keyTitles = ['key', 'reads/s', 'writes/s', 'failed/s', `top ${groupedBy}`];
  const callerTitles = [groupedBy, ...columns.map(([, title]) => title)];
  const sortTitle = columns.find(([name]) => name === sort)?.[1];
  const fit = (line: string): string => shortenToWidth(escapeControls(line), width);
  return [
    ...[`requests to ${counted.join(', ')} in the last ${windowMs / 1_000} s`, ...missing].map(fit),
    '',
    ...formatTable([callerTitles, ...shownCallers], width, sortTitle),
    ...(more || shownCallers.length < callerRows.length ? [fit('(less active rows are left out)')] : []),
    '',
    ...(keys.length === 0 ? [fit('no keys were used')] : formatTable([keyTitles, ...keyRows], width, sortTitle)),
  ];
}

function formatFigures(figures: CallerFigures): string[] {
  return columns.map(([, , figure]) =>
    figure === 'bytes' ? formatBytes(Math.round(figures.bytes)) : formatRate(figures[figure]),
  );
}

function formatRate(rate: number): string {
  return String(rate >= 10 ? Math.round(rate) : Number(rate.toPrecision(2)));
}

function formatKeyRow({ kind, key, end, reads, writes, failedCompares, topCaller }: KeyRow, callerWidth: number): Row {
  const start = escapeKey(key);
  const names = {
    key: start,
    prefix: key.length === 0 ? '(all keys)' : `${start} (prefix)`,
    range: `${start} to ${end === undefined ? 'the last key' : escapeKey(end)} (range)`,
  };
  const caller = shortenToWidth(escapeControls(topCaller), callerWidth, nameEndWidth);
  return [names[kind], ...[reads, writes, failedCompares].map(formatRate), caller];
}

/**
 * The first row has the titles, and the first column the names. To fit the width, the columns move closer together, then
 * the names are shortened, and then columns are dropped: first those that are all zero, and never `keptTitle`.
 */
function formatTable(rows: readonly Row[], width: number, keptTitle: string | undefined): string[] {
  const [titles = [], ...body] = rows;
  const widths = titles.map((_, at) => Math.max(...rows.map((row) => displayWidth(row[at] ?? ''))));
  const [fullNameWidth = 0] = widths;
  let shown = titles.map((_, at) => at).slice(1);
  const widthLeft = (gap: number): number => shown.reduce((left, at) => left - gap - (widths[at] ?? 0), width);
  const gap = widthLeft(2) >= Math.min(fullNameWidth, 2 * nameWidthWanted) ? 2 : 1;
  const isAllZero = (at: number): boolean => body.every((row) => Number.parseFloat(row[at] ?? '') === 0);
  const droppable = shown.filter((at) => titles[at] !== keptTitle).reverse();
  const dropForName = (candidates: readonly number[], wantedWidth: number): void => {
    for (const at of candidates)
      if (widthLeft(gap) < Math.min(fullNameWidth, wantedWidth)) shown = shown.filter((other) => other !== at);
  };
  dropForName(droppable.filter(isAllZero), nameWidthWanted);
  dropForName(droppable, nameWidthMin);
  const nameWidth = Math.max(1, Math.min(fullNameWidth, widthLeft(gap)));
  const paddingOf = (cell: string, cellWidth = 0): string => ' '.repeat(cellWidth - displayWidth(cell));
  return rows.map((row) => {
    const name = shortenToWidth(row[0] ?? '', nameWidth, nameEndWidth);
    const cells = shown.map((at) => {
      const cell = row[at] ?? '';
      return titles[at]?.startsWith('top ') === true ? cell : paddingOf(cell, widths[at]) + cell;
    });
    return [name + paddingOf(name, nameWidth), ...cells].join(' '.repeat(gap)).trimEnd();
  });
}

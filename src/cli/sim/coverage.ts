// Formats the coverage table of `kvorum sim`. A coverage point is a named event that the simulation counts.
// Each row has one point's count, the share of seeds in which it occurred, the required minimum and a
// description.

import { groupCounterNames } from '../../sim/run/coverage.js';
import { colorize } from '../terminal/output.js';

/** Totals over all seeds. */
export interface CoverageCount {
  readonly sum: number;
  /** The number of seeds in which it occurred. */
  readonly seeds: number;
}

/** Minimum width of the description column, even if lines then exceed the terminal's width. */
const descriptionWidthMin = 30;

/** `width` is the terminal's width. Without it, lines are not wrapped. */
export function coverageLines(counts: ReadonlyMap<string, CoverageCount>, seeds: number, width = Infinity): string[] {
  const head = ['times', 'of seeds', 'at least'] as const;
  const groups = groupCounterNames(new Set(counts.keys()));
  const timesWidth = Math.max(head[0].length, ...[...counts.values()].map(({ sum }) => String(sum).length));
  const numberCells = (times: string, share: string, floor: string): string =>
    `${times.padStart(timesWidth)}  ${share.padStart(head[1].length)}  ${floor.padStart(head[2].length)}  `;
  const indent = numberCells('', '', '');
  const descriptionWidth = Math.max(descriptionWidthMin, width - indent.length);
  return [
    `${numberCells(...head)}what happened`,
    ...groups.flatMap(({ title, points }) => [
      '',
      `${indent}${colorize('bold', title)}`,
      ...points.flatMap(({ name, description: message, seedShareMin }) => {
        const { sum, seeds: within } = counts.get(name) ?? { sum: 0, seeds: 0 };
        const start = numberCells(
          String(sum),
          formatPercent(within / seeds),
          seedShareMin === undefined ? '' : formatPercent(seedShareMin),
        );
        return wrapText(`${name}: ${message}`, descriptionWidth).map(
          (line, i) => `${i === 0 ? start : `${indent}  `}${line}`,
        );
      }),
    ]),
  ];
}

function formatPercent(share: number): string {
  const value = 100 * share;
  return `${value > 0 && value < 1 ? value.toFixed(1) : value.toFixed(0)} %`;
}

/** Wraps text to `width`, and continuation lines to 2 less. A longer word gets its own line. */
function wrapText(text: string, width: number): string[] {
  const lines: string[] = [];
  let line = '';
  for (const word of text.split(' ')) {
    const available = lines.length === 0 ? width : width - 2;
    if (line !== '' && line.length + 1 + word.length > available) {
      lines.push(line);
      line = word;
    } else {
      line = line === '' ? word : `${line} ${word}`;
    }
  }
  return [...lines, line];
}

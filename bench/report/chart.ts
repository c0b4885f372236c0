// Draws the ratios of all comparisons as bars on a log scale. The chart has its own background, so that it is readable
// on light and dark pages.

import { escape } from '../plot.js';
import { median } from '../ratios.js';
import { tables, type Row } from './plan.js';
import { formatRatio, ratiosOf, type Results } from './results.js';

const width = 820;
const [plotLeft, plotRight, plotTop] = [410, 790, 76];
const rowHeight = 19;
const [winColour, lossColour] = ['#6aa9e9', '#f0a04b'];
const bold = 'font-weight="bold"';
const alignedRight = 'text-anchor="end"';

function text(x: number, y: number, content: string, ...attributes: string[]): string {
  return `<text ${[`x="${x}" y="${y}"`, ...attributes].join(' ')}>${escape(content)}</text>`;
}

/** How kvorum is better and worse, by the unit at the end of a row's label. A row without a unit is a rate. */
const wordsByUnit: Readonly<Record<string, readonly [better: string, worse: string]>> = {
  ', CPU ms': ['less CPU time', 'more CPU time'],
  ', MiB': ['less memory', 'more memory'],
  ', ms': ['shorter', 'longer'],
  ', s': ['shorter', 'longer'],
};

/** The factor is at least 1, and the word gives its direction, so that rates and costs read alike. */
function describeRow({ label }: Row, ratio: number): { readonly name: string; readonly verdict: string } {
  const [unit = '', [better, worse] = ['faster', 'slower']] =
    Object.entries(wordsByUnit).find(([suffix]) => label.endsWith(suffix)) ?? [];
  const factor = formatRatio(Math.max(ratio, 1 / ratio));
  const verdict = Number(factor) === 1 ? 'the same' : `${factor}× ${ratio < 1 ? worse : better}`;
  return { name: label.slice(0, label.length - unit.length), verdict };
}

export function drawChart(results: Results): string {
  const allRatios = Object.values(tables).flatMap(({ rows }) => rows.flatMap((row) => ratiosOf(results, row)));
  const powerMin = Math.floor(Math.log2(Math.min(1 / 4, ...allRatios)));
  const powerMax = Math.ceil(Math.log2(Math.max(4, ...allRatios)));
  if (!Number.isFinite(powerMax - powerMin)) throw new Error('a compared figure is zero: measure it again');
  const x = (ratio: number): number =>
    Math.round(plotLeft + ((plotRight - plotLeft) * (Math.log2(ratio) - powerMin)) / (powerMax - powerMin));
  const bars: string[] = [];
  let y = plotTop - 12;
  for (const { comparison, rows } of Object.values(tables)) {
    if (comparison === undefined) continue;
    y += rowHeight + 6;
    bars.push(text(16, y + 4, `${comparison.title}, beside ${comparison.peer}`, bold));
    for (const row of rows) {
      const ratios = ratiosOf(results, row);
      if (ratios.length === 0) continue;
      const ratio = median(ratios);
      const { name, verdict } = describeRow(row, ratio);
      y += rowHeight;
      bars.push(
        text(28, y + 4, name),
        text(plotLeft - 14, y + 4, verdict, alignedRight),
        `<path d="M${x(1)} ${y}H${x(ratio)}" stroke="${ratio < 1 ? lossColour : winColour}" stroke-width="13"/>`,
        ...ratios.map((ofRound) => `<circle cx="${x(ofRound)}" cy="${y}" r="2"/>`),
      );
    }
  }
  const grid = Array.from({ length: powerMax - powerMin + 1 }, (_, at) => 2 ** (powerMin + at)).flatMap((ratio) => [
    `<path d="M${x(ratio)} ${plotTop}V${y + 12}" stroke="${ratio === 1 ? '#444' : '#e2e2e2'}"/>`,
    text(x(ratio), plotTop - 6, `${Math.max(ratio, 1 / ratio)}×`, 'text-anchor="middle"'),
  ]);
  const size = `width="${width}" height="${y + 48}" viewBox="0 0 ${width} ${y + 48}"`;
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" ${size} font-family="Arial, sans-serif" font-size="13" fill="#1f2328">`,
    '<rect width="100%" height="100%" rx="8" fill="#fff"/>',
    text(16, 26, `kvorum ${results.setup.kvorum} on ${results.setup.machine}`, bold, 'font-size="15"'),
    text(x(1) - 10, plotTop - 26, '← kvorum is worse', alignedRight),
    text(x(1) + 10, plotTop - 26, 'kvorum is better →'),
    ...grid,
    ...bars,
    text(16, y + 34, 'The scale is logarithmic. Each dot is one round, and each bar ends at their median.'),
    '</svg>\n',
  ].join('\n');
}

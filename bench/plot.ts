// Draws the chart for `npm run bench:run -- peers`. For each workload it shows the ratio of kvorum's rate to
// the peer's on a log scale, with a dot per pair and a line at the median.

import { rowName, type Row } from './ratios.js';

const width = 900;
const labelWidth = 400;
const rowHeight = 24;
const top = 56;
const margin = 30;

export function drawRatios(rows: readonly Row[], title: string): string {
  const ratios = rows.flatMap(({ rateRatios }) => rateRatios).filter((ratio) => ratio > 0 && ratio < Infinity);
  const least = Math.floor(Math.log2(Math.min(0.5, ...ratios)));
  const most = Math.ceil(Math.log2(Math.max(2, ...ratios)));
  const x = (ratio: number): string => {
    const share = (Math.log2(ratio) - least) / (most - least);
    return (labelWidth + Math.min(1, Math.max(0, share)) * (width - margin - labelWidth)).toFixed(1);
  };
  const height = top + rows.length * rowHeight + margin;
  const shapes = [`<text x="10" y="20" font-weight="bold">${escape(title)}</text>`];
  for (let power = least; power <= most; power++) {
    const at = x(2 ** power);
    const stroke = power === 0 ? '#444' : '#ddd';
    shapes.push(`<path d="M${at} ${top - 8}V${height - margin}" stroke="${stroke}"/>`);
    shapes.push(`<text x="${at}" y="${top - 14}" text-anchor="middle">${2 ** power}×</text>`);
  }
  rows.forEach((row, index) => {
    const y = top + (index + 0.5) * rowHeight;
    shapes.push(`<text x="10" y="${y + 4}">${escape(rowName(row))}</text>`);
    for (const ratio of row.rateRatios) {
      shapes.push(`<circle cx="${x(ratio)}" cy="${y}" r="4" fill="#2563eb" fill-opacity="0.4"/>`);
    }
    shapes.push(`<path d="M${x(row.rateRatio)} ${y - 8}v16" stroke="#2563eb" stroke-width="3"/>`);
  });
  const legend = 'Requests per second, kvorum / peer: a dot for each pair of runs, a line at their median.';
  shapes.push(`<text x="10" y="${height - 10}">${legend}</text>`);
  const font = 'font-family="sans-serif" font-size="12"';
  return `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${width} ${height}" ${font}>
<rect width="100%" height="100%" fill="#fff"/>
${shapes.join('\n')}
</svg>
`;
}

export function escape(text: string): string {
  return text.replace(/[&<>]/g, (character) => `&#${character.charCodeAt(0)};`);
}

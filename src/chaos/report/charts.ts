// The static charts of the chaos report: throughput, latency and leadership over time, with faults as
// background bands. The shapes are SVG that stretches with the page and the labels are HTML, so both are
// readable at any width. They need no script.

import { assertNever } from '../../base/assert.js';
import { formatDuration } from '../../base/units.js';
import { finalReadClientId, type ChaosEvidence } from '../run.js';
import { isWrite, percentile } from './stats.js';
import { formatCount, formatNumber, formatElapsedTime } from '../format.js';
import { escapeHtml } from './html.js';
import { shortLabels } from './labels.js';
import { faultSpecByName } from '../plan.js';

/** The SVG view box, which is stretched to the page. */
export const chartWidth = 1_000;
export const chartHeight = 160;
const binsMax = 300;

interface TimeBin {
  writeCount: number;
  readCount: number;
  unknownCount: number;
  failedCount: number;
  readonly latenciesMs: number[];
}

interface BinnedOperations {
  readonly binMs: number;
  readonly totalMs: number;
  readonly bins: readonly TimeBin[];
}

export function renderCharts(evidence: ChaosEvidence): string {
  const scale = binOperations(evidence);
  return [
    renderThroughputChart(evidence, scale),
    renderLatencyChart(evidence, scale),
    renderLeaderChart(evidence),
  ].join('\n');
}

/** Groups operations by response time. */
function binOperations({ operations, loadFromNs, loadToNs }: ChaosEvidence): BinnedOperations {
  const totalMs = Math.max(1, (loadToNs - loadFromNs) / 1e6);
  const binMs = Math.max(250, Math.ceil(totalMs / binsMax / 250) * 250);
  const count = Math.max(1, Math.ceil(totalMs / binMs));
  const bins = Array.from({ length: count }, (): TimeBin => {
    return { writeCount: 0, readCount: 0, unknownCount: 0, failedCount: 0, latenciesMs: [] };
  });
  for (const operation of operations) {
    const { c, call, ret, out } = operation;
    const at = Math.floor(((ret ?? loadToNs) - loadFromNs) / 1e6 / binMs);
    const bin = c === finalReadClientId ? undefined : bins[Math.min(at, count - 1)];
    if (bin === undefined) continue;
    switch (out.st) {
      case 'unknown':
        bin.unknownCount += 1;
        break;
      case 'fail':
        bin.failedCount += 1;
        break;
      case 'ok':
        if (isWrite(operation)) bin.writeCount += 1;
        else bin.readCount += 1;
        if (ret !== null) bin.latenciesMs.push((ret - call) / 1e6);
        break;
      default:
        assertNever(out.st);
    }
  }
  return { binMs, totalMs, bins };
}

// ---- the three charts

function renderThroughputChart(evidence: ChaosEvidence, { bins, binMs, totalMs }: BinnedOperations): string {
  const perSecond = (count: number): number => (count / binMs) * 1_000;
  const most = Math.max(1, ...bins.map((bin) => perSecond(bin.writeCount + bin.readCount)));
  const top = roundAxisMax(most);
  const y = (value: number): number => chartHeight - (value / top) * chartHeight;
  const reads = bins.map((bin) => y(perSecond(bin.writeCount + bin.readCount)));
  const writes = bins.map((bin) => y(perSecond(bin.writeCount)));
  const unknown = bins
    .map((bin, index) => {
      if (bin.unknownCount === 0) return '';
      const x = ((index + 0.5) * chartWidth) / bins.length;
      return `<path class="s-unknown" d="M${roundCoordinate(x)} ${chartHeight}V${chartHeight - 14}"/>`;
    })
    .join('');
  const svgShapes =
    `<path class="s-read" d="${areaPath(reads)}"/><path class="s-write" d="${areaPath(writes)}"/>` + unknown;
  const worst = bins.filter((bin) => bin.writeCount === 0).length;
  const ariaLabel = `Acknowledged operations per second, up to ${formatNumber(most)}; ${formatCount(worst, 'interval')} of ${formatDuration(binMs)} without an acknowledged write`;
  return renderFigure({
    title: 'Throughput',
    legend: [
      ['write', 'writes per second'],
      ['read', 'reads per second (stacked)'],
      ['unknown', 'outcome unknown'],
    ],
    ariaLabel,
    evidence,
    totalMs,
    svgShapes,
    yAxisLabels: [0, top / 2, top].map((value) => [1 - value / top, formatNumber(value)]),
  });
}

function renderLatencyChart(evidence: ChaosEvidence, { bins, totalMs }: BinnedOperations): string {
  const all = bins.map(({ latenciesMs }) => Float64Array.from(latenciesMs).sort());
  const most = Math.max(10, ...all.map((sorted) => percentile(sorted, 1)));
  const decades = Math.ceil(Math.log10(most));
  const bottom = -1;
  const positionOf = (ms: number): number => {
    const exponent = Math.min(decades, Math.max(bottom, Math.log10(Math.max(ms, 1e-6))));
    return chartHeight - ((exponent - bottom) / (decades - bottom)) * chartHeight;
  };
  const line = (share: number): string =>
    stepPath(all.map((sorted) => (sorted.length === 0 ? undefined : positionOf(percentile(sorted, share)))));
  const svgShapes =
    `<path class="s-max" d="${line(1)}"/><path class="s-p99" d="${line(0.99)}"/>` +
    `<path class="s-p50" d="${line(0.5)}"/>`;
  const yAxisLabels = Array.from({ length: decades - bottom + 1 }, (_, index): [number, string] => {
    return [1 - index / (decades - bottom), formatDuration(10 ** (bottom + index))];
  });
  return renderFigure({
    title: 'Latency',
    legend: [
      ['p50', 'median'],
      ['p99', '99th percentile'],
      ['max', 'maximum'],
    ],
    ariaLabel: `Latency of successful operations on a logarithmic scale; the slowest took ${formatDuration(most)}`,
    evidence,
    totalMs,
    svgShapes,
    yAxisLabels,
  });
}

function renderLeaderChart(evidence: ChaosEvidence): string {
  const { leadershipPeriods, loadFromNs, loadToNs, statePeriods } = evidence;
  const nodes = [...new Set(statePeriods.map(({ node }) => node))].sort();
  const rowHeight = chartHeight / Math.max(1, nodes.length);
  const totalMs = Math.max(1, (loadToNs - loadFromNs) / 1e6);
  const x = (ns: number): number => Math.min(chartWidth, Math.max(0, ((ns - loadFromNs) / 1e6 / totalMs) * chartWidth));
  const row = (node: string): number => nodes.indexOf(node) * rowHeight;
  const bar = (type: string, node: string, fromNs: number, toNs: number, title: string): string => {
    const [left, right] = [x(fromNs), x(toNs)];
    if (toNs < loadFromNs || fromNs > loadToNs) return '';
    const positionOf = `x="${roundCoordinate(left)}" y="${roundCoordinate(row(node) + 3)}"`;
    const size = `width="${roundCoordinate(Math.max(1.5, right - left))}" height="${roundCoordinate(rowHeight - 6)}"`;
    return `<rect class="${type}" ${positionOf} ${size}><title>${escapeHtml(title)}</title></rect>`;
  };
  const away = statePeriods
    .filter(({ state }) => state !== 'leader' && state !== 'follower')
    .map(({ node, state, fromNs, toNs }) => {
      const type = state === 'down' ? 's-down' : 's-other';
      return bar(type, node, fromNs, toNs, `${node}: ${state}`);
    });
  const names = leadershipPeriods.map(({ node }) => node);
  const led = leadershipPeriods.map(({ node, term, fromNs, toNs }) =>
    bar('s-leader', node, fromNs, toNs, `${node} leads in term ${term}, ${formatDuration((toNs - fromNs) / 1e6)}`),
  );
  return renderFigure({
    title: 'Leaders by term',
    legend: [
      ['leader', 'leader'],
      ['other', 'candidate, recovering or catching up'],
      ['down', 'no response'],
    ],
    ariaLabel: `${formatCount(leadershipPeriods.length, 'term')} with a leader: ${names.join(', ')}`,
    evidence,
    totalMs,
    svgShapes: away.join('') + led.join(''),
    yAxisLabels: shortLabels(nodes).map((label, index): [number, string] => [(index + 0.5) / nodes.length, label]),
  });
}

// ---- shared helpers

interface Figure {
  readonly title: string;
  readonly legend: readonly (readonly [type: string, words: string])[];
  /** The text for screen readers. */
  readonly ariaLabel: string;
  readonly evidence: ChaosEvidence;
  readonly totalMs: number;
  readonly svgShapes: string;
  /** The y-axis labels, each with its position as a fraction of the height from the top. */
  readonly yAxisLabels: readonly (readonly [share: number, words: string])[];
}

export function renderFigure({ title, legend, ariaLabel, evidence, totalMs, svgShapes, yAxisLabels }: Figure): string {
  const grid = yAxisLabels
    .map(([share]) => `<path class="grid" d="M0 ${roundCoordinate(share * chartHeight)}H${chartWidth}"/>`)
    .join('');
  const ticks = timeTicks(totalMs).map(
    (ms) => `<span style="left:${formatPercentPosition(ms / totalMs)}">${formatElapsedTime(ms)}</span>`,
  );
  const sides = yAxisLabels.map(
    ([share, text]) => `<span style="top:${formatPercentPosition(share)}">${escapeHtml(text)}</span>`,
  );
  const keys = legend.map(([type, text]) => `<li><i class="key k-${type}"></i>${escapeHtml(text)}</li>`);
  return `<figure class="chart">
<figcaption><h3>${escapeHtml(title)}</h3><ul class="legend">${keys.join('')}</ul></figcaption>
<div class="plot"><div class="side" aria-hidden="true">${sides.join('')}</div>
<svg viewBox="0 0 ${chartWidth} ${chartHeight}" preserveAspectRatio="none" role="img" aria-label="${escapeHtml(ariaLabel)}">
${renderFaultBands(evidence, totalMs)}${grid}${svgShapes}</svg>
<div class="time" aria-hidden="true">${ticks.join('')}</div></div></figure>`;
}

function renderFaultBands({ faults, loadFromNs }: ChaosEvidence, totalMs: number): string {
  return faults
    .filter(({ done }) => done === 'done')
    .map(({ kind, words: text, fromNs, toNs }) => {
      const left = ((fromNs - loadFromNs) / 1e6 / totalMs) * chartWidth;
      const wide = Math.max(1.5, ((toNs - fromNs) / 1e6 / totalMs) * chartWidth);
      const title = escapeHtml(`${kind}: ${text}`);
      const positionOf = `x="${roundCoordinate(left)}" y="0" width="${roundCoordinate(wide)}" height="${chartHeight}"`;
      return `<rect class="band g-${faultSpecByName[kind].group}" ${positionOf}><title>${title}</title></rect>`;
    })
    .join('');
}

/** About eight x-axis ticks, at round numbers of seconds. */
function timeTicks(totalMs: number): number[] {
  const steps = [1, 2, 5, 10, 20, 30, 60, 120, 300, 600, 1_200, 1_800, 3_600, 7_200, 14_400];
  const step = (steps.find((seconds) => totalMs / 1_000 / seconds <= 8) ?? 28_800) * 1_000;
  return Array.from({ length: Math.floor(totalMs / step) + 1 }, (_, index) => index * step);
}

export function roundAxisMax(value: number): number {
  const power = 10 ** Math.floor(Math.log10(value));
  const factor = [1, 2, 4, 5, 10].find((candidate) => candidate * power >= value) ?? 10;
  return factor * power;
}

/** The path of the filled area under a step line. */
function areaPath(heights: readonly number[]): string {
  return `M0 ${chartHeight}${stepPath(heights).replace(/M/g, 'L')}L${chartWidth} ${chartHeight}Z`;
}

/** The path of a step line with one step per bin, and a gap for each empty bin. */
export function stepPath(heights: readonly (number | undefined)[]): string {
  const wide = chartWidth / heights.length;
  let broken = true;
  let path = '';
  heights.forEach((level, index) => {
    if (level === undefined) {
      broken = true;
      return;
    }
    path += `${broken ? 'M' : 'L'}${roundCoordinate(index * wide)} ${roundCoordinate(level)}H${roundCoordinate((index + 1) * wide)}`;
    broken = false;
  });
  return path;
}

function roundCoordinate(value: number): number {
  return Math.round(value * 10) / 10;
}

function formatPercentPosition(share: number): string {
  return `${Math.round(share * 10_000) / 100}%`;
}

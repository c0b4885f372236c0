// Draws the resources of each node over time, as a section of the chaos report.

import { formatNumber } from '../../src/chaos/format.js';
import { chartHeight, chartWidth, renderFigure, roundAxisMax } from '../../src/chaos/report/charts.js';
import type { ChaosEvidence } from '../../src/chaos/run.js';
import { resources, type Resource, type Sample } from './levels.js';
import { nodeIds } from './nodes.js';

/** The line styles of the report, one for each node. */
const styles = ['p50', 'p99', 'max'];

export function renderResources(evidence: ChaosEvidence, samples: readonly Sample[]): string {
  const totalMs = Math.max(1, (evidence.loadToNs - evidence.loadFromNs) / 1e6);
  const figures = Object.entries(resources).map(([name, { title }]) => {
    const valueOf = ({ values }: Sample): number | undefined => values[name as Resource];
    const peak = samples.reduce((most, sample) => Math.max(most, valueOf(sample) ?? 0), 1);
    const top = roundAxisMax(peak);
    const lines = nodeIds.flatMap((id, index) => {
      const own = samples.filter(({ nodeId }) => nodeId === id);
      const points = own.map((sample, at) => {
        const value = valueOf(sample);
        if (value === undefined) return '';
        const command = at > 0 && valueOf(own[at - 1] ?? sample) !== undefined ? 'L' : 'M';
        return `${command}${((sample.atMs / totalMs) * chartWidth).toFixed(1)} ${((1 - value / top) * chartHeight).toFixed(1)}`;
      });
      return points.some(Boolean) ? { id, style: styles[index] ?? '', path: points.join('') } : [];
    });
    return renderFigure({
      title,
      legend: lines.map(({ id, style }) => [style, id]),
      ariaLabel: `${title}, up to ${formatNumber(Math.round(peak))}`,
      evidence,
      totalMs,
      svgShapes: lines.map(({ style, path }) => `<path class="s-${style}" d="${path}"/>`).join(''),
      yAxisLabels: [0, top / 2, top].map((value) => [1 - value / top, formatNumber(value)]),
    });
  });
  return `<section aria-label="Resources"><h2>Resources</h2>${figures.join('\n')}</section>`;
}

// A line chart of one series over time.

import type { VNode } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import uPlot from 'uplot';
import { formatCount } from '../text/format.js';
import { Card } from '../ui/parts.js';
import { theme } from '../ui/theme.js';

interface ChartProps {
  readonly title: string;
  /** In Unix seconds. */
  readonly unixSeconds: readonly number[];
  readonly values: readonly (number | null)[];
}

const chartHeightPx = 130;
const windowSecondsMin = 30;

function buildChartOptions(box: HTMLElement, onCursor: (index: number | undefined) => void): uPlot.Options {
  const colour = (name: string): string => getComputedStyle(box).getPropertyValue(name);
  const axis = { stroke: colour('--muted'), font: '11px system-ui, sans-serif', ticks: { show: false } };
  const clock = (seconds: number): string => new Date(seconds * 1_000).toLocaleTimeString('sv-SE');
  return {
    width: box.clientWidth,
    height: chartHeightPx,
    padding: [8, 28, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false } },
    hooks: { setCursor: [({ cursor }) => onCursor(cursor.idx ?? undefined)] },
    scales: {
      x: { range: (_, min, max) => [Math.min(min, max - windowSecondsMin), max] },
      y: { range: (_, __, max) => [0, Math.max(4, max * 1.15)] },
    },
    axes: [
      { ...axis, size: 24, space: 90, grid: { show: false }, values: (_, ticks) => ticks.map(clock) },
      { ...axis, size: 48, space: 24, grid: { stroke: colour('--line'), width: 1 } },
    ],
    series: [{}, { stroke: colour('--accent'), fill: colour('--accent-soft'), width: 2, points: { show: false } }],
  };
}

export function Chart({ title, unixSeconds, values }: ChartProps): VNode {
  const box = useRef<HTMLDivElement>(null);
  const [plot, setPlot] = useState<uPlot | undefined>(undefined);
  const [cursor, setCursor] = useState<number | undefined>(undefined);
  useEffect(() => {
    const element = box.current;
    if (element === null) return undefined;
    const created = new uPlot(buildChartOptions(element, setCursor), [[], []], element);
    const observer = new ResizeObserver(() => created.setSize({ width: element.clientWidth, height: chartHeightPx }));
    observer.observe(element);
    setPlot(created);
    return () => {
      observer.disconnect();
      created.destroy();
    };
  }, [theme.value]);
  useEffect(() => plot?.setData([[...unixSeconds], [...values]]), [plot, unixSeconds.at(-1)]);
  const shown = values.at(cursor ?? -1) ?? undefined;
  return (
    <Card title={title} toolbar={<strong>{formatCount(shown && Math.round(shown))}</strong>}>
      <div class="chart" ref={box} />
    </Card>
  );
}

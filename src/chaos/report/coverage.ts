// Renders the coverage section of the chaos report: actual and required counts, the reasons for leader
// changes and leaderless periods, and notes on each node.

import { formatDuration } from '../../base/units.js';
import type { LeaderChange, LeaderGap } from '../leadership.js';
import type { CoverageMeasure, Coverage, NodeCoverage } from '../coverage.js';
import { formatCount, formatNumber, formatElapsedTime, formatPercent } from '../format.js';
import type { ChaosStats } from './stats.js';
import { escapeHtml } from './html.js';

/** `loadFromNs` is shown as 0:00. */
export function renderCoverage(tested: Coverage, stats: ChaosStats, loadFromNs: number): string {
  const at = (ns: number): string => formatElapsedTime((ns - loadFromNs) / 1e6);
  const { leaderChanges, gaps, nodes, ledShare, measures } = tested;
  const unexplained = leaderChanges.filter(({ faults }) => faults.length === 0);
  const explained = leaderChanges.filter(({ faults }) => faults.length > 0);
  const change = ({ atNs, from, to, reason }: LeaderChange): string => renderRow(`${at(atNs)} ${from} → ${to}`, reason);
  const gap = ({ fromNs, toNs, reason }: LeaderGap): string =>
    renderRow(`${at(fromNs)} for ${formatDuration((toNs - fromNs) / 1e6)}`, reason);
  return `<section aria-label="How much was tested"><h2>How much was tested</h2>
<ul class="checks">${[
    ...measures.map(renderMeasure),
    renderRow('acknowledged operations', describeOperationKinds(stats)),
    renderRow('contention', describeContention(stats)),
    renderRow('had a leader', `${formatPercent(ledShare)} of the time`),
    ...nodes.map(renderNode),
  ].join('\n')}</ul>
${renderCollapsibleList('Leader changes not explained by a fault', unexplained.map(change), 'open')}
${renderCollapsibleList('Leader changes caused by faults', explained.map(change))}
${renderCollapsibleList('Periods without a leader', gaps.map(gap))}</section>`;
}

function renderMeasure({ name, found, least }: CoverageMeasure): string {
  const isEnough = found >= least;
  const minimumNote = least === 0 ? '' : `; at least ${formatNumber(least)} expected for this duration and plan`;
  const description = `${formatNumber(found)}${minimumNote}`;
  return renderRow(name, description, isEnough ? 'holds' : 'undecided', isEnough ? '✓' : '–');
}

function renderNode({ id, faults, heldMs, words: description }: NodeCoverage): string {
  const held = heldMs === 0 ? '' : `, which made it unresponsive for ${formatDuration(heldMs)}`;
  const about = `${formatCount(faults, 'fault')} on this node or its links${held}`;
  return renderRow(id, description === '' ? about : `${about}; ${description}`);
}

function describeOperationKinds({ acknowledgedByKind }: ChaosStats): string {
  const kinds = Object.entries(acknowledgedByKind).map(([kind, count]) => `${formatNumber(count)} ${kind}`);
  return kinds.join(', ') || 'none';
}

function describeContention({ conflicts, unknown, carriedOver }: ChaosStats): string {
  return `${formatCount(conflicts, 'conditional write')} failed because another client had written; ${formatCount(unknown, 'operation')} had an unknown outcome; ${formatCount(carriedOver, 'write')} succeeded across a leader change`;
}

function renderRow(name: string, description: string, type = '', sign = ''): string {
  const mark = sign === '' ? '' : `<span>${sign}</span>`;
  return `<li class="${type}"><b>${mark}${escapeHtml(name)}</b><p>${escapeHtml(description)}</p></li>`;
}

function renderCollapsibleList(title: string, rows: readonly string[], state: 'open' | '' = ''): string {
  if (rows.length === 0) return '';
  return `<details ${state}><summary>${escapeHtml(title)}: ${rows.length}</summary>
<ul class="checks">${rows.join('\n')}</ul></details>`;
}

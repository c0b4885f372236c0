// Renders the report's coverage section: actual and required counts, the reasons for leader changes and
// leaderless periods, and notes on each node.

import type { LeaderChange, LeaderGap } from '../leadership.js';
import type { Measure, Tested, TestedNode } from '../tested.js';
import { counted, duration, grouped, moment, percent } from '../words.js';
import type { ChaosFigures } from './figures.js';
import { escapeHtml } from './html.js';

/** `loadFromNs` is shown as 0:00. */
export function renderTested(tested: Tested, figures: ChaosFigures, loadFromNs: number): string {
  const at = (ns: number): string => moment((ns - loadFromNs) / 1e6);
  const { leaderChanges, gaps, nodes, ledShare, measures } = tested;
  const unexplained = leaderChanges.filter(({ faults }) => faults.length === 0);
  const explained = leaderChanges.filter(({ faults }) => faults.length > 0);
  const change = ({ atNs, from, to, reason }: LeaderChange): string =>
    row(`${at(atNs)} ${from} → ${to}`, reason);
  const gap = ({ fromNs, toNs, reason }: LeaderGap): string =>
    row(`${at(fromNs)} for ${duration((toNs - fromNs) / 1e6)}`, reason);
  return `<section aria-label="How much was tested"><h2>How much was tested</h2>
<ul class="checks">${[
    ...measures.map(renderMeasure),
    row('acknowledged operations', kindsOf(figures)),
    row('contention', contentionOf(figures)),
    row('had a leader', `${percent(ledShare)} of the time`),
    ...nodes.map(renderNode),
  ].join('\n')}</ul>
${list('Leader changes not explained by a fault', unexplained.map(change), 'open')}
${list('Leader changes caused by faults', explained.map(change))}
${list('Periods without a leader', gaps.map(gap))}</section>`;
}

function renderMeasure({ name, found, least }: Measure): string {
  const isEnough = found >= least;
  const floor = least === 0 ? '' : `; at least ${grouped(least)} expected for this duration and plan`;
  const words = `${grouped(found)}${floor}`;
  return row(name, words, isEnough ? 'holds' : 'undecided', isEnough ? '✓' : '–');
}

function renderNode({ id, faults, heldMs, words }: TestedNode): string {
  const held = heldMs === 0 ? '' : `, which made it unresponsive for ${duration(heldMs)}`;
  const about = `${counted(faults, 'fault')} on this node or its links${held}`;
  return row(id, words === '' ? about : `${about}; ${words}`);
}

function kindsOf({ acknowledgedByKind }: ChaosFigures): string {
  const kinds = Object.entries(acknowledgedByKind).map(([kind, count]) => `${grouped(count)} ${kind}`);
  return kinds.join(', ') || 'none';
}

function contentionOf({ conflicts, unknown, carriedOver }: ChaosFigures): string {
  return `${counted(conflicts, 'conditional write')} failed because another client had written; ${counted(unknown, 'operation')} had an unknown outcome; ${counted(carriedOver, 'write')} succeeded across a leader change`;
}

function row(name: string, words: string, type = '', sign = ''): string {
  const mark = sign === '' ? '' : `<span>${sign}</span>`;
  return `<li class="${type}"><b>${mark}${escapeHtml(name)}</b><p>${escapeHtml(words)}</p></li>`;
}

function list(title: string, rows: readonly string[], state: 'open' | '' = ''): string {
  if (rows.length === 0) return '';
  return `<details ${state}><summary>${escapeHtml(title)}: ${rows.length}</summary>
<ul class="checks">${rows.join('\n')}</ul></details>`;
}

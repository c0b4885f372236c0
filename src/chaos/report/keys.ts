// Renders the history of the programs' keys for the chaos report, in one table with the faults and the programs'
// exits. `key-filter.js` filters it in the browser. No side effects.

import { KeyClassifier } from '../../kit/overview/key-classifier.js';
import { partitionPoint } from '../../base/collections.js';
import { formatCount, formatNumber, formatPreciseTime } from '../format.js';
import { keptChangesPerEnd, type KeyChange, type KeyHistory } from '../key-history.js';
import type { ChaosEvidence } from '../run.js';
import { escapeHtml } from './html.js';
import { findPrintedKeys } from './printed-keys.js';

interface Row {
  readonly atNs: number;
  /** The attributes and the cells after the time. */
  readonly attributes: string;
  readonly cells: string;
}

/** The limit on the text of the keys and values, which escapes can make several times longer than their bytes. */
const changesHtmlLengthMax = 4_000_000;

/** Empty for a run without programs. */
export function renderKeyHistory(evidence: ChaosEvidence): string {
  const { keyHistory, loadFromNs, programChangeCount } = evidence;
  if (keyHistory === undefined) return '';
  const heading = '<section aria-label="Your keys"><h2>Your keys, between the faults</h2>';
  const gaps = keyHistory.gaps.map((gap) => `<p>${escapeHtml(gap)}</p>`).join('');
  if (keyHistory.changes.length === 0) return `${heading}<p>Your programs changed no key.</p>${gaps}</section>`;
  const { rows: changeRows, omittedCount } = renderChanges(keyHistory, evidence);
  const rows = [...changeRows, ...renderEvents(evidence)]
    .sort((a, b) => a.atNs - b.atNs)
    .map(({ atNs, attributes, cells }) => {
      return `<tr${attributes}><td>${formatPreciseTime((atNs - loadFromNs) / 1e6)}${cells}`;
    });
  const total = formatCount(keyHistory.changes.length + keyHistory.omittedCount, 'change');
  const omission =
    omittedCount === 0
      ? ''
      : ` ${formatNumber(omittedCount)} from the middle of the run are left out; <code>kvorum history KEY</code> shows them in the nodes' data, which is kept unless the run passed.`;
  const difference =
    programChangeCount === undefined
      ? ''
      : ` The verdict counts ${formatNumber(programChangeCount)} of them: those during the faults, without locks and the kit's registrations.`;
  return `${heading}<p>Your programs made ${total} in the whole run.${difference} Each change is shown at the time when it was first seen.${omission}</p>${gaps}
<div class="tools"><label>Filter by key <input id="key-filter" type="search" autocomplete="off" spellcheck="false"></label>
<label hidden><input id="printed-keys" type="checkbox"> Only the keys that the failed program printed</label>
<label hidden><input id="kit-keys" type="checkbox"> Also show the kit's tasks and events</label>
<span id="key-count" aria-live="polite"></span></div>
<div class="scroll log" tabindex="0"><table id="key-history" class="history"><thead><tr><th>Time<th>Revision<th>Key<th>Value</thead>
<tbody>${rows.join('\n')}</tbody></table></div></section>`;
}

/** Keeps as many changes from each end as the size limit allows, and marks where the others were. */
function renderChanges(history: KeyHistory, evidence: ChaosEvidence): { rows: Row[]; omittedCount: number } {
  const classifier = new KeyClassifier();
  for (const { key, value } of history.changes) classifier.learn(key, value);
  const kitKeys = new Set(
    history.changes.map(({ key }) => key).filter((key) => classifier.classify(key) !== undefined),
  );
  const printedKeys = findPrintedKeys(history.changes, evidence.programs ?? []);
  const flagsOf = (key: string): string =>
    `${kitKeys.has(key) ? ' data-kit' : ''}${printedKeys.has(key) ? ' data-printed' : ''}`;
  const all = withEarliestTimes(history.changes, evidence)
    .sort((a, b) => a.revision - b.revision || Number(kitKeys.has(a.key)) - Number(kitKeys.has(b.key)))
    .map((change) => renderChange(change, flagsOf(change.key)));
  const middle = history.omittedCount > 0 ? keptChangesPerEnd : Math.floor(all.length / 2);
  const head = takeWithinLimit(all.slice(0, middle));
  const tail = takeWithinLimit(all.slice(middle).reverse()).reverse();
  const omittedCount = history.omittedCount + all.length - head.length - tail.length;
  if (omittedCount === 0) return { rows: all, omittedCount };
  const marker = renderEvent(head.at(-1)?.atNs ?? 0, 'failure', `${formatCount(omittedCount, 'change')} left out`);
  return { rows: [...head, marker, ...tail], omittedCount };
}

function takeWithinLimit(rows: readonly Row[]): Row[] {
  let length = 0;
  for (const [at, { cells }] of rows.entries()) {
    length += cells.length;
    if (length > changesHtmlLengthMax / 2) return rows.slice(0, at);
  }
  return [...rows];
}

/**
 * A watch lags while its node is under a fault. A change is no later than the built-in load's first acknowledged write
 * with a higher revision, which is often the better estimate.
 */
function withEarliestTimes(changes: readonly KeyChange[], { operations }: ChaosEvidence): KeyChange[] {
  const acknowledged = operations
    .flatMap(({ ret, out }) =>
      out.st === 'ok' && out.rev !== undefined && ret !== null ? [{ rev: out.rev, ret }] : [],
    )
    .sort((a, b) => a.rev - b.rev);
  let earliestNs = Infinity;
  for (const write of acknowledged.toReversed()) write.ret = earliestNs = Math.min(earliestNs, write.ret);
  return changes.map((change) => {
    const next = acknowledged[partitionPoint(acknowledged, ({ rev }) => rev < change.revision)];
    return { ...change, atNs: Math.min(change.atNs, next?.ret ?? Infinity) };
  });
}

function renderChange({ atNs, revision, key, value, hasLease }: KeyChange, attributes: string): Row {
  const shown =
    value === undefined ? '<i>deleted</i>' : `${escapeHtml(value)}${hasLease ? ' <i>with a lease</i>' : ''}`;
  return { atNs, attributes, cells: `<td>${revision}<td>${escapeHtml(key)}<td>${shown}` };
}

function renderEvent(atNs: number, type: 'fault' | 'event' | 'failure', text: string): Row {
  return { atNs, attributes: ` class="${type}"`, cells: `<td colspan="3">${escapeHtml(text)}` };
}

function renderEvents({ faults, programs = [] }: ChaosEvidence): Row[] {
  const rows: Row[] = [];
  for (const { kind, words, fromNs, toNs, done } of faults) {
    if (done !== 'done') continue;
    rows.push(renderEvent(fromNs, 'fault', `${kind} begins: ${words}`));
    rows.push(renderEvent(toNs, 'fault', `${kind} ends: ${words}`));
  }
  for (const { id, processes } of programs) {
    for (const { fromNs, toNs, outcome, description } of processes) {
      rows.push(renderEvent(fromNs, 'event', `${id} started`));
      rows.push(renderEvent(toNs, outcome === 'failed' ? 'failure' : 'event', `${id} ${description}`));
    }
  }
  return rows;
}

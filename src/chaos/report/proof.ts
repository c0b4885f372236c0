// Renders the proof of a violation for the chaos report: the few operations that contradict each other, as
// bars in call order and as a table. No side effects.

import { assertNever } from '../../base/assert.js';
import { formatDuration } from '../../base/units.js';
import type { HistoryOperation } from '../../sim/history/file.js';
import { quote } from '../../sim/history/file.js';
import { escapeHtml } from './html.js';
import { finalReadClientId } from '../run.js';
import { linearizabilityCheckName, type Check } from '../verdict.js';

/** Renders one section per violated check that has a proof. `loadFromNs` is shown as 0:00. */
export function renderCounterexamples(checks: readonly Check[], loadFromNs: number): string {
  return checks
    .filter(({ result, proof }) => result === 'violated' && proof.length > 0)
    .map((check) => renderCounterexample(check, loadFromNs))
    .join('\n');
}

function renderCounterexample({ name, words: description, proof }: Check, loadFromNs: number): string {
  const byCall = [...proof].sort((a, b) => a.call - b.call);
  const from = Math.min(...byCall.map(({ call }) => call));
  const to = Math.max(...byCall.map(({ call, ret }) => ret ?? call), from + 1);
  const ms = (ns: number): number => (ns - loadFromNs) / 1e6;
  const bars = byCall.map((operation) => renderBar(operation, from, to));
  const rows = byCall.map((operation) => renderRow(operation, loadFromNs));
  const show = `data-show="${ms(from).toFixed(3)} ${ms(to).toFixed(3)}"`;
  return `<section aria-label="Proof"><h2>Proof: ${escapeHtml(name)}</h2>
<p>${escapeHtml(description)}</p>
<p>${describeCounterexampleSize(name, byCall.length)} A bar runs from the request to the response.
<button type="button" ${show}>Show in the timeline</button></p>
<ol class="order">${bars.join('')}</ol>
<div class="scroll"><table><thead><tr><th>Client</th><th>Request</th><th>Response</th>
<th class="number">Start</th><th class="number">Duration</th></tr></thead>
<tbody>${rows.join('')}</tbody></table></div></section>`;
}

function describeCounterexampleSize(name: string, count: number): string {
  if (count === 1) return 'This operation alone proves the violation.';
  const minimal = name === linearizabilityCheckName ? ': without any one of them, the rest are linearizable' : '';
  return `These ${count} operations prove the violation${minimal}.`;
}

function renderBar(operation: HistoryOperation, from: number, to: number): string {
  const { call, ret, out, c } = operation;
  const share = (ns: number): number => Math.round(((ns - from) / (to - from)) * 9_600) / 100 + 2;
  const left = share(call);
  const wide = Math.max(0.4, (ret === null ? 98 : share(ret)) - left);
  const type = out.st === 'unknown' ? 'k-unknown' : operation.op === 'get' ? 'k-down' : 'k-write';
  const description = escapeHtml(`${c}: ${describeRequest(operation)} → ${describeResponse(operation)}`);
  return `<li><span>${description}</span><i class="${type}" style="left:${left}%;width:${wide}%"></i></li>`;
}

function renderRow(operation: HistoryOperation, loadFromNs: number): string {
  const { c, call, ret } = operation;
  const took = ret === null ? 'no response' : formatDuration((ret - call) / 1e6);
  return `<tr><td>${escapeHtml(c === finalReadClientId ? 'final read' : c)}</td>
<td class="wide mono">${escapeHtml(describeRequest(operation))}</td>
<td class="wide mono">${escapeHtml(describeResponse(operation))}</td>
<td class="number">${((call - loadFromNs) / 1e9).toFixed(6)} s</td><td class="number">${took}</td></tr>`;
}

/** Describes the request. */
function describeRequest({ op, k, v, exp }: HistoryOperation): string {
  const key = quote(k);
  switch (op) {
    case 'get':
      return `get ${key}`;
    case 'put':
      return `put ${key} = ${describeValue(v)}`;
    case 'delete':
      return `delete ${key}`;
    case 'cas':
      return `${v === null ? `delete ${key}` : `put ${key} = ${describeValue(v)}`}, if it is ${describeValue(exp)}`;
    case 'txn':
      return `transaction on ${key}`;
    default:
      return assertNever(op);
  }
}

/** Describes the response. */
function describeResponse({ op, out }: HistoryOperation): string {
  const revision = out.rev === undefined ? '' : ` at revision ${out.rev}`;
  if (out.st === 'unknown') return 'unknown: it may have been applied';
  if (out.v !== undefined)
    return `${op === 'cas' ? 'condition failed, the value is ' : ''}${describeValue(out.v)}${revision}`;
  if (out.st === 'fail') return 'rejected, not applied';
  if (op === 'delete' && out.n === 0) return `nothing to delete${revision}`;
  return `done${revision}`;
}

function describeValue(value: string | null | undefined): string {
  return value === null || value === undefined ? 'absent' : quote(value);
}

// What a request or a response adds to its caller's usage: its bytes, its keys and its outcome.

import { prefixEnd, type ByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import type { ClientOperation, KeyRecord, KeySpan, TransactionStep } from '../../kv/commands.js';
import type { ClientFrame, OpenStream } from '../../wire/clients/requests.js';
import { decodeWatchRequest, watchTopic } from '../../wire/clients/watches.js';
import { decodeClientCommand } from '../../wire/commands/command-codec.js';
import { decodeTransaction } from '../../wire/commands/transactions.js';
import type { ResponseFrame } from '../api/caller.js';

export interface KeyUse {
  readonly target: ByteString | KeySpan;
  /** A compared key counts only if the comparison fails. */
  readonly how: 'read' | 'write' | 'compare';
}

/** The keys that are sampled of one transaction. */
const keyUsesMax = 128;

/** The errors by which a node turns a caller away, because of a limit or a missing right. */
const refusalCodes: ReadonlySet<string> = new Set([
  'OVERLOADED',
  'DENIED',
  'NO_SPACE',
  'LEASE_LIMIT',
  'SESSION_LIMIT',
  'TOO_LARGE',
]);

export function isRefusal(code: string): boolean {
  return refusalCodes.has(code);
}

export function isFailedCompare(response: ResponseFrame): boolean {
  if (response.kind === 'written') return response.code === 'CONFLICT';
  if (response.kind === 'transacted') return response.path.includes('\0');
  return response.kind === 'error' && response.code === 'GUARD_FAILED';
}

export function requestBytes(frame: ClientFrame): number {
  if (frame.kind === 'write') return frame.command.length;
  if (frame.kind === 'readTransaction') return frame.transaction.length;
  return 0;
}

export function responseBytes(response: ResponseFrame): number {
  if (response.kind === 'getResponse') return recordBytes(response.record);
  if (response.kind === 'written') return recordBytes(response.current);
  if (response.kind === 'page') return recordsBytes(response.records);
  if (response.kind === 'changesResponse') return recordsBytes(response.changes);
  if (response.kind !== 'transacted') return 0;
  return response.results.reduce((sum, { records }) => sum + recordsBytes(records), 0);
}

function recordBytes(record: KeyRecord | undefined): number {
  return record === undefined ? 0 : record.key.length + record.value.length;
}

function recordsBytes(records: readonly KeyRecord[]): number {
  return records.reduce((sum, record) => sum + recordBytes(record), 0);
}

/** A malformed request has no keys. The node rejects it elsewhere. */
export function listKeyUses(frame: ClientFrame): KeyUse[] {
  const uses: KeyUse[] = [];
  try {
    if (frame.kind === 'write') {
      const { operation } = decodeClientCommand(frame.command);
      addKeyUses(uses, operation);
    } else if (frame.kind === 'readTransaction') addKeyUses(uses, decodeTransaction(frame.transaction));
    else if (frame.kind === 'openStream') addWatchedKeys(uses, frame);
    else if ('key' in frame) uses.push({ target: frame.key, how: 'read' });
    else if ('start' in frame) uses.push({ target: { start: frame.start, end: frame.end }, how: 'read' });
  } catch (error) {
    if (!KvorumError.is(error)) throw error;
  }
  return uses;
}

function addWatchedKeys(uses: KeyUse[], { topic, argument }: OpenStream): void {
  if (topic !== watchTopic) return;
  for (const { start, end } of decodeWatchRequest(argument).ranges.slice(0, keyUsesMax))
    uses.push({ target: end === `${start}\0` ? start : { start, end }, how: 'read' });
}

/** Of a transaction, only the branch for success counts, because that is what the caller wants to do. */
function addKeyUses(uses: KeyUse[], step: ClientOperation | TransactionStep): void {
  if (uses.length >= keyUsesMax) return;
  if (step.kind === 'transaction') {
    for (const { of } of step.compare.slice(0, keyUsesMax / 2)) uses.push({ target: of, how: 'compare' });
    for (const inner of step.success) addKeyUses(uses, inner);
  } else if (step.kind === 'putStamped') {
    uses.push({ target: { start: step.prefix, end: prefixEnd(step.prefix) }, how: 'write' });
  } else if ('key' in step) {
    uses.push({ target: step.key, how: step.kind === 'get' ? 'read' : 'write' });
    if ('condition' in step && step.condition !== undefined) uses.push({ target: step.key, how: 'compare' });
  } else if ('start' in step) {
    uses.push({ target: { start: step.start, end: step.end }, how: step.kind === 'range' ? 'read' : 'write' });
  }
}

// Adapts responses for clients of protocol 3, which close their connection on a value above 1 MiB or on a
// field that they do not know. Such a value fails only the request that reads it.

import { kvLimits, type KeyRecord } from '../../kv/commands.js';
import { isLarge } from '../../kv/format-level.js';
import { errorResponse, type ResponseFrame } from './caller.js';

export const largeValueMessage = `a value is larger than ${kvLimits.valueBytesMax} bytes, which this client cannot read; upgrade the client`;

export function forProtocol3(frame: ResponseFrame): ResponseFrame {
  if (hasLargeValue(frame)) {
    // A write that returns a record has conflicted, but a transaction may have written.
    const outcome = frame.kind === 'transacted' ? 'unknown' : 'none';
    return errorResponse(frame.requestId, 'TOO_LARGE', largeValueMessage, outcome);
  }
  return frame.kind === 'written' && frame.leases !== undefined ? { ...frame, leases: undefined } : frame;
}

function hasLargeValue(frame: ResponseFrame): boolean {
  if (frame.kind === 'got') return isLargeRecord(frame.record);
  if (frame.kind === 'written') return isLargeRecord(frame.current);
  if (frame.kind === 'page') return frame.records.some(isLargeRecord);
  if (frame.kind === 'changed') return frame.changes.some(isLargeRecord);
  return frame.kind === 'transacted' && frame.results.some(({ records }) => records.some(isLargeRecord));
}

export function isLargeRecord(record: Pick<KeyRecord, 'value'> | undefined): boolean {
  return record !== undefined && isLarge(record.value);
}

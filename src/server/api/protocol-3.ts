// Adapts responses for clients of protocol 3, which close their connection when they receive a value above 1
// MiB or a field that they do not know. A response with such a value is replaced by an error, so only the
// request that read it fails.

import { kvLimits, type KeyRecord } from '../../kv/commands.js';
import { isLargeValue } from '../../kv/format-level.js';
import { errorResponse, type ResponseFrame } from './caller.js';

export const largeValueMessage = `a value is larger than ${kvLimits.valueBytesMax} bytes, which this client cannot read; upgrade the client`;

export function adaptToProtocol3(frame: ResponseFrame): ResponseFrame {
  if (hasLargeValue(frame)) {
    // A plain write returns a record only on a conflict, so it wrote nothing. A transaction may have written.
    const outcome = frame.kind === 'transacted' ? 'unknown' : 'none';
    return errorResponse(frame.requestId, 'TOO_LARGE', largeValueMessage, outcome);
  }
  return frame.kind === 'written' && frame.leases !== undefined ? { ...frame, leases: undefined } : frame;
}

function hasLargeValue(frame: ResponseFrame): boolean {
  if ('record' in frame) return isLargeRecord(frame.record);
  if ('current' in frame) return isLargeRecord(frame.current);
  if ('records' in frame) return frame.records.some(isLargeRecord);
  if ('changes' in frame) return frame.changes.some(isLargeRecord);
  return 'results' in frame && frame.results.some(({ records }) => records.some(isLargeRecord));
}

export function isLargeRecord(record: Pick<KeyRecord, 'value'> | undefined): boolean {
  return record !== undefined && isLargeValue(record.value);
}

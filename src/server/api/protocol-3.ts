// Adapts responses for clients of protocol 3, which close their connection when they receive a value above 1
// MiB or a field that they do not know. A response with such a value is replaced by an error, so only the
// request that read it fails.

import { assertNever } from '../../base/assert.js';
import { kvLimits, type KeyRecord } from '../../kv/commands.js';
import { isLarge } from '../../kv/format-level.js';
import { errorResponse, type ResponseFrame } from './caller.js';

export const largeValueMessage = `a value is larger than ${kvLimits.valueBytesMax} bytes, which this client cannot read; upgrade the client`;

export function forProtocol3(frame: ResponseFrame): ResponseFrame {
  if (hasLargeValue(frame)) {
    // A plain write returns a record only on a conflict, so it wrote nothing. A transaction may have written.
    const outcome = frame.kind === 'transacted' ? 'unknown' : 'none';
    return errorResponse(frame.requestId, 'TOO_LARGE', largeValueMessage, outcome);
  }
  return frame.kind === 'written' && frame.leases !== undefined ? { ...frame, leases: undefined } : frame;
}

function hasLargeValue(frame: ResponseFrame): boolean {
  switch (frame.kind) {
    case 'got':
      return isLargeRecord(frame.record);
    case 'written':
      return isLargeRecord(frame.current);
    case 'page':
      return frame.records.some(isLargeRecord);
    case 'changed':
      return frame.changes.some(isLargeRecord);
    case 'transacted':
      return frame.results.some(({ records }) => records.some(isLargeRecord));
    case 'accessExplained':
    case 'accessPage':
    case 'counted':
    case 'dated':
    case 'error':
    case 'formatRaised':
    case 'identity':
    case 'joined':
    case 'leaseKeys':
    case 'leases':
    case 'loggedIn':
    case 'memberChanged':
    case 'members':
    case 'status':
      return false;
    default:
      return assertNever(frame);
  }
}

export function isLargeRecord(record: Pick<KeyRecord, 'value'> | undefined): boolean {
  return record !== undefined && isLarge(record.value);
}

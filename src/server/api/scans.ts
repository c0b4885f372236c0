// Executes the reads that cover several keys or versions (range, count, history, changes) and builds their
// responses. Each runs as a heavy read.

import { assertNever } from '../../base/assert.js';
import type { CreationOrder, Throttle, StateMachine } from '../../kv/state-machine.js';
import type { ChangesResponse, CountResponse, RangeResponse } from '../../wire/clients/responses.js';
import type { ChangesRequest, CountRequest, KeyHistoryRequest, RangeRequest } from '../../wire/clients/requests.js';
import { wireLimits } from '../../wire/limits.js';

/** Limits that the gateway can put on a scan of its own node. The wire protocol does not carry them. */
export interface ScanLimits {
  /** Replaces the usual size of a range's page. */
  readonly pageBytesMax?: number | undefined;
  /** A range's page gets a `count` if that needs no scan. */
  readonly wantsCount?: boolean | undefined;
  /** If this needs no scan, a range returns only the first key in this order, and a `count`. Otherwise it is ignored. */
  readonly firstByCreation?: CreationOrder | undefined;
  /** See `CountQuery.countMax`. */
  readonly countMax?: number;
  /** The read waits for its turn as long as this call does, instead of only for its own timeout. */
  readonly call?: { readonly deadlineMs: number; readonly isCancelled: boolean };
  /** Lists only the leases of this kind. */
  readonly leaseKind?: 'ordinary' | 'ttl' | undefined;
}

export type ScanRequest = (RangeRequest | CountRequest | KeyHistoryRequest | ChangesRequest) & {
  readonly scanLimits?: ScanLimits;
};
/** A page with the number of keys in its whole range. The wire protocol does not carry that number. */
export type CountedPage = RangeResponse & { readonly count?: number | undefined };
export type ScanResponse = RangeResponse | CountResponse | ChangesResponse;

/** `done` is never called before this returns. */
export function runScan(
  stateMachine: StateMachine,
  frame: ScanRequest,
  throttle: Throttle,
  done: (error: Error | undefined, response: ScanResponse) => void,
): void {
  const { requestId, revision } = frame;
  const { pageRecordsMax } = wireLimits;
  const { pageBytesMax = wireLimits.pageBytesMax, countMax } = frame.scanLimits ?? {};
  switch (frame.kind) {
    case 'count': {
      const { start, end } = frame;
      const deliver = (error: Error | undefined, found: { revision: number; count: number }): void =>
        done(error, { kind: 'counted', requestId, revision: found.revision, count: found.count });
      stateMachine.count({ start, end, revision, countMax }, deliver, throttle);
      return;
    }
    case 'range': {
      const { start, end, limit, reverse, keysOnly } = frame;
      stateMachine.range(
        { start, end, revision, limit, reverse, keysOnly, pageRecordsMax, pageBytesMax },
        (error, page) => done(error, { kind: 'page', requestId, ...page }),
        throttle,
      );
      return;
    }
    case 'history': {
      const { key, limit } = frame;
      stateMachine.keyHistory(
        { key, revision, limit: Math.min(limit, pageRecordsMax), bytesMax: pageBytesMax },
        (error, page) => done(error, { kind: 'changesResponse', requestId, ...page }),
        throttle,
      );
      return;
    }
    case 'changes': {
      const { start, end, limit, afterRevision, afterSub } = frame;
      const after = { revision: afterRevision, sub: afterSub };
      stateMachine.changes(
        { start, end, after, revision, limit: Math.min(limit, pageRecordsMax), bytesMax: pageBytesMax },
        (error, page) => done(error, { kind: 'changesResponse', requestId, ...page }),
        throttle,
      );
      return;
    }
    default:
      assertNever(frame);
  }
}

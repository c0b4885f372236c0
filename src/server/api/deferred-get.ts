// Runs a single-key read through the queue for costly reads (heavy-reads.ts) when the value is too large or
// the revision too old to read inline. The result is delivered exactly once, and never after the replica has
// halted.

import type { ByteString } from '../../base/bytes.js';
import type { Millis } from '../../base/env.js';
import type { KeyRecord, Revision } from '../../kv/commands.js';
import type { Throttle, StateMachine } from '../../kv/state-machine.js';
import { wireLimits } from '../../wire/limits.js';
import type { Caller } from './caller.js';
import type { HeavyRead } from './heavy-reads.js';

/** A read of one key on behalf of any request. */
export interface DeferredGet {
  readonly caller: Caller;
  readonly requestId: number;
  readonly deadlineMs: Millis;
  readonly call?: HeavyRead['call'];
  readonly key: ByteString;
  /** 0 means the latest revision. */
  readonly revision: Revision;
  /** Called once, with the record and the revision that was read, or with an error. */
  deliver(error: Error | undefined, revision: Revision, record: KeyRecord | undefined): void;
}

/** Query options for a range of one key. */
const singleKeyQuery = {
  limit: 1,
  reverse: false,
  keysOnly: false,
  pageRecordsMax: 1,
  pageBytesMax: wireLimits.pageBytesMax,
} as const;

export function toHeavyRead(
  request: DeferredGet,
  stateMachine: Pick<StateMachine, 'revision' | 'getCached' | 'range'>,
  isHalted: () => boolean,
): HeavyRead {
  const { caller, requestId, deadlineMs, call, key, revision } = request;
  const read = (throttle: Throttle, deliver: DeferredGet['deliver']): void => {
    const known = stateMachine.getCached(key, revision);
    if (known !== undefined) return deliver(undefined, revision === 0 ? stateMachine.revision : revision, known);
    const query = { ...singleKeyQuery, start: key, end: `${key}\x00`, revision };
    stateMachine.range(query, (error, page) => deliver(error, page.revision, page.records[0]), throttle);
  };
  return {
    caller,
    requestId,
    deadlineMs,
    call,
    begin: (throttle, ended) => {
      const deliver: DeferredGet['deliver'] = (error, at, record) => {
        if (!isHalted()) request.deliver(error, at, record);
        ended();
      };
      // Go through `throttle` first. Otherwise the next read would start in the same tick, before this response
      // counts against the send buffer.
      throttle((error) => (error === undefined ? read(throttle, deliver) : deliver(error, 0, undefined)), 0);
    },
    reject: (error) => request.deliver(error, 0, undefined),
  };
}

// A read of one key that was too much to be done at once: a large value, or a long way back in history. As a
// heavy read it has its turn, and room in its connection. Must give its answer once, and none after a halt.

import type { ByteString } from '../../base/bytes.js';
import type { Millis } from '../../base/env.js';
import type { KeyRecord, Revision } from '../../kv/commands.js';
import type { Pace, StateMachine } from '../../kv/state-machine.js';
import { wireLimits } from '../../wire/limits.js';
import type { Caller } from './caller.js';
import type { HeavyRead } from './heavy-reads.js';

/** A read of one key on behalf of any request. */
export interface LaterRead {
  readonly caller: Caller;
  readonly requestId: number;
  readonly deadlineMs: Millis;
  readonly key: ByteString;
  /** 0: now. */
  readonly revision: Revision;
  /** Called once: with the record at the revision that was read, or with why there is none. */
  give(error: Error | undefined, revision: Revision, record: KeyRecord | undefined): void;
}

/** A range that is one key. */
const onePage = {
  limit: 1,
  reverse: false,
  keysOnly: false,
  pageRecordsMax: 1,
  pageBytesMax: wireLimits.pageBytesMax,
} as const;

export function heavyReadOf(
  asked: LaterRead,
  stateMachine: Pick<StateMachine, 'revision' | 'getKnown' | 'range'>,
  isHalted: () => boolean,
): HeavyRead {
  const { caller, requestId, deadlineMs, key, revision } = asked;
  const read = (pace: Pace, give: LaterRead['give']): void => {
    const known = stateMachine.getKnown(key, revision);
    if (known !== undefined) return give(undefined, revision === 0 ? stateMachine.revision : revision, known);
    const query = { ...onePage, start: key, end: `${key}\x00`, revision };
    stateMachine.range(query, (error, page) => give(error, page.revision, page.records[0]), pace);
  };
  return {
    caller,
    requestId,
    deadlineMs,
    begin: (pace, ended) => {
      const give: LaterRead['give'] = (error, at, record) => {
        if (!isHalted()) asked.give(error, at, record);
        ended();
      };
      // Not at once: the next one would begin in the same turn, before this answer counts as sent.
      pace((error) => (error === undefined ? read(pace, give) : give(error, 0, undefined)), 0);
    },
    refuse: (error) => asked.give(error, 0, undefined),
  };
}

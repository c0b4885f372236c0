// Implements barriers, which no party passes until all parties have arrived. Each party writes a key under
// the barrier's name and watches that prefix. All parties see the same changes in the same order, so each one
// sees the revision at which the last party arrived, even if others have already left.

import { KvorumError } from '../../base/errors.js';
import type { ClientEngine } from '../engine/engine.js';
import type { Kvorum } from '../api.js';
import type { LeaseState, WatchPosition } from '../options.js';
import type { WaitScope } from '../calls/wait-scope.js';
import { nextOrStall } from '../watch/stalls.js';
import type { WatchEvent } from '../watch/types.js';
import { parseContenders, readWaitQueue, type WaitQueueState } from './wait-queue.js';
import { commitWithoutResults, noTimeout } from './retry-txn.js';

export interface BarrierParticipant {
  readonly kv: Pick<Kvorum, 'txn' | 'range' | 'watch' | 'changesSince'>;
  readonly engine: ClientEngine;
  readonly name: string;
  readonly parties: number;
  /** Fail unless this arrival completes the barrier. */
  readonly isSingleAttempt: boolean;
  /** The lease of the party's key. */
  readonly lease: LeaseState;
  readonly waitScope: WaitScope;
}

/** Resolves when `parties` parties have arrived, including this one. */
export async function awaitParties(party: BarrierParticipant): Promise<void> {
  const { kv, name, parties, lease, waitScope: scope } = party;
  const prefix = `${name}/`;
  const { contenders, revision } = await scope.race(registerArrival(kv, prefix, lease));
  const present = new Set(contenders.map(({ key }) => key));
  if (present.size >= parties) return;
  if (party.isSingleAttempt) {
    throw new KvorumError(
      'TIMEOUT',
      `barrier ${name}: ${present.size} of ${parties} parties have arrived, and waitMs is 0`,
    );
  }
  for await (const { keyText, entry } of changesAfter(party, prefix, { revision })) {
    if (entry === undefined) present.delete(keyText);
    else if (parseContenders(prefix, [entry]).length > 0) present.add(keyText);
    if (present.size >= parties) return;
  }
}

/**
 * Yields every change after `start` in order. It uses a watch, and polls while the watch is stalled. The
 * generator ends only by throwing.
 */
async function* changesAfter(
  { kv, engine, waitScope: scope }: BarrierParticipant,
  prefix: string,
  start: WatchPosition,
): AsyncGenerator<WatchEvent> {
  for (let position = start; ;) {
    const watch = kv.watch({ prefix, startAfter: position, resync: false });
    try {
      for (;;) {
        const batch = await scope.race(nextOrStall(engine, watch));
        if (batch === undefined) throw new KvorumError('CLOSED', 'the client was closed');
        if (batch === 'stalled') break;
        yield* batch.events;
        ({ position } = batch);
      }
    } finally {
      watch.close();
    }
    for (let more = true; more;) {
      const page = await scope.race(kv.changesSince(position, { prefix, ...noTimeout }));
      yield* page.events;
      ({ position, more } = page);
    }
  }
}

/** Writes this party's key and returns the parties present at that revision. */
async function registerArrival(
  kv: BarrierParticipant['kv'],
  prefix: string,
  lease: LeaseState,
): Promise<WaitQueueState> {
  const put = { put: `${prefix}${lease.id.toString(16)}`, value: '', lease };
  try {
    const { results, revision } = await kv.txn({ success: [put, { range: { prefix } }] });
    return { contenders: parseContenders(prefix, results[1]?.entries ?? []), revision };
  } catch (error) {
    if (KvorumError.is(error, 'RESULT_GONE')) return readWaitQueue(kv, prefix, { keysOnly: true });
    if (!KvorumError.is(error, 'TOO_LARGE')) throw error;
  }
  // There are more keys under the name than a transaction may read.
  const { revision } = await commitWithoutResults(kv, { success: [put] });
  return readWaitQueue(kv, prefix, { revision, keysOnly: true });
}

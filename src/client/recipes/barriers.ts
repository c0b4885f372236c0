// Barriers: nobody goes on before all have come. Each puts a key there and follows what happens to the
// others; as everybody is told every change in the same order, all see the moment at which they were enough,
// however soon the first ones have left again.

import { KvorumError } from '../../base/errors.js';
import type { Kvorum } from '../kvorum.js';
import type { LeaseState } from '../options.js';
import { contendersOf, lookAt, type LineState } from './line.js';
import type { Patience } from '../patience.js';

/** Resolves when so many stand at the barrier, this one included. Its key goes with the lease. */
export async function awaitParties(
  kv: Pick<Kvorum, 'txn' | 'range' | 'watch'>,
  name: string,
  parties: number,
  lease: LeaseState,
  patience: Patience,
): Promise<void> {
  const prefix = `${name}/`;
  const { contenders, revision } = await patience.race(arrive(kv, prefix, lease));
  const there = new Set(contenders.map(({ key }) => key));
  if (there.size >= parties) return;
  const watch = kv.watch({ prefix, startAfter: revision, resync: false });
  const complete = (async () => {
    for await (const { events } of watch) {
      for (const { keyText, entry } of events) {
        if (entry === undefined) there.delete(keyText);
        else if (contendersOf(prefix, [entry]).length > 0) there.add(keyText);
      }
      if (there.size >= parties) return;
    }
    throw new KvorumError('CLOSED', 'the client was closed');
  })();
  try {
    await patience.race(complete, () => watch.close());
  } finally {
    watch.close();
  }
}

/** Who is there at the moment at which this one comes. */
async function arrive(
  kv: Pick<Kvorum, 'txn' | 'range'>,
  prefix: string,
  lease: LeaseState,
): Promise<LineState> {
  const put = { put: `${prefix}${lease.id.toString(16)}`, value: '', lease };
  try {
    const { results, revision } = await kv.txn({ success: [put, { range: { prefix } }] });
    return { contenders: contendersOf(prefix, results[1]?.entries ?? []), revision };
  } catch (error) {
    if (!KvorumError.is(error, 'TOO_LARGE')) throw error;
  }
  // There is more under the name, of whatever kind, than a transaction may read.
  const { revision } = await kv.txn({ success: [put] });
  return lookAt(kv, prefix, { revision, keysOnly: true });
}

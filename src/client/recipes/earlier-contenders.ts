// Finds the contenders (holders and waiters) of a lock that arrived before a given fencing token, without
// reading the lock's whole wait queue. A contender's token is the revision that created its key. A range read
// cannot select by token, because the keys sort by lease id and not by arrival. `readContendersBetween` reads
// history, and `readContendersBeforeRevision` searches the keys. Both may return contenders that have left since, but never omit
// one that is still queued.

import { KvorumError } from '../../base/errors.js';
import type { Revision } from '../../kv/commands.js';
import type { Entry } from '../entry.js';
import type { WatchPosition } from '../options.js';
import type { Step } from '../transactions/types.js';
import { parseContenders, readWaitQueue, type Contender, type WaitQueueCalls } from './wait-queue.js';
import { noTimeout } from './retry-txn.js';

const hexDigits = [...'0123456789abcdef'];
/** Lease ids have at most 14 digits, so the search must not go deeper. */
const searchDepthMax = 13;
/** If the search needs more requests, reading the whole wait queue is cheaper. */
const searchRequestsMax = 24;

/**
 * Returns the contenders with a token from `from` to `below - 1`, by reading the history of those revisions.
 * Returns `undefined` if that history is compacted or has more than `changesMax` changes under the prefix.
 */
export async function readContendersBetween(
  kv: WaitQueueCalls,
  prefix: string,
  { from, below }: { readonly from: Revision; readonly below: Revision },
  changesMax: number,
): Promise<readonly Contender[] | undefined> {
  const entries = new Map<string, Entry>();
  const limit = Math.min(below - from + 1, changesMax, 1_000);
  let position: WatchPosition = { revision: from - 1 };
  for (let read = 0; read < changesMax; read += limit) {
    const page = await kv.changesSince(position, { prefix, limit, ...noTimeout }).catch((error: unknown) => {
      if (!KvorumError.is(error, 'COMPACTED')) throw error;
    });
    if (page === undefined) return undefined;
    for (const { keyText, entry } of page.events) {
      if (entry === undefined) entries.delete(keyText);
      else entries.set(keyText, entry);
    }
    ({ position } = page);
    if (page.more && position.revision < below) continue;
    return parseContenders(prefix, [...entries.values()]).filter(({ token }) => token >= from && token < below);
  }
  return undefined;
}

/**
 * Returns all contenders whose token is less than `below`. The search partitions the keys by the digits of
 * their lease ids and reads only the partitions that contain an older key. It therefore finds a few old
 * holders in a long wait queue with a few requests.
 */
export async function readContendersBeforeRevision(
  kv: WaitQueueCalls,
  prefix: string,
  below: Revision,
): Promise<readonly Contender[]> {
  const entries = await searchContenders(kv, prefix, below).catch((error: unknown) => {
    if (!KvorumError.is(error, 'TOO_LARGE')) throw error;
  });
  const found = entries ? parseContenders(prefix, entries) : (await readWaitQueue(kv, prefix, noTimeout)).contenders;
  return found.filter(({ token }) => token < below);
}

async function searchContenders(kv: WaitQueueCalls, prefix: string, below: Revision): Promise<Entry[] | undefined> {
  const found: Entry[] = [];
  const readIfOlder = (part: string): Step => ({
    transaction: {
      compare: [{ prefix: part, createRevision: { '>': below - 1 } }],
      failure: [{ range: { prefix: part, limit: 1 } }],
    },
  });
  /**
   * Searches the 16 prefixes that extend `stem` by one digit, and returns those that must be split further.
   */
  const split = async (stem: string): Promise<string[]> => {
    const parts = hexDigits.map((digit) => stem + digit);
    const { results } = await kv.txn({ success: [...parts.map(readIfOlder), { get: stem }] }, noTimeout);
    const exact = results.at(-1)?.entry;
    if (exact !== undefined) found.push(exact);
    return parts.filter((_, at) => {
      const { entries = [], more = false } = results[at]?.transaction?.results[0] ?? {};
      if (!more) found.push(...entries);
      return more;
    });
  };
  let requests = 0;
  for (let stems = [prefix], depth = 0; stems.length > 0; depth++) {
    requests += stems.length;
    if (requests > searchRequestsMax || depth > searchDepthMax) return undefined;
    stems = (await Promise.all(stems.map(split))).flat();
  }
  return found;
}

// Reads and erases the events of one stream, a versioned sequence of events within an event log.

import { KvorumError } from '../../base/errors.js';
import type { CallOptions, Entry } from '../../client/index.js';
import { checkInteger, checkName, checkOptions } from '../common/arguments.js';
import { retryUntilResponse } from '../common/commit.js';
import { isFullPage, readPages } from '../common/pages.js';
import { sendUsingReserve } from '../common/reserve.js';
import { encodeEvent, parseEvent, streamVersionMax, parseStreamVersion } from './layout.js';
import type { LogStore } from './store.js';
import type { ReadStreamOptions, Recorded } from './types.js';

/**
 * The most events that one transaction erases. This keeps it below its size limit even with the longest
 * names.
 */
const erasePageEventsMax = 100;

export function readStream(store: LogStore, stream: string, options: ReadStreamOptions): AsyncIterable<Recorded> {
  const { kv, keys, formats } = store;
  checkName(stream, 'stream');
  const { from = 1, ...call } = checkOptions(options, 'read', ['from', 'signal', 'timeoutMs'], {
    from: 'return the whole stream',
  });
  const sealKey = keys.streamSealKey(stream);
  // A read of the whole stream finds the seal without a request of its own.
  const start = checkInteger(from, 'from', 0, streamVersionMax) > 1 ? keys.streamEventKey(stream, from) : sealKey;
  const end = keys.streamEventKey(stream, streamVersionMax + 1);
  return {
    async *[Symbol.asyncIterator]() {
      let continuedAfter: Entry | undefined;
      for await (const page of readPages(kv, { start, end, ...call })) {
        if (continuedAfter !== undefined) await checkNotDeleted(store, stream, continuedAfter, call);
        else if (page[0]?.keyText === sealKey || (from > 1 && (await kv.get(sealKey, call)) !== undefined)) return;
        continuedAfter = isFullPage(page) ? page.at(-1) : undefined;
        for (const entry of page) {
          const record = parseEvent(entry);
          const { id, type, timeMs, erased } = record.header;
          const location = { stream, version: parseStreamVersion(entry.keyText), timeMs };
          if (erased === true) yield { id, type: undefined, data: undefined, ...location, erased };
          else yield { id, type, data: formats.decode(record), ...location };
        }
      }
      if (continuedAfter !== undefined) await checkNotDeleted(store, stream, continuedAfter, call);
    },
  };
}

/** Each page has its own revision, so a read could otherwise end early, or continue in a new stream of the same name. */
async function checkNotDeleted(
  { kv, keys }: LogStore,
  stream: string,
  lastRead: Entry,
  call: CallOptions,
): Promise<void> {
  const { results } = await kv.txn({ success: [{ get: keys.streamSealKey(stream) }, { get: lastRead.key }] }, call);
  const [seal, stored] = results.map(({ entry }) => entry);
  if (seal === undefined && stored !== undefined && parseEvent(stored).header.id === parseEvent(lastRead).header.id)
    return;
  const message = `read: the stream ${JSON.stringify(stream)} was deleted during the read; discard the events that were returned`;
  throw new KvorumError('CONFLICT', message, { details: { stream } });
}

export async function eraseStream({ kv, keys }: LogStore, stream: string): Promise<number> {
  const range = { prefix: keys.streamPrefix(checkName(stream, 'stream')), limit: erasePageEventsMax };
  let count = 0;
  for (let isDone = false; !isDone;) {
    isDone = true;
    for await (const page of readPages(kv, range)) {
      const entries = page.filter((entry) => parseEvent(entry).header.erased !== true);
      if (entries.length === 0) continue;
      // After a restore, the same version may belong to another event, whose header must not be replaced.
      const erase = {
        compare: entries.map(({ key, modRevision }) => ({ key, modRevision })),
        success: entries.map((entry) => ({
          put: entry.key,
          value: encodeEvent({ ...parseEvent(entry).header, erased: true }),
        })),
      };
      const { response, wasRetried } = await retryUntilResponse(kv, () =>
        sendUsingReserve(erase, keys.streamSealKey(stream), (sent) => kv.txn(sent)),
      );
      if (response.succeeded || wasRetried) count += entries.length;
      isDone &&= response.succeeded;
    }
  }
  return count;
}

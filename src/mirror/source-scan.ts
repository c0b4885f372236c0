// Reads the source's keys for a mirror's initial copy. A range takes a round trip for every page, so a copy that
// starts from the beginning reads the snapshot with which a watch begins, which is a stream. A watch cannot resume
// its snapshot after a key, so an interrupted copy continues with a range at the same revision.

import type { Entry, Kvorum, RangeSelection, Watch, WatchBatch } from '../client/index.js';
import { scanWithRetries, type MirrorEnv, type OutageRetrier } from './outages.js';
import type { MirrorRecord } from './record.js';

export interface SourceScanOptions {
  readonly source: Kvorum;
  readonly retrier: OutageRetrier;
  readonly range: RangeSelection | undefined;
  readonly env: MirrorEnv;
  readonly signal: AbortSignal;
}

export interface SourceScan {
  /** The revision of the entries. It is later than the record's only if no key has been copied yet. */
  readonly revision: number;
  /** In key order. */
  readonly entries: AsyncIterable<Entry> | Iterable<Entry>;
  /** Call it if the entries may not have been read to their end. */
  readonly close?: () => void;
}

const stallCheckMs = 1_000;

/** Begins to read the keys that the copy in `record` still lacks. */
export async function openSourceScan(options: SourceScanOptions, record: MirrorRecord): Promise<SourceScan> {
  const { source, range, signal } = options;
  const { revision, through } = record;
  // Revision 0 is the empty store, and cannot be read.
  if (revision === 0) return { revision, entries: [] };
  if (through !== undefined) return { revision, entries: readPages(options, revision, through) };
  const watch = source.watch({ ...range, current: true, signal });
  const first = await nextBatch(watch, options.env);
  if (first === undefined) return { revision, entries: readPages(options, revision, undefined) };
  return { revision: first.revision, entries: readSnapshot(options, watch, first), close: () => watch.close() };
}

async function* readSnapshot(options: SourceScanOptions, watch: Watch, first: WatchBatch): AsyncGenerator<Entry, void> {
  let batch: WatchBatch | undefined = first;
  let lastKey: Uint8Array | undefined;
  // A watch that moves to another node starts over, with a later snapshot or with changes.
  while (batch === first || (batch?.kind === 'resync' && !batch.isFirst)) {
    for (const { key, entry } of batch.events) {
      if (entry !== undefined) yield entry;
      lastKey = key;
    }
    if (!batch.more) return watch.close();
    batch = await nextBatch(watch, options.env);
  }
  watch.close();
  yield* readPages(options, first.revision, lastKey);
}

/** Closes a watch that has stalled or failed, and returns `undefined`. The range that replaces it reports the cause. */
async function nextBatch(watch: Watch, env: MirrorEnv): Promise<WatchBatch | undefined> {
  const stopChecking = env.setInterval(stallCheckMs, () => {
    if (watch.status.state === 'stalled') watch.close();
  });
  try {
    return (await watch.next()).value ?? undefined;
  } catch {
    return undefined;
  } finally {
    stopChecking();
  }
}

function readPages(
  { source, retrier, range, signal }: SourceScanOptions,
  revision: number,
  after: Uint8Array | undefined,
): AsyncGenerator<Entry, void> {
  return scanWithRetries(retrier, 'source', source, { ...range, after, revision, signal });
}

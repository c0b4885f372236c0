// Undoes the first pieces of a source revision that was too large for one transaction, when the source is lost before the
// rest has arrived. The target's own history has the earlier values. Each write also changes the record, as a mirror's
// step does, so a mirror that is still running stops, and an interrupted undo can be repeated.

import { toByteString, type ByteString } from '../base/bytes.js';
import { copyCalls } from '../client/copy-calls.js';
import { KvorumError, type Entry, type Kvorum, type KvorumClient, type WriteStep } from '../client/index.js';
import { allowLargeValue } from '../client/keys/copied-value.js';
import type { Revision } from '../kv/commands.js';
import { splitIntoTransactions } from './backlog.js';
import { decodeRange, encodeRecord, parseRecord, recordKey, type MirrorRecord } from './record.js';

interface WholeStep {
  /** The newest record without `partial`, and its revision in the target. */
  readonly record: MirrorRecord;
  readonly revision: Revision;
  /** The revisions of the target in which the pieces, or an earlier undo, were written. */
  readonly laterSteps: ReadonlySet<Revision>;
}

/** This many earlier values are read at once. */
const readKeysMax = 128;

/** `entry` holds a record with `partial`. Returns early if another process changes it. Throws `COMPACTED`. */
export async function undoPartialRevision(target: Kvorum, entry: Entry, signal: AbortSignal): Promise<void> {
  const newest = parseRecord(entry.value);
  const whole = await findLastWholeStep(target, entry.modRevision, signal);
  const { keys, hasClientWrites } = await findKeysOfPieces(target, whole, signal);
  let { modRevision } = entry;
  const commit = async (writes: readonly WriteStep[], record: MirrorRecord): Promise<boolean> => {
    const success = [...writes, { put: recordKey, value: encodeRecord(record) }];
    const result = await target.txn({ compare: [{ key: recordKey, modRevision }], success }, { signal });
    modRevision = result.revision;
    return result.succeeded;
  };
  for (let at = 0; at < keys.length; at += readKeysMax) {
    const writes = await readEarlierState(target, keys.slice(at, at + readKeysMax), whole.revision, signal);
    for (const piece of splitIntoTransactions(writes)) {
      if (!(await commit(piece, { ...whole.record, partial: newest?.partial, writer: `undo/${modRevision}` }))) return;
    }
  }
  await commit([], {
    ...whole.record,
    writer: `undo/${modRevision}`,
    hasClientWrites: hasClientWrites || newest?.hasClientWrites,
  });
}

async function findLastWholeStep(target: Kvorum, newest: Revision, signal: AbortSignal): Promise<WholeStep> {
  const laterSteps = new Set<Revision>();
  for (let through = newest; ;) {
    const changes = await target.history(recordKey, { revision: through, limit: 100, signal });
    if (changes.length === 0)
      throw new KvorumError('COMPACTED', "the target has compacted the mirror's last whole step");
    for (const { revision, entry } of changes) {
      const record = entry && parseRecord(entry.value);
      if (record !== undefined && record.partial === undefined) return { record, revision, laterSteps };
      laterSteps.add(revision);
      through = revision - 1;
    }
  }
}

/** A key that a client has written after its piece is the client's, and is left as it is. */
async function findKeysOfPieces(
  target: Kvorum,
  { record, revision, laterSteps }: WholeStep,
  signal: AbortSignal,
): Promise<{ readonly keys: Uint8Array[]; readonly hasClientWrites: boolean }> {
  const written = new Map<ByteString, { readonly key: Uint8Array; readonly expires: boolean }>();
  let hasClientWrites = false;
  const options = { ...decodeRange(record.range), signal };
  for (
    let page = await target.changesSince(revision, options);
    ;
    page = await target.changesSince(page.position, options)
  ) {
    for (const { key, keyText, entry, revision: changed } of page.events) {
      if (keyText === recordKey) continue;
      const name = toByteString(key);
      const isExpiry = entry === undefined && written.get(name)?.expires === true;
      // The copy releases the page that holds the key.
      if (laterSteps.has(changed))
        written.set(name, { key: Uint8Array.from(key), expires: (entry?.leaseId ?? 0) !== 0 });
      else if (!isExpiry) written.delete(name);
      hasClientWrites ||= !laterSteps.has(changed) && entry?.leaseId === 0;
    }
    if (!page.more) return { keys: [...written.values().map(({ key }) => key)], hasClientWrites };
  }
}

/** An expiring key returns to its lease. If that has ended, so has the key. */
async function readEarlierState(
  target: Kvorum,
  keys: readonly Uint8Array[],
  revision: Revision,
  signal: AbortSignal,
): Promise<WriteStep[]> {
  const entries = await Promise.all(keys.map((key) => target.get(key, { revision, signal })));
  const leased = entries.flatMap((entry) =>
    entry?.leaseId ? { leaseId: entry.leaseId, key: toByteString(entry.key) } : [],
  );
  const leases = await (target as KvorumClient)[copyCalls]().readCopiedLeases(leased, { signal });
  const liveIds = new Set(leases.map(({ leaseId }) => leaseId));
  return keys.map((key, at) => {
    const entry = entries[at];
    if (entry === undefined || (entry.leaseId !== 0 && !liveIds.has(entry.leaseId))) return { delete: key };
    const put = { put: key, value: allowLargeValue(entry.value) };
    return entry.leaseId === 0 ? put : { ...put, lease: entry.leaseId };
  });
}

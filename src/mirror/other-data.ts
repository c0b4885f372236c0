// Detects data in a mirror's target that did not come from the mirror.

import { checkRange } from '../client/arguments.js';
import { KvorumError, type Kvorum, type RangeSelection } from '../client/index.js';
import type { Revision } from '../kv/commands.js';
import { isPermanentKey } from './mirrored-keys.js';
import { decodeRange, recordKey, type EncodedRange } from './record.js';

interface ReadAt {
  readonly revision: Revision;
  readonly signal: AbortSignal;
}

/** Whether the target has a key outside the mirrored range, apart from the mirror record. */
export async function hasKeysOutside(target: Kvorum, range: EncodedRange, at: ReadAt): Promise<boolean> {
  const { start, end } = checkRange(decodeRange(range));
  const outside: RangeSelection[] = [];
  if (start !== '') outside.push({ end: Buffer.from(start, 'latin1') });
  if (end !== undefined) outside.push({ start: Buffer.from(end, 'latin1') });
  for (const selection of outside) {
    const entries = await target.range({ ...selection, ...at, keysOnly: true, limit: 2 }).all();
    if (entries.some(({ keyText }) => keyText !== recordKey)) return true;
  }
  return false;
}

/** Whether a client put a permanent key after the mirror's last step. `releasedRevision` is that of the released record. */
export async function hasClientWrites(target: Kvorum, releasedRevision: Revision, at: ReadAt): Promise<boolean> {
  const [, lastStep] = await target.history(recordKey, { ...at, limit: 2 });
  const mirroredRevision = lastStep?.revision ?? releasedRevision;
  if (await isUnchangedSince(target, mirroredRevision, at)) return false;
  for await (const entry of target.range({ ...at, keysOnly: true })) {
    if (entry.modRevision > mirroredRevision && isPermanentKey(entry)) return true;
  }
  return false;
}

/** Whether the history shows no change other than that of the record. The usual takeover then needs no scan. */
async function isUnchangedSince(target: Kvorum, since: Revision, { revision, signal }: ReadAt): Promise<boolean> {
  try {
    const { events } = await target.changesSince(since, { limit: 2, signal });
    return events.every((event) => event.keyText === recordKey || event.revision > revision);
  } catch (error) {
    if (KvorumError.is(error, 'COMPACTED')) return false;
    throw error;
  }
}

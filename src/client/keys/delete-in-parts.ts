// The client's fallback for a range delete that is too large for one command. It repeatedly lists the next
// keys and deletes up to the last of them. Each part is atomic but the whole is not, so a failure midway
// reports how many keys were deleted.

import type { ByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import type { DeleteRangeOperation } from '../../kv/commands.js';
import type { RangeResponse, WriteResponse } from '../../wire/clients/responses.js';
import type { DeleteResult } from '../options.js';
import { nextKey } from './key-order.js';
import type { EngineRange } from '../engine/requests.js';

export interface RangeDeleteContext {
  /** The clock for `timeoutMs`. */
  nowMs(): number;
  write(operation: DeleteRangeOperation, timeoutMs: number): Promise<WriteResponse>;
  readPage(page: EngineRange, timeoutMs: number): Promise<RangeResponse>;
}

/**
 * The initial number of keys per part: half of what one command may touch. It shrinks if a part is too large.
 */
export const keysPerDeleteMax = 5_000;

/** The caller's own limit for the whole delete, or the client's default, which applies to each request. */
export type DeleteTimeout = { readonly totalMs: number } | { readonly eachMs: number };

/** Deletes `range` in one command if the cluster accepts that, and otherwise in parts. */
export async function deleteInParts(
  range: { readonly start: ByteString; readonly end: ByteString | undefined },
  timeout: DeleteTimeout,
  steps: RangeDeleteContext,
): Promise<DeleteResult> {
  const startMs = steps.nowMs();
  const timeLeftMs = (): number =>
    'eachMs' in timeout ? timeout.eachMs : Math.max(1, startMs + timeout.totalMs - steps.nowMs());
  try {
    const { count, revision } = await steps.write({ kind: 'deleteRange', ...range }, timeLeftMs());
    return { deleted: count, revision };
  } catch (error) {
    if (!KvorumError.is(error, 'TOO_LARGE')) throw error;
  }
  let deleted = 0;
  let revision = 0;
  let partKeys = keysPerDeleteMax;
  let { start } = range;
  try {
    for (;;) {
      const page = await steps.readPage(pageRequest(start, range.end, partKeys), timeLeftMs());
      revision ||= page.revision;
      const last = page.records.at(-1);
      if (last === undefined) return { deleted, revision };
      const end = nextKey(last.key);
      const part = await deletePart({ kind: 'deleteRange', start, end }, timeLeftMs(), steps);
      if (part === undefined && partKeys > 1) {
        partKeys = Math.ceil(partKeys / 4);
        continue;
      }
      deleted += part?.count ?? 0;
      revision = part?.revision ?? revision;
      if (!page.more || end === undefined) return { deleted, revision };
      start = end;
    }
  } catch (error) {
    if (deleted === 0 || !KvorumError.is(error)) throw error;
    const message = `${error.message}; ${deleted} keys of the range were deleted before the failure`;
    throw new KvorumError(error.code, message, {
      outcome: 'unknown',
      details: { ...error.details, deleted },
      cause: error,
    });
  }
}

/** Returns `undefined` if this part is also too large. */
async function deletePart(
  operation: DeleteRangeOperation,
  timeoutMs: number,
  steps: RangeDeleteContext,
): Promise<WriteResponse | undefined> {
  try {
    return await steps.write(operation, timeoutMs);
  } catch (error) {
    if (KvorumError.is(error, 'TOO_LARGE')) return undefined;
    throw error;
  }
}

function pageRequest(start: ByteString, end: ByteString | undefined, limit: number): EngineRange {
  return {
    kind: 'range',
    start,
    end,
    limit,
    reverse: false,
    keysOnly: true,
    consistency: { kind: 'linearizable' },
    revision: 0,
    minRevision: 0,
    readFrom: 'leader',
  };
}

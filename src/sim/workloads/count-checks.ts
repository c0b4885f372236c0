// Follows each range read of a simulated client with counts, and compares them with the keys that it returned.
// Those keys are themselves checked against the store's history.

import { KvorumError, type ErrorCode } from '../../base/errors.js';
import type { EngineRange } from '../../client/engine/requests.js';
import { readOptionsAt, type Submitter } from './requests.js';

/** No fault or compaction explains these errors of a count. */
const unexpectedErrorCodes: readonly ErrorCode[] = ['INTERNAL', 'INVALID_ARGUMENT'];

/** All keys that a range had at a revision. */
interface RangeKeysAtRevision {
  readonly request: EngineRange;
  readonly calledUs: number;
  readonly revision: number;
  readonly keys: readonly string[];
}

export interface CountCheckContext {
  readonly nowUs: () => number;
  /** Whether a request made at this time may have read a lost history, whose revisions the surviving one reuses. */
  readonly mayHaveReadLostHistory: (calledUs: number) => boolean;
  /** Gets a message for a wrong count, and `undefined` for a correct one. */
  readonly onCounted: (mismatch: string | undefined) => void;
}

export function wrapWithCountChecks(engine: Submitter, context: CountCheckContext): Submitter {
  const { nowUs, mayHaveReadLostHistory, onCounted } = context;
  const listings: RangeKeysAtRevision[] = [];
  /** Counts the range, or its part before the key at `endIndex`. */
  const count = (listing: RangeKeysAtRevision, endIndex: number, timeoutMs: number): void => {
    const { request, calledUs, revision, keys } = listing;
    const { start, readFrom = 'leaderOrFaster' } = request;
    const end = keys[endIndex] ?? request.end;
    const expected = Math.min(endIndex, keys.length);
    engine.submit({ kind: 'count', start, end, ...readOptionsAt(revision, readFrom) }, timeoutMs, (response) => {
      const what = `count from ${start} to ${end ?? 'the last key'} at revision ${revision}`;
      if (KvorumError.is(response)) {
        if (unexpectedErrorCodes.includes(response.code)) onCounted(`${what} failed: ${response.message}`);
      } else if (response.kind !== 'counted') onCounted(`${what} returned a response of kind ${response.kind}`);
      else if (!mayHaveReadLostHistory(calledUs))
        onCounted(
          response.count === expected ? undefined : `${what} is ${response.count}, but a range had ${expected}`,
        );
    });
  };
  return {
    submit: (request, timeoutMs, done) => {
      const calledUs = nowUs();
      return engine.submit(request, timeoutMs, (response) => {
        const isPage = request.kind === 'range' && !KvorumError.is(response) && response.kind === 'page';
        // A count at revision 0 would read the current revision.
        if (isPage && !response.more && response.revision > 0) {
          const keys = response.records.map(({ key }) => key);
          const listing = { request, calledUs, revision: response.revision, keys };
          const number = listings.push(listing);
          count(listing, Infinity, timeoutMs);
          // An earlier revision may be too old for a node's journal, or precede its restart.
          count(listings[number >> 1] ?? listing, 1 + (number % 8), timeoutMs);
        }
        done(response);
      });
    },
  };
}

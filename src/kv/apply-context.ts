// The apply context holds the in-progress state of one log entry: the state that the entry started from, the
// effects of its commands so far, and the data that the next command waits for. Readers see none of these
// effects until the entry is fully applied.

import { assert } from '../base/assert.js';
import { Hash64 } from '../base/hash.js';
import type { AccessChange } from './access/model.js';
import type { Command, CommandResult, EntryTimes, PrincipalName } from './commands.js';
import type { Prefetch } from './operations/prefetch.js';
import type { Session } from './tables/sessions.js';
import type { StoreRange, StoreRecord } from './store.js';

export interface EntryToApply {
  /** Position in the log: one more than the last one applied. */
  readonly index: number;
  readonly term: number;
  /** `undefined` for entries without timestamps (no-op, configuration), which have no commands either. */
  readonly times: EntryTimes | undefined;
  readonly commands: readonly Command[];
  /** Only in entry 1, the bootstrap entry: the cluster's initial format level. */
  readonly formatLevel?: number;
  /** Only in entry 1 of a cluster that starts closed: its roles, users and tokens. */
  readonly initialAccess?: readonly AccessChange[] | undefined;
  /** Only in later configuration entries: the entry's payload. */
  readonly configuration?: Uint8Array;
}

/** The state before an entry. */
export interface StateBeforeEntry {
  readonly clusterTimeMs: number;
  readonly wallTimeMs: number;
  readonly formatLevel: number;
  readonly stateHashHigh: number;
  readonly stateHashLow: number;
}

/** An entry being applied. */
export interface ApplyContext {
  readonly index: number;
  readonly term: number;
  readonly clusterTimeMs: number;
  readonly wallTimeMs: number;
  /** The state's format level after the commands so far. */
  formatLevel: number;
  /** The results so far. The length is the position of the current command. */
  readonly results: CommandResult[];
  /** The running hash of the effects so far. */
  readonly effectsHash: Hash64;
  /** The current command's prefetch, if it needs a range. */
  prefetch: Prefetch | undefined;
  /** The sender of the current command; `undefined` if anonymous. */
  principal: PrincipalName | undefined;
  /** Whether the leader found the sender of the current command to be a root user. */
  isRoot: boolean;
  /** The session of the current command while that command is partly applied. */
  activeSession: Session | undefined;
  /** The range that the current command waits for. */
  rangeToFetch: StoreRange | undefined;
}

/** Starts an entry: advances the timestamps and chains its index into the state hash. */
export function createApplyContext(entry: EntryToApply, base: StateBeforeEntry): ApplyContext {
  const { index, term, times } = entry;
  assert(times !== undefined || entry.commands.length === 0, () => `entry ${index} has commands but no timestamps`);
  const effectsHash = new Hash64(base.stateHashHigh, base.stateHashLow).addNumber(index);
  let { clusterTimeMs, wallTimeMs, formatLevel } = base;
  if (times !== undefined) {
    assert(
      Number.isSafeInteger(times.clusterTimeMs) && Number.isSafeInteger(times.wallTimeMs),
      () => `entry ${index} has timestamps that are not integers below 2^53`,
    );
    // Neither time goes backwards, whatever the leader wrote.
    clusterTimeMs = Math.max(clusterTimeMs, times.clusterTimeMs);
    wallTimeMs = Math.max(wallTimeMs, times.wallTimeMs);
    effectsHash.addNumber(clusterTimeMs).addNumber(wallTimeMs);
  }
  if (entry.formatLevel !== undefined) {
    assert(index === 1, () => `entry ${index} sets the initial format level, which only entry 1 may do`);
    formatLevel = entry.formatLevel;
    effectsHash.addNumber(formatLevel);
  }
  return {
    index,
    term,
    clusterTimeMs,
    wallTimeMs,
    formatLevel,
    results: [],
    effectsHash,
    prefetch: undefined,
    principal: undefined,
    isRoot: false,
    activeSession: undefined,
    rangeToFetch: undefined,
  };
}

/** Supplies the records that the entry waits for. Throws CORRUPT. */
export function provideRecords(context: ApplyContext, range: StoreRange, records: readonly StoreRecord[]): void {
  const { prefetch, rangeToFetch } = context;
  assert(
    prefetch !== undefined && rangeToFetch !== undefined,
    () => `entry ${context.index} is not waiting for a range`,
  );
  assert(
    rangeToFetch.start === range.start && rangeToFetch.end === range.end && rangeToFetch.limit === range.limit,
    () => `entry ${context.index} is waiting for a different range than the one provided`,
  );
  context.rangeToFetch = undefined;
  prefetch.provideRecords(rangeToFetch, records);
}

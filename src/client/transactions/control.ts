// Internal API through which `kvorum/kit` and indexes control a `transact` call: they can set savepoints, combine
// reads, and send the commit themselves.

import * as check from '../arguments.js';
import type { Entry } from '../entry.js';
import type { Transaction, TransactionResult, TransactionScope } from './types.js';

/** `results` are those of the extra steps. Reading them throws RESULT_GONE if history was compacted. */
export interface DetachedResult extends TransactionResult {
  /** The reads and the extra compares held, but a compare given to `expect` did not. */
  readonly unmet: boolean;
}

/**
 * Commits a detached attempt together with `extra` compares and steps, which must not write the attempt's
 * keys. It may be called repeatedly. The signal and deadline of `transact` do not apply to it.
 */
export type DetachedCommit = (extra: Transaction, timeoutMs?: number) => Promise<DetachedResult>;

export interface ScopeSize {
  /** The compares and steps that the commit would have. */
  readonly operationCount: number;
  readonly bytes: number;
  readonly expectationCount: number;
  /** The keys and ranges that were read. */
  readonly readCount: number;
}

export interface ScopeControl {
  /** Returns a function that drops all later writes and expectations. Later reads are still compared. */
  savepoint(): () => void;
  size(): ScopeSize;
  /** Whether a write of the key is buffered. */
  hasWritten(key: string): boolean;
  /**
   * Reads keys and small prefixes like `get` and `range`, but in one request. The result returns the entries of each,
   * with the writes that are buffered when it is called.
   */
  readTogether(keys: readonly string[], prefixes: readonly string[]): Promise<() => Map<string, Entry[]>>;
  /** Reads the first keys of a prefix like `range`, but the commit does not compare them. */
  peekKeys(prefix: string, limit: number): Promise<Entry[]>;
  /** Makes the commit compare a prefix in which `peekKeys` has found no records. */
  requireStillEmpty(prefix: string): void;
  /** Names the keys of an index, which `index-upkeep.ts` treats differently from the caller's own. */
  addIndex(stateKey: string, entryPrefix: string): void;
  /** Delays the commit until `isWanted` is known, and then deletes the key with it. */
  deleteIf(key: string, isWanted: Promise<boolean>): void;
  /** Calls `verify` after the function has returned. If it throws, the attempt fails with its error. */
  verifyBeforeCommit(verify: () => void): void;
  /** Delays the end of the attempt until `condition` resolves. If it rejects, the attempt fails with its error. */
  delayCommitUntil(condition: Promise<unknown>): void;
  /** Makes `transact` commit nothing. Call the result only after `transact` has resolved. */
  detach(): DetachedCommit;
}

/** A registered symbol, so that the kit works with a client from another copy of the package. */
export const scopeControl = Symbol.for('kvorum.scopeControl');

/** `undefined` for a wrapper that has only the public methods of a scope. */
export function findScopeControl(scope: TransactionScope): ScopeControl | undefined {
  return (scope as { [scopeControl]?: ScopeControl })[scopeControl];
}

/** Throws INVALID_ARGUMENT unless `scope` is the argument of a `transact` function. */
export function requireScopeControl(scope: TransactionScope): ScopeControl {
  const control = findScopeControl(scope);
  if (control !== undefined) return control;
  throw check.invalidArgumentError(
    'expected the scope of a transact function; pass tx itself, not a copy of its methods',
  );
}

// The interface that every operation implements for the state machine, request validation and the free-space
// check. Each operation is declared in its own file and listed in the registry (index.ts).

import type { ByteString } from '../../base/bytes.js';
import type { WriteTxn } from '../write-txn.js';
import type { ClientOperation, CachedResult, LeaderCommand } from '../commands.js';
import type { FormatSupport } from '../format-level.js';
import type { Memtables } from '../memtables.js';
import type { ApplyContext } from '../apply-context.js';
import type { PendingFetch } from './prefetch.js';
import type { Tables } from '../tables/index.js';
import type { Session } from '../tables/sessions.js';

/** The state that operations work on. A state machine has one instance. */
export interface OperationState {
  readonly memtables: Memtables;
  /** Already started for the current command. */
  readonly txn: WriteTxn;
  readonly tables: Tables;
  readonly formatSupport: FormatSupport;
}

export type KeyAccessMode = 'read' | 'write';

/** Receives the keys and ranges that an operation touches, in order. */
export interface TouchedKeyVisitor {
  visitKey(access: KeyAccessMode, key: ByteString): void;
  /** `start` (inclusive) .. `end` (exclusive; `undefined`: to the last key). */
  visitRange(access: KeyAccessMode, start: ByteString, end: ByteString | undefined): void;
}

export interface OperationRule<O extends ClientOperation> {
  /** Whether the operation can grow the store. Such operations are rejected when disk space is low. */
  growsStore(operation: O): boolean;
  /** Whether the operation closes its own session, and so frees space in the session table. */
  readonly endsSession: boolean;
  /** Whether the session caches the result for retries. */
  readonly cachesResult: boolean;
  /**
   * Visits every key and range that the operation may read or write in any state, with bounds as decoded. A
   * written key is not also reported as read, even if a condition examines it.
   */
  visitKeys(operation: O, visitor: TouchedKeyVisitor): void;
  /** Visits the single keys whose current value the operation may read, so that a slow store can prefetch it. */
  visitValueReads?(operation: O, visit: (key: ByteString) => void): void;
  /**
   * Returns what the operation must wait for, or `undefined` if it can be applied. Called again after each
   * fetch or tick. Changes only `context.prefetch`. Operations that read only single keys need no fetch and omit
   * this method.
   */
  nextFetch?(scope: OperationState, context: ApplyContext, operation: O): PendingFetch | undefined;
  /**
   * Applies the operation, writing only through `scope.txn`. Returns `undefined` to yield; it is then
   * called again on a later tick, and its writes stay invisible meanwhile.
   */
  apply(scope: OperationState, context: ApplyContext, operation: O, session: Session): CachedResult | undefined;
}

export interface LeaderCommandRule<C extends LeaderCommand> {
  /**
   * Applies the command and adds its changes to `context.effectsHash`. Returns `undefined` to yield, like an
   * operation, and keeps its progress in `context.prefetch`.
   */
  apply(scope: OperationState, context: ApplyContext, command: C): CachedResult | undefined;
}

// Decides what a revert does with one key. The plan and the writes use the same rules.

import { isSameBytes, type ByteString } from '../base/bytes.js';
import { expiryOf } from '../client/history/undo.js';
import type { ChangeRecord, LeaseId, Revision } from '../kv/commands.js';
import { entryDataBytes } from '../kv/quota-rules.js';

/** The changes after the revision `from`, up to and including `to`. */
export interface Period {
  readonly from: Revision;
  readonly to: Revision;
}

export interface OldVersion {
  readonly value: Uint8Array;
  readonly leaseId: LeaseId;
}

/** What is known of a lease. A lease that is not known is an ordinary one, or has ended. */
export type LeaseState = { readonly ttlRemainingMs: number } | 'attachable' | 'foreign';

/** The newest change of a key, as it was last read. */
export interface KeyState {
  readonly exists: boolean;
  /** The revision of the last put or delete. It is 0 if that delete has been compacted. */
  readonly revision: Revision;
  /** The revision of the last put. For a missing key it is 0 unless the key has `gainedLease` and that put is known. */
  readonly putRevision: Revision;
  readonly leaseId: LeaseId;
  readonly valueBytes: number;
  readonly hasOldValue: boolean;
}

/** A key that differs between the two ends of the period. */
export interface PlannedKey {
  readonly key: ByteString;
  /** `undefined` if the key did not exist before the period. */
  readonly old: OldVersion | undefined;
  readonly existedAtEnd: boolean;
  /** The period left the key with a TTL or a lease that its old version did not have. */
  readonly gainedLease: boolean;
  /** The key existed throughout the period. */
  readonly wasOverwritten: boolean;
  readonly state: KeyState;
}

export interface RevertRules {
  /** The last revision of the period. */
  readonly to: Revision;
  /** Whether to restore the keys that `mayHaveExpired`. */
  readonly restoresExpired?: boolean | undefined;
}

/**
 * - `restore`, `delete`: the key is written.
 * - `done`: it is already in its target state.
 * - `changedLater`: it is kept, because it changed after the period.
 * - `leased`: it is kept, because it has an ordinary lease, or had one that this user cannot attach it to.
 * - `notRestored`: it stays absent, because its old version had an ordinary lease, or a TTL that has ended.
 * - `ttlEnded`: it is kept, because the lease or TTL of its old version has ended.
 */
export const outcomes = ['restore', 'delete', 'done', 'changedLater', 'leased', 'notRestored', 'ttlEnded'] as const;
export type Outcome = (typeof outcomes)[number];

export interface Decision {
  readonly planned: PlannedKey;
  readonly outcome: Outcome;
  readonly write?: { readonly value: Uint8Array; readonly ttlMs?: number; readonly leaseId?: LeaseId } | 'delete';
  /** The version with the period's TTL has gone. History does not record whether it expired or a client deleted it. */
  readonly mayHaveExpired?: boolean;
}

export function toKeyState(newest: ChangeRecord | undefined, old: OldVersion | undefined): KeyState {
  const exists = newest !== undefined && !newest.deleted;
  return {
    exists,
    revision: newest?.modRevision ?? 0,
    putRevision: exists ? newest.modRevision : 0,
    leaseId: newest?.leaseId ?? 0,
    valueBytes: newest?.value.length ?? 0,
    hasOldValue: exists && old !== undefined && isSameBytes(newest.value, old.value),
  };
}

export function decide(
  planned: PlannedKey,
  { to, restoresExpired = false }: RevertRules,
  leases: ReadonlyMap<LeaseId, LeaseState>,
): Decision {
  const { old, existedAtEnd, gainedLease, state } = planned;
  const oldLeaseId = old?.leaseId ?? 0;
  const hasTtl = typeof leases.get(state.leaseId) === 'object';
  if (state.leaseId !== 0 && !hasTtl)
    return { planned, outcome: state.hasOldValue && state.leaseId === oldLeaseId ? 'done' : 'leased' };

  // A key that is missing although it outlived the period was deleted later, even if that delete has been compacted.
  const isChangedLater = state.revision > to || state.exists !== existedAtEnd;
  const mayHaveExpired = gainedLease && !state.exists && state.putRevision <= to;
  const restoration = findRestoration(planned, leases.get(oldLeaseId));
  if (!state.exists && restoration === undefined) return { planned, outcome: old ? 'notRestored' : 'done' };
  if (isChangedLater && !(mayHaveExpired && restoresExpired)) {
    // A restored TTL has a new lease, so only the kind of lease is compared.
    const isDone = state.hasOldValue && hasTtl === (oldLeaseId !== 0);
    return { planned, outcome: isDone ? 'done' : 'changedLater', mayHaveExpired };
  }
  if (old === undefined) return { planned, outcome: 'delete', write: 'delete' };
  if (restoration !== undefined) return { planned, outcome: 'restore', write: restoration, mayHaveExpired };
  return { planned, outcome: typeof leases.get(oldLeaseId) === 'string' ? 'leased' : 'ttlEnded' };
}

/** The write that gives the key its old version with its old lifetime, if there is one. */
function findRestoration({ old, wasOverwritten, state }: PlannedKey, lease: LeaseState | undefined): Decision['write'] {
  if (old === undefined) return undefined;
  const { value, leaseId } = old;
  if (leaseId === 0) return { value };
  if (typeof lease === 'object')
    return lease.ttlRemainingMs > 0 ? { value, ...expiryOf(lease.ttlRemainingMs) } : undefined;
  // Its holder has given a deleted lock or claim up, and would never release a restored one.
  return lease === 'attachable' && wasOverwritten && state.exists ? { value, leaseId } : undefined;
}

/** What the decision's write adds to the live data, as the store quota counts it. It is negative if it frees space. */
export function growthBytesOf({ planned: { key, state }, write }: Decision): number {
  if (write === undefined) return 0;
  const afterBytes = write === 'delete' ? 0 : entryDataBytes(key, write.value.length);
  return afterBytes - (state.exists ? entryDataBytes(key, state.valueBytes) : 0);
}

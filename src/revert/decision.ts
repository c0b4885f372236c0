// Decides what a revert does with one key. The plan and the writes use the same rules.

import { isSameBytes, type ByteString } from '../base/bytes.js';
import type { ChangeRecord, LeaseId, Revision } from '../kv/commands.js';

/** The changes after the revision `from`, up to and including `to`. */
export interface Period {
  readonly from: Revision;
  readonly to: Revision;
}

export interface OldVersion {
  readonly value: Uint8Array;
  readonly leaseId: LeaseId;
}

/** The newest change of a key, as it was last read. */
export interface KeyState {
  readonly exists: boolean;
  /** The revision of the last put or delete. It is 0 if that delete has been compacted. */
  readonly revision: Revision;
  readonly leaseId: LeaseId;
  readonly hasOldValue: boolean;
}

/** A key that differs between the two ends of the period. */
export interface PlannedKey {
  readonly key: ByteString;
  /** `undefined` if the key did not exist before the period. */
  readonly old: OldVersion | undefined;
  readonly existedAtEnd: boolean;
  readonly state: KeyState;
}

/**
 * - `restore`, `delete`: the key is written.
 * - `done`: it is already in its target state.
 * - `changedLater`, `leased`: it is kept, because it changed after the period or has an ordinary lease.
 * - `notRestored`: its old version had an ordinary lease or a TTL that has run out, so it ends up absent.
 */
export const outcomes = ['restore', 'delete', 'done', 'changedLater', 'leased', 'notRestored'] as const;
export type Outcome = (typeof outcomes)[number];

export interface Decision {
  readonly planned: PlannedKey;
  readonly outcome: Outcome;
  readonly write?: { readonly value: Uint8Array; readonly ttlMs?: number } | 'delete';
}

export function toKeyState(newest: ChangeRecord | undefined, old: OldVersion | undefined): KeyState {
  const exists = newest !== undefined && !newest.deleted;
  return {
    exists,
    revision: newest?.modRevision ?? 0,
    leaseId: newest?.leaseId ?? 0,
    hasOldValue: exists && old !== undefined && isSameBytes(newest.value, old.value),
  };
}

/** `remainingMsByLease` has the TTL leases that have not ended. Any other lease counts as an ordinary one. */
export function decide(planned: PlannedKey, to: Revision, remainingMsByLease: ReadonlyMap<LeaseId, number>): Decision {
  const { old, existedAtEnd, state } = planned;
  const hasTtl = remainingMsByLease.has(state.leaseId);
  if (state.leaseId !== 0 && !hasTtl) return { planned, outcome: 'leased' };

  // A key that is missing although it outlived the period was deleted later, even if that delete has been compacted.
  const isChangedLater = state.revision > to || state.exists !== existedAtEnd;
  const ttlMs = remainingMsByLease.get(old?.leaseId ?? 0) ?? 0;
  const hadLease = old !== undefined && old.leaseId !== 0;
  const isRestorable = old !== undefined && (!hadLease || ttlMs > 0);
  if (!state.exists && !isRestorable) return { planned, outcome: hadLease ? 'notRestored' : 'done' };
  // A restored TTL has a new lease, so only the kind of lease is compared.
  if (isChangedLater) return { planned, outcome: state.hasOldValue && hasTtl === hadLease ? 'done' : 'changedLater' };
  if (!isRestorable) return { planned, outcome: hadLease ? 'notRestored' : 'delete', write: 'delete' };
  return { planned, outcome: 'restore', write: hadLease ? { value: old.value, ttlMs } : { value: old.value } };
}

// Decides what a revert does with one key. The plan and the writes use the same rules.

import { isSameBytes, type ByteString } from '../base/bytes.js';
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
  readonly state: KeyState;
}

export interface RevertRules {
  /** The last revision of the period. */
  readonly to: Revision;
  /** The TTL leases of the keys that an earlier plan promised to restore. */
  readonly promisedLeases?: { has(leaseId: LeaseId): boolean } | undefined;
  /** Whether to restore the keys that `mayHaveExpired`. */
  readonly restoresExpired?: boolean | undefined;
}

/**
 * - `restore`, `delete`: the key is written.
 * - `done`: it is already in its target state.
 * - `changedLater`, `leased`: it is kept, because it changed after the period or has an ordinary lease.
 * - `notRestored`: its old version had an ordinary lease or a TTL that has run out, so it ends up absent.
 * - `ttlEnded`: it is kept as it is, because a plan promised to restore it and its old TTL has ended since.
 */
export const outcomes = ['restore', 'delete', 'done', 'changedLater', 'leased', 'notRestored', 'ttlEnded'] as const;
export type Outcome = (typeof outcomes)[number];

export interface Decision {
  readonly planned: PlannedKey;
  readonly outcome: Outcome;
  readonly write?: { readonly value: Uint8Array; readonly ttlMs?: number } | 'delete';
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

/** `remainingMsByLease` has the TTL leases that have not ended. Any other lease counts as an ordinary one. */
export function decide(
  planned: PlannedKey,
  { to, promisedLeases, restoresExpired = false }: RevertRules,
  remainingMsByLease: ReadonlyMap<LeaseId, number>,
): Decision {
  const { old, existedAtEnd, gainedLease, state } = planned;
  const hasTtl = remainingMsByLease.has(state.leaseId);
  if (state.leaseId !== 0 && !hasTtl) return { planned, outcome: 'leased' };

  // A key that is missing although it outlived the period was deleted later, even if that delete has been compacted.
  const isChangedLater = state.revision > to || state.exists !== existedAtEnd;
  const mayHaveExpired = gainedLease && !state.exists && state.putRevision <= to;
  const ttlMs = remainingMsByLease.get(old?.leaseId ?? 0) ?? 0;
  const hadLease = old !== undefined && old.leaseId !== 0;
  const isRestorable = old !== undefined && (!hadLease || ttlMs > 0);
  const hasTtlEnded = hadLease && !isRestorable && promisedLeases?.has(old.leaseId) === true;
  if (hasTtlEnded && !(state.exists && isChangedLater)) return { planned, outcome: 'ttlEnded' };
  if (!state.exists && !isRestorable) return { planned, outcome: hadLease ? 'notRestored' : 'done' };
  if (isChangedLater && !(mayHaveExpired && restoresExpired)) {
    // A restored TTL has a new lease, so only the kind of lease is compared.
    return { planned, outcome: state.hasOldValue && hasTtl === hadLease ? 'done' : 'changedLater', mayHaveExpired };
  }
  if (!isRestorable) return { planned, outcome: hadLease ? 'notRestored' : 'delete', write: 'delete' };
  const write = hadLease ? { value: old.value, ttlMs } : { value: old.value };
  return { planned, outcome: 'restore', write, mayHaveExpired };
}

/** What the decision's write adds to the live data, as the store quota counts it. It is negative if it frees space. */
export function growthBytesOf({ planned: { key, state }, write }: Decision): number {
  if (write === undefined) return 0;
  const afterBytes = write === 'delete' ? 0 : entryDataBytes(key, write.value.length);
  return afterBytes - (state.exists ? entryDataBytes(key, state.valueBytes) : 0);
}

// The requests that planning and applying a revert share.

import type { ByteString } from '../base/bytes.js';
import { historyCalls, listChanges, type HistoryCalls } from '../client/history/history.js';
import { KvorumError, type KvorumClient } from '../client/index.js';
import type { ChangeRecord, KeySpan, LeaseId, Revision } from '../kv/commands.js';
import {
  decide,
  toKeyState,
  type Decision,
  type KeyState,
  type LeaseState,
  type Period,
  type PlannedKey,
  type RevertRules,
} from './decision.js';

/** The number of keys that are read at once. With the largest values, they hold about 100 MB for each version. */
export const concurrentKeysMax = 64;

export class RevertStore {
  readonly client: KvorumClient;
  readonly signal: AbortSignal | undefined;

  constructor(client: KvorumClient, signal?: AbortSignal) {
    this.client = client;
    this.signal = signal;
  }

  /** Each access starts a new deadline, because a revert may take much longer than one call. */
  get calls(): HistoryCalls {
    return this.client[historyCalls]({ signal: this.signal });
  }

  /** `readableKey` is any key that the user may read. */
  async currentRevision(readableKey: ByteString): Promise<Revision> {
    return (await this.calls.keyHistory(readableKey, 0, 1)).revision;
  }

  /** Fails with COMPACTED if `revision` is gone. A get at a revision could miss that on a follower that lags. */
  async checkNotCompacted(readableKey: ByteString, revision: Revision): Promise<void> {
    await this.calls.keyHistory(readableKey, revision, 1);
  }

  /** Unlike a get, the key's history also shows a delete. */
  async readState({ key, old, gainedLease }: Omit<PlannedKey, 'state'>, revision: Revision): Promise<KeyState> {
    const [newest] = (await this.calls.keyHistory(key, revision, 1)).changes;
    const state = toKeyState(newest, old);
    if (!gainedLease || newest?.deleted !== true) return state;
    const before = await this.calls.keyHistory(key, newest.modRevision - 1, 1).catch(ignoreCompacted);
    return { ...state, putRevision: before?.changes[0]?.modRevision ?? 0 };
  }

  /** Yields the changes of a period that is not empty, oldest first. */
  listChanges(span: KeySpan, { from, to }: Period): AsyncGenerator<ChangeRecord, void> {
    return listChanges(() => this.calls, span, from, to);
  }

  /** Reads the state that the keys' leases have now, and decides on each key. */
  async decideAll(keys: readonly PlannedKey[], rules: RevertRules): Promise<Decision[]> {
    const keyByLease = new Map<LeaseId, ByteString>();
    for (const { key, old, state } of keys) keyByLease.set(old?.leaseId ?? 0, key).set(state.leaseId, key);
    keyByLease.delete(0);
    const ttls = await this.calls.ttlLeases([...keyByLease].map(([leaseId, key]) => ({ leaseId, key })));
    const leases = new Map<LeaseId, LeaseState>(ttls.map((ttl) => [ttl.leaseId, { ttlRemainingMs: ttl.remainingMs }]));
    const oldIds = new Set(keys.map(({ old, state }) => (state.exists ? (old?.leaseId ?? 0) : 0)));
    const readOrdinary = async (leaseId: LeaseId): Promise<void> => {
      const state = await this.#readOrdinaryLease(leaseId);
      if (state !== undefined) leases.set(leaseId, state);
    };
    await Promise.all([...oldIds].filter((id) => id !== 0 && !leases.has(id)).map(readOrdinary));
    return keys.map((planned) => decide(planned, rules, leases));
  }

  /** Returns `undefined` if the lease has ended. Root sees other users' leases, so an attach can still be refused. */
  async #readOrdinaryLease(leaseId: LeaseId): Promise<LeaseState | undefined> {
    try {
      await this.calls.checkLease(leaseId);
      return 'attachable';
    } catch (error) {
      if (KvorumError.is(error, 'DENIED')) return 'foreign';
      if (KvorumError.is(error, 'LEASE_NOT_FOUND')) return undefined;
      throw error;
    }
  }

  /** The bytes left below the store quota, which may be negative. It is `undefined` if deletes cannot make room. */
  async readQuotaRoomBytes(): Promise<number | undefined> {
    const { leader, nodes } = await this.client.status({ signal: this.signal });
    const report = nodes.find(({ id, reachable }) => id === leader && reachable);
    if (report === undefined) throw new KvorumError('UNAVAILABLE', 'the store is full, and its leader is unreachable');
    if (report.quota === undefined) return undefined;
    const roomBytes = report.quota.quotaBytes - report.quota.dataBytes;
    // Below the quota, the shortage is one of disk space, which a delete does not free.
    return roomBytes > 0 && report.spaceShortage !== undefined ? undefined : roomBytes;
  }
}

export function ignoreCompacted(error: unknown): undefined {
  if (!KvorumError.is(error, 'COMPACTED')) throw error;
  return undefined;
}

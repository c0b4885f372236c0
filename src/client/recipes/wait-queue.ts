// The wait queue of a lock. Each contender writes a key under a lease, and acquires the lock when the
// conflicting earlier contenders have left. Keys follow etcd's layout, `<name>/<lease id in hexadecimal>`,
// and only keys of exactly that form count, so one name may be a prefix of another.
//
// A contender acquires only after the cluster has shown its key, and no conflicting earlier key, at one
// revision. It never leaves a key that its client does not know about.

import { assertDefined } from '../../base/assert.js';
import { KvorumError } from '../../base/errors.js';
import type { Revision } from '../../kv/commands.js';
import type { Entry } from '../entry.js';
import type { Kvorum } from '../api.js';
import type { BytesLike, LeaseState, RangeOptions } from '../options.js';
import type { WaitScope } from '../calls/wait-scope.js';
import type { PutStep, Transaction } from '../transactions/types.js';
import { isOutcomeUnknown, noTimeout, retryTxn } from './retry-txn.js';

/** A holder of or waiter for a lock. */
export interface Contender {
  readonly key: string;
  /** The fencing token, which orders contenders by arrival. */
  readonly token: Revision;
  readonly entry: Entry;
}

/** A wait queue at one revision. */
export interface WaitQueueState {
  /** Oldest first. */
  readonly contenders: readonly Contender[];
  readonly revision: Revision;
}

/** The client calls that a wait queue needs. */
export type WaitQueueCalls = Pick<Kvorum, 'txn' | 'delete' | 'range' | 'watch' | 'changesSince'>;

/** A contender's position in the wait queue. */
export interface QueuePosition {
  readonly token: Revision;
  /**
   * The contenders that were read on joining the wait queue, and whether they are all of them. `undefined` if
   * none were read.
   */
  readonly contenderSample?: { readonly contenders: readonly Contender[]; readonly isComplete: boolean };
}

/** How a contender enters the wait queue and waits in it. */
export interface EnqueueOptions {
  readonly value: BytesLike;
  /** How many keys under the lock's name to read when joining the wait queue. With 0, none are read. */
  readonly contenderSampleSize: number;
  /** Resolves when the contender has the lock. */
  awaitLock(position: QueuePosition): Promise<void>;
}

/** The contender did not enter, because its key already existed. */
interface KeyAlreadyExists {
  readonly existingEntry: Entry | undefined;
}

export class WaitQueue {
  readonly #kv: WaitQueueCalls;
  readonly #prefix: string;
  readonly #lease: LeaseState;
  readonly #leaseGrant: Promise<unknown>;
  readonly key: string;
  #pendingEnqueue: Promise<unknown> | undefined;

  /** `leaseGrant` resolves when the lease's grant completes. If the grant failed, the lease's signal aborts. */
  constructor(kv: WaitQueueCalls, name: string, lease: LeaseState, leaseGrant: Promise<unknown> = Promise.resolve()) {
    this.#kv = kv;
    this.#prefix = `${name}/`;
    this.#lease = lease;
    this.#leaseGrant = leaseGrant;
    this.key = `${this.#prefix}${lease.id.toString(16)}`;
  }

  /**
   * Settles when the last `wait` call has joined the wait queue or failed to join it, which may be long after
   * that call was abandoned. Until then the abandoned call deletes any key that it finds at `key`, so no
   * other task may use that key.
   */
  get pendingEnqueue(): Promise<unknown> | undefined {
    return this.#pendingEnqueue;
  }

  /** Resolves with the token once the lock is acquired. On failure the key is deleted, now or later. */
  async wait(plan: EnqueueOptions, scope: WaitScope): Promise<Revision> {
    const entering = this.#enqueue(plan);
    this.#pendingEnqueue = entering;
    try {
      const position = await scope.race(entering);
      // Wait for the grant: until it succeeds, the lease id could belong to another client's lease.
      await scope.race(this.#leaseGrant);
      await plan.awaitLock(position);
      return position.token;
    } catch (error) {
      void entering.then(({ token }) => this.dequeue(token)).catch(() => undefined);
      throw error;
    }
  }

  /**
   * Deletes the key, unless a later attempt with the same lease recreated it. Resolves with false if the key
   * was certainly gone already.
   */
  async dequeue(token: Revision): Promise<boolean> {
    const { key } = this;
    let mayHaveDeleted: boolean;
    try {
      // Try a plain delete first. Most keys have not been modified since their creation, and a delete is
      // about 10% faster than a transaction.
      await this.#kv.delete(key, { ifRevision: token, timeoutMs: noTimeout.timeoutMs });
      return true;
    } catch (error) {
      mayHaveDeleted = !KvorumError.is(error, 'CONFLICT');
      if (mayHaveDeleted && !isOutcomeUnknown(error, this.#lease)) throw error;
    }
    const leaving = { compare: [{ key, createRevision: token }], success: [{ delete: key }] };
    const { succeeded } = await retryTxn(this.#kv, leaving, this.#lease);
    return succeeded || mayHaveDeleted;
  }

  async #enqueue({ value, contenderSampleSize }: EnqueueOptions): Promise<QueuePosition> {
    let readsNothing = contenderSampleSize === 0;
    for (;;) {
      try {
        const found = await (readsNothing
          ? this.#enqueueWithoutReading(value)
          : this.#enqueueAndRead(value, contenderSampleSize));
        if ('token' in found) return found;
        // The key is from an earlier attempt and is about to be deleted, so reusing it would lose the lock.
        if (found.existingEntry !== undefined) await this.dequeue(found.existingEntry.createRevision);
      } catch (error) {
        if (readsNothing || !KvorumError.is(error, 'TOO_LARGE')) throw error;
        // There are more keys under the name than a transaction may read.
        readsNothing = true;
      }
    }
  }

  /**
   * Joins the wait queue and reads up to `limit` of its keys. Most locks are free, and the transaction then
   * skips the read, which halves its time.
   */
  async #enqueueAndRead(value: BytesLike, limit: number): Promise<QueuePosition | KeyAlreadyExists> {
    const key = this.key;
    const prefix = this.#prefix;
    const put: PutStep = { put: key, value, lease: this.#lease };
    const join: Transaction = {
      compare: [{ key, exists: false }],
      success: [put, { range: { prefix, limit } }],
      failure: [{ get: key }],
    };
    const {
      succeeded: isAlone,
      results: outer,
      revision,
    } = await retryTxn(
      this.#kv,
      { compare: [{ prefix, exists: false }], success: [put], failure: [{ transaction: join }] },
      this.#lease,
    );
    if (isAlone) return { token: revision, contenderSample: { contenders: [], isComplete: true } };
    const { succeeded, results } = assertDefined(outer[0]?.transaction, 'the result of joining the wait queue');
    if (!succeeded) return { existingEntry: results[0]?.entry };
    const { entries = [], more = false } = results[1] ?? {};
    return { token: revision, contenderSample: { contenders: parseContenders(prefix, entries), isComplete: !more } };
  }

  async #enqueueWithoutReading(value: BytesLike): Promise<QueuePosition | KeyAlreadyExists> {
    const key = this.key;
    const put: PutStep = { put: key, value, lease: this.#lease };
    const { succeeded, results, revision } = await retryTxn(
      this.#kv,
      { compare: [{ key, exists: false }], success: [put], failure: [{ get: key }] },
      this.#lease,
    );
    return succeeded ? { token: revision } : { existingEntry: results[0]?.entry };
  }
}

/** The entries that are contender keys, oldest first. */
export function parseContenders(prefix: string, entries: readonly Entry[]): readonly Contender[] {
  return entries
    .filter((entry) => isContenderKey(prefix, entry))
    .map((entry) => ({ key: entry.keyText, token: entry.createRevision, entry }))
    .sort((a, b) => a.token - b.token);
}

function isContenderKey(prefix: string, { keyText, leaseId }: Entry): boolean {
  return leaseId > 0 && keyText === `${prefix}${leaseId.toString(16)}`;
}

/** Reads the wait queue page by page, discarding other keys under the prefix. */
export async function readWaitQueue(
  kv: Pick<Kvorum, 'range'>,
  prefix: string,
  options: Pick<RangeOptions, 'keysOnly' | 'revision' | 'timeoutMs' | 'signal'>,
): Promise<WaitQueueState> {
  const range = kv.range({ prefix, ...options });
  const contenderEntries: Entry[] = [];
  for await (const entry of range) if (isContenderKey(prefix, entry)) contenderEntries.push(entry);
  return { contenders: parseContenders(prefix, contenderEntries), revision: range.revision ?? 0 };
}

/** Reads the wait queue for an error message; `undefined` if that fails. */
export function tryReadWaitQueue(kv: Pick<Kvorum, 'range'>, prefix: string): Promise<WaitQueueState | undefined> {
  return readWaitQueue(kv, prefix, { keysOnly: true, timeoutMs: holderLookupTimeoutMs }).catch(() => undefined);
}

/** Adds the lock's current holder, if it can be read, to the error of a write whose guard failed. */
export async function explainGuardError(
  kv: Pick<Kvorum, 'range'>,
  key: string,
  error: KvorumError,
): Promise<KvorumError> {
  const prefix = key.slice(0, key.lastIndexOf('/') + 1);
  // A guard may also be a job's claim or any other key.
  if (prefix === '' || !leaseIdPattern.test(key.slice(prefix.length))) return error;
  const state = await tryReadWaitQueue(kv, prefix);
  if (state === undefined) return error;
  const token = state.contenders[0]?.token;
  const now = token === undefined ? 'it is no longer held' : `its current holder has fencing token ${token}`;
  return new KvorumError('GUARD_FAILED', `${error.message}; ${now}`, { details: { token } });
}

/**
 * The time limit for looking up the holder. It is short because the write has already failed, and the caller
 * is waiting for the error.
 */
const holderLookupTimeoutMs = 1_000;
/** 1 .. 2^53-1 in hexadecimal. */
const leaseIdPattern = /^[1-9a-f][0-9a-f]{0,13}$/;

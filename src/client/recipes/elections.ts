// Leader election for applications (`kv.lead`, `kv.leader`), unrelated to Raft's: a lock whose key identifies
// the leader. The winner leads until its lease ends or its function returns, and other clients can observe
// the current leader.

import { KvorumError } from '../../base/errors.js';
import { isAborted, cancelOnAbort, abortReason, stopListening } from '../calls/abort-signals.js';
import type { ClientEngine } from '../engine/engine.js';
import type { Kvorum } from '../api.js';
import type { RunningLockCallbacks } from '../leases/holders.js';
import type { BytesLike, WatchPosition } from '../options.js';
import { WaitScope } from '../calls/wait-scope.js';
import { nextOrStall } from '../watch/stalls.js';
import type { WatchEvent } from '../watch/types.js';
import { parseContenders, readWaitQueue, type Contender } from './wait-queue.js';
import type { Locks } from './locks.js';
import type { OpenLock } from './open-lock.js';
import { noTimeout } from './retry-txn.js';
import type { Leader } from './types.js';

/** The validated options of `lead`. */
export interface Candidacy {
  readonly name: string;
  readonly ttlMs: number;
  readonly value: BytesLike;
  readonly signal: AbortSignal | undefined;
}

/**
 * Runs `fn` each time this candidate is elected, until `fn` finishes while the candidate is still the leader.
 */
export async function lead<T>(
  locks: Locks,
  holders: RunningLockCallbacks,
  candidacy: Candidacy,
  fn: (term: OpenLock) => Promise<T> | T,
): Promise<T> {
  const { name, ttlMs, signal } = candidacy;
  const value = checkLeaderValue(candidacy.value);
  const request = {
    name,
    ttlMs,
    lease: undefined,
    waitMs: undefined,
    signal,
    mode: 'candidate',
    value,
  } as const;
  const aborted = (cause: unknown): KvorumError =>
    new KvorumError('ABORTED', `the candidacy for ${name} was aborted`, { cause });
  for (let isRetry = false; ; isRetry = true) {
    const term = await locks.acquire(request, isRetry);
    // An abort only signals `fn` to stop. The candidate's key stays, and its lease is renewed, until `fn` has
    // returned.
    const stop = { cancel: (cause: unknown): void => term.markLost(aborted(cause)) };
    if (signal !== undefined) cancelOnAbort(signal, stop);
    try {
      // Check again, because other tasks have run since the election, and `stop` is not called for an abort
      // that happened before it was registered.
      if (!isAborted(signal) && term.isHeld) {
        const given = await holders.run(term, () => fn(term));
        if (term.isHeld) return given;
      }
    } catch (error) {
      // If the term was lost, the error is assumed to be caused by the loss, and the candidate campaigns
      // again.
      if (term.isHeld) throw error;
    } finally {
      if (signal !== undefined) stopListening(signal, stop);
      await term[Symbol.asyncDispose]();
    }
    if (isAborted(signal)) throw aborted(abortReason(signal));
  }
}

function checkLeaderValue(value: BytesLike): string | Uint8Array {
  if (typeof value === 'string') return value;
  return new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
}

interface ObserveOptions {
  readonly kv: Pick<Kvorum, 'watch' | 'range' | 'changesSince'>;
  readonly engine: ClientEngine;
  readonly name: string;
  readonly signal: AbortSignal | undefined;
}

/** Yields the current leader and each later one, or `undefined` while there is none. */
export function observeLeaders(observer: ObserveOptions): AsyncGenerator<Leader | undefined, void, undefined> {
  const returned = new WaitScope();
  const generator = leaderChanges(observer, returned);
  const finish = generator.return.bind(generator);
  // A generator queues `return` after a pending `next`, and that `next` would wait for a new leader. Stopping
  // the scope ends the pending `next`.
  generator.return = (value) => {
    returned.stop(new KvorumError('CLOSED', 'the iteration over leaders has ended'));
    return finish(value);
  };
  return generator;
}

async function* leaderChanges(
  observer: ObserveOptions,
  scope: WaitScope,
): AsyncGenerator<Leader | undefined, void, undefined> {
  /** The token of the last reported leader; 0 for none. */
  let token: number | undefined;
  try {
    for await (const [first] of watchCandidates(observer, scope)) {
      if ((first?.token ?? 0) === token) continue;
      token = first?.token ?? 0;
      yield first && { token: first.token, leaseId: first.entry.leaseId, entry: first.entry };
    }
  } catch (error) {
    // As with a watch, closing ends the loop without an error.
    if (!KvorumError.is(error, 'CLOSED')) throw error;
  }
}

/** Yields the list of candidates after each change. It uses a watch, and polls while the watch is stalled. */
async function* watchCandidates(observer: ObserveOptions, scope: WaitScope): AsyncGenerator<readonly Contender[]> {
  const { kv, engine, name, signal } = observer;
  const candidates = new Candidates(`${name}/`);
  for (;;) {
    const { prefix, position } = candidates;
    const watch = kv.watch({ prefix, signal, ...(position ? { startAfter: position } : { current: true }) });
    try {
      for (;;) {
        const batch = await scope.race(nextOrStall(engine, watch));
        if (batch === undefined) return;
        if (batch === 'stalled') break;
        if (batch.kind === 'resync' && batch.isFirst) candidates.clear();
        for (const event of batch.events) candidates.apply(event);
        if (batch.kind === 'changes' || !batch.more) candidates.position = batch.position;
        if (!batch.more) yield candidates.sortedByToken();
      }
    } finally {
      watch.close();
    }
    yield* pollCandidates(observer, candidates, scope);
  }
}

/**
 * Reads the changes that the watch has not delivered, so that no term is skipped unless its history has been
 * compacted.
 */
async function* pollCandidates(
  { kv, signal }: ObserveOptions,
  candidates: Candidates,
  scope: WaitScope,
): AsyncGenerator<readonly Contender[]> {
  const options = { ...noTimeout, signal };
  const { prefix } = candidates;
  try {
    let revision: number | undefined;
    while (candidates.position !== undefined) {
      const page = await scope.race(kv.changesSince(candidates.position, { prefix, ...options }));
      for (const event of page.events) {
        if (revision !== undefined && event.revision > revision) yield candidates.sortedByToken();
        candidates.apply(event);
        ({ revision } = event);
      }
      candidates.position = page.position;
      if (page.more) continue;
      yield candidates.sortedByToken();
      return;
    }
  } catch (error) {
    if (!KvorumError.is(error, 'COMPACTED')) throw error;
  }
  const { contenders, revision } = await scope.race(readWaitQueue(kv, prefix, options));
  candidates.clear();
  for (const { entry } of contenders) candidates.apply({ keyText: entry.keyText, entry });
  candidates.position = { revision };
  yield contenders;
}

/** A local copy of the keys under an election's name. */
class Candidates {
  readonly prefix: string;
  /** The position up to which the keys are known; `undefined` until all have been read once. */
  position: WatchPosition | undefined;
  readonly #entries = new Map<string, Leader['entry']>();

  constructor(prefix: string) {
    this.prefix = prefix;
  }

  apply({ keyText, entry }: Pick<WatchEvent, 'keyText' | 'entry'>): void {
    if (entry === undefined) this.#entries.delete(keyText);
    else this.#entries.set(keyText, entry);
  }

  clear(): void {
    this.#entries.clear();
    this.position = undefined;
  }

  sortedByToken(): readonly Contender[] {
    return parseContenders(this.prefix, [...this.#entries.values()]);
  }
}

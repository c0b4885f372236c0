// Elections: a lock whose key says who the leader is. Whoever is elected leads until its lease ends or its
// work is done; everybody else can see who that is.

import { KvorumError } from '../../base/errors.js';
import type { Revision } from '../../kv/commands.js';
import { isAborted, listenTo, reasonOf, stopListening } from '../abort-signals.js';
import type { ClientEngine } from '../engine/engine.js';
import type { Kvorum } from '../kvorum.js';
import type { Holders } from '../leases/holders.js';
import type { BytesLike } from '../options.js';
import { Patience } from '../patience.js';
import { nextOrStall } from '../watch/stalls.js';
import type { Watch } from '../watch/types.js';
import { contendersOf, lookAt, type LineState } from './line.js';
import type { Locks } from './locks.js';
import { seenThrough } from './see-through.js';
import type { Leader, LeadFunction } from './types.js';

/** What is wanted, as it was checked. */
export interface Candidacy {
  readonly name: string;
  readonly ttlMs: number;
  readonly value: BytesLike;
  readonly signal: AbortSignal | undefined;
}

/** Runs `fn` in each term of this candidate, until it has ended within one. */
export async function lead<T>(
  locks: Locks,
  holders: Holders,
  candidacy: Candidacy,
  fn: LeadFunction<T>,
): Promise<T> {
  const { name, ttlMs, signal } = candidacy;
  const value = bytesOf(candidacy.value);
  const wish = {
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
  for (let isAgain = false; ; isAgain = true) {
    const term = await locks.stand(wish, isAgain);
    // An abort only tells the function to stop. The key stays, and its lease is renewed, until it has returned.
    const stop = { cancel: (cause: unknown): void => term.lose(aborted(cause)) };
    if (signal !== undefined) listenTo(signal, stop);
    try {
      // Since it was elected others have had their turn, and `stop` hears of no abort before it listened.
      if (!isAborted(signal) && term.isHeld) {
        const given = await holders.run(term, () => fn(term));
        if (term.isHeld) return given;
      }
    } catch (error) {
      // What it was doing ended with its term.
      if (term.isHeld) throw error;
    } finally {
      if (signal !== undefined) stopListening(signal, stop);
      await term[Symbol.asyncDispose]();
    }
    if (isAborted(signal)) throw aborted(reasonOf(signal));
  }
}

function bytesOf(value: BytesLike): string | Uint8Array {
  if (typeof value === 'string') return value;
  return new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
}

interface Observer {
  readonly kv: Pick<Kvorum, 'watch' | 'range'>;
  readonly engine: ClientEngine;
  readonly name: string;
  readonly signal: AbortSignal | undefined;
}

/** Each leader from the one of now on, and `undefined` when there is none. */
export function leaders(observer: Observer): AsyncGenerator<Leader | undefined, void, undefined> {
  const returned = new Patience();
  const generator = changesOfLeader(observer, returned);
  const finish = generator.return.bind(generator);
  // A generator queues `return` behind a pending `next`, which would wait for the next leader.
  generator.return = (value) => {
    returned.stop(new KvorumError('CLOSED', 'the loop over leaders was left'));
    return finish(value);
  };
  return generator;
}

async function* changesOfLeader(
  observer: Observer,
  patience: Patience,
): AsyncGenerator<Leader | undefined, void, undefined> {
  /** Of the leader that was reported last; 0: none. */
  let token: number | undefined;
  let newest: Revision = 0;
  try {
    for await (const { contenders, revision } of statesOf(observer, patience)) {
      // After a poll, the next watch may start on a node that lags behind it.
      if (revision < newest) continue;
      newest = revision;
      const [first] = contenders;
      if ((first?.token ?? 0) === token) continue;
      token = first?.token ?? 0;
      yield first && { token: first.token, leaseId: first.entry.leaseId, entry: first.entry };
    }
  } catch (error) {
    // As with a watch, closing ends the loop without an error.
    if (!KvorumError.is(error, 'CLOSED')) throw error;
  }
}

/** The candidates after each change, from a watch, or by polling while the watch stalls. */
async function* statesOf(
  { kv, engine, name, signal }: Observer,
  patience: Patience,
): AsyncGenerator<LineState> {
  const prefix = `${name}/`;
  const candidates = new Map<string, Leader['entry']>();
  const open = (): Watch => kv.watch({ prefix, current: true, signal });
  let watch = open();
  try {
    for (;;) {
      const batch = await patience.race(nextOrStall(engine, watch));
      if (batch === undefined) return;
      if (batch === 'stalled') {
        watch.close();
        yield await patience.race(lookAt(kv, prefix, { ...seenThrough, signal }));
        watch = open();
        continue;
      }
      if (batch.kind === 'resync' && batch.isFirst) candidates.clear();
      for (const { keyText, entry } of batch.events) {
        if (entry === undefined) candidates.delete(keyText);
        else candidates.set(keyText, entry);
      }
      if (!batch.more)
        yield { contenders: contendersOf(prefix, [...candidates.values()]), revision: batch.revision };
    }
  } finally {
    watch.close();
  }
}

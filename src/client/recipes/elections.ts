// Elections: a lock whose key says who the leader is. Whoever is elected leads until its lease ends or its
// work is done; everybody else can see who that is.

import { KvorumError } from '../../base/errors.js';
import { isAborted, reasonOf } from '../abort-signals.js';
import type { Kvorum } from '../kvorum.js';
import type { BytesLike } from '../options.js';
import type { Watch } from '../watch/types.js';
import { contendersOf } from './line.js';
import type { Locks } from './locks.js';
import type { Leader, LeadFunction } from './types.js';

/** What is wanted, as it was checked. */
export interface Candidacy {
  readonly name: string;
  readonly ttlMs: number;
  readonly value: BytesLike;
  readonly signal: AbortSignal | undefined;
}

/** Runs `fn` in each term of this candidate, until it has ended within one. */
export async function lead<T>(locks: Locks, candidacy: Candidacy, fn: LeadFunction<T>): Promise<T> {
  const { name, ttlMs, value, signal } = candidacy;
  const wish = { name, ttlMs, lease: undefined, waitMs: undefined, signal };
  for (let isAgain = false; ; isAgain = true) {
    const term = await locks.stand(wish, bytesOf(value), (before) => before.slice(-1), isAgain);
    const stop = (): void => void term.release().catch(() => undefined);
    signal?.addEventListener('abort', stop);
    try {
      // Since it was elected others have had their turn, and `stop` hears of no abort before it listened.
      if (!isAborted(signal)) {
        const given = await fn(term);
        if (term.isHeld) return given;
      }
    } catch (error) {
      // What it was doing ended with its term.
      if (term.isHeld) throw error;
    } finally {
      signal?.removeEventListener('abort', stop);
      await term[Symbol.asyncDispose]();
    }
    if (isAborted(signal)) {
      throw new KvorumError('ABORTED', `the candidacy for ${name} was aborted`, { cause: reasonOf(signal) });
    }
  }
}

function bytesOf(value: BytesLike): string | Uint8Array {
  if (typeof value === 'string') return value;
  return new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
}

/** Each leader from the one of now on, and `undefined` when there is none. */
export function leaders(
  kv: Pick<Kvorum, 'watch'>,
  name: string,
  signal: AbortSignal | undefined,
): AsyncGenerator<Leader | undefined, void, undefined> {
  const prefix = `${name}/`;
  let watch: Watch | undefined;
  const generator = follow(prefix, () => (watch = kv.watch({ prefix, current: true, signal })));
  const finish = generator.return.bind(generator);
  // A generator queues `return` behind a pending `next`, which would wait for the next change of leader.
  generator.return = (value) => {
    watch?.close();
    return finish(value);
  };
  return generator;
}

async function* follow(
  prefix: string,
  openWatch: () => Watch,
): AsyncGenerator<Leader | undefined, void, undefined> {
  const candidates = new Map<string, Leader['entry']>();
  /** That was told last; 0: nobody leads. */
  let token: number | undefined;
  for await (const { kind, events, isFirst, more } of openWatch()) {
    if (kind === 'resync' && isFirst) candidates.clear();
    for (const { keyText, entry } of events) {
      if (entry === undefined) candidates.delete(keyText);
      else candidates.set(keyText, entry);
    }
    if (more) continue;
    const [first] = contendersOf(prefix, [...candidates.values()]);
    if ((first?.token ?? 0) === token) continue;
    token = first?.token ?? 0;
    yield first && { token: first.token, leaseId: first.entry.leaseId, entry: first.entry };
  }
}

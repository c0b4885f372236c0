// Injects one store error of each kind into a correct history. It uses a key without unknown writes, which
// could otherwise excuse the error.

import type { Prng } from '../../src/base/prng.js';
import type { HistoryOperation, HistoryOutcome } from '../../src/sim/history/file.js';
import { type ClientOptions, drawIntents, type Intent, serve, Store } from './faulty-store.js';

/** Returns `undefined` if these clients offer no suitable operation. */
type Corruption = (clients: readonly Intent[], prng: Prng, isTerse: boolean) => HistoryOperation[] | undefined;

type Responses = readonly (readonly [HistoryOperation, HistoryOutcome])[];

const isBefore = (one: HistoryOperation, other: HistoryOperation): boolean => (one.ret ?? Infinity) < other.call;
const isPut = ({ op, out }: HistoryOperation): boolean => (op === 'put' || op === 'cas') && out.st === 'ok';
const keysOf = ({ k, keys }: HistoryOperation): readonly string[] => keys ?? [k];

/** Keys without a write of unknown outcome. */
function sureKeys(clients: readonly Intent[]): Set<string> {
  const all = new Set(clients.flatMap(({ keys }) => keys));
  for (const { keys, outcome } of clients) if (outcome !== 'known') for (const key of keys) all.delete(key);
  return all;
}

/** Alters responses, picking from the candidates that `change` returns for each operation. */
function edit(change: (one: HistoryOperation, all: readonly HistoryOperation[]) => Responses): Corruption {
  return (clients, prng, isTerse) => {
    const keys = sureKeys(clients);
    const honest = serve(clients, new Store(), isTerse);
    const sure = honest.filter((one) => keysOf(one).every((key) => keys.has(key)));
    const places = sure.map((one) => change(one, honest)).filter((responses) => responses.length > 0);
    if (places.length === 0) return undefined;
    const changes = new Map(prng.pick(places));
    return honest.map((one) => ({ ...one, out: changes.get(one) ?? one.out }));
  };
}

/** Whether a read has no concurrent write to its key, and so has only one correct result. */
function isCertain(read: HistoryOperation, all: readonly HistoryOperation[]): boolean {
  const isAlone = all.every(
    (one) => one.op === 'get' || !keysOf(one).includes(read.k) || isBefore(one, read) || isBefore(read, one),
  );
  return read.op === 'get' && read.out.v !== null && isAlone;
}

/** Reads of the same key that found something else. */
function otherReads(read: HistoryOperation, all: readonly HistoryOperation[]): HistoryOperation[] {
  if (!isCertain(read, all)) return [];
  return all.filter((one) => one.k === read.k && isCertain(one, all) && one.out.mod !== read.out.mod);
}

/**
 * A store that mishandles one put. `isOpportunity` picks a put whose following operations expose or hide the
 * error as intended.
 */
function fault(
  injectError: (store: Store, put: (other?: string) => Reported, key: string) => Reported,
  isOpportunity: (put: HistoryOperation, next: readonly HistoryOperation[]) => boolean,
): Corruption {
  return (clients, prng, isTerse) => {
    const keys = sureKeys(clients);
    const honest = serve(clients, new Store(), isTerse);
    const places = honest.filter((one, i) => {
      const next = honest.slice(i + 1).filter((other) => keysOf(other).includes(one.k));
      return one.op === 'put' && isPut(one) && keys.has(one.k) && isOpportunity(one, next);
    });
    if (places.length === 0) return undefined;
    const { v: wrong } = prng.pick(places);
    class FaultyStore extends Store {
      override put(key: string, value: string): Reported {
        const put = (other = value): Reported => super.put(key, other);
        return value === wrong ? injectError(this, put, key) : put();
      }
    }
    return serve(clients, new FaultyStore(), isTerse);
  };
}

type Reported = ReturnType<Store['put']>;

/** The next operation reads, after the put has returned and before another write starts. */
const isSeen = (put: HistoryOperation, [next, ...others]: readonly HistoryOperation[]): boolean =>
  next?.op === 'get' && isBefore(put, next) && others.every((other) => other.op === 'get' || isBefore(next, other));
/** The next operation overwrites the put blindly, and only then is the key read. */
const isCovered = (_put: HistoryOperation, [next, after]: readonly HistoryOperation[]): boolean =>
  next?.op === 'put' && next.out.st === 'ok' && after?.op === 'get';

const lose = (store: Store, put: (other?: string) => Reported, key: string): Reported => {
  const before = store.at(key);
  const reported = put();
  store.set(key, before);
  return reported;
};

export const corruptions = {
  staleRead: edit((read, all) =>
    otherReads(read, all)
      .filter((one) => isBefore(one, read))
      .slice(-1)
      .map(({ out }) => [read, out]),
  ),
  readOfTheFuture: edit((read, all) =>
    otherReads(read, all)
      .filter((one) => isBefore(read, one))
      .slice(0, 1)
      .map(({ out }) => [read, out]),
  ),
  swappedReads: edit((read, all) => {
    const other = otherReads(read, all).find((one) => isBefore(read, one));
    return other === undefined
      ? []
      : [
          [read, other.out],
          [other, read.out],
        ];
  }),
  lostWriteSeen: fault(lose, isSeen),
  lostWriteUnseen: fault(lose, isCovered),
  /** The previous value is written again, over the newer one. */
  appliedTwiceSeen: fault((store, put, key) => {
    const before = store.at(key).value;
    const reported = put();
    put(before ?? undefined);
    return reported;
  }, isSeen),
  appliedTwiceUnseen: fault((_store, put) => {
    put();
    return put();
  }, isCovered),
  wrongSuccess: (clients, prng, isTerse) => {
    const honest = serve(clients, new Store(), isTerse);
    const keys = sureKeys(clients);
    const places = honest.filter(({ op, k, v, exp }) => op === 'cas' && keys.has(k) && exp === `${v} never`);
    if (places.length === 0) return undefined;
    const wrong = prng.pick(places);
    class FaultyStore extends Store {
      override matches(key: string, expected: string | null): boolean {
        return expected === wrong.exp || super.matches(key, expected);
      }
    }
    return serve(clients, new FaultyStore(), isTerse);
  },
  wrongModRevision: edit((read) =>
    read.op !== 'get' || read.out.v === null ? [] : [[read, { ...read.out, mod: (read.out.mod ?? 0) + 1 }]],
  ),
  oneRevisionTwice: edit((put, all) => {
    const before = all.find((one) => isPut(one) && one.out.rev === (put.out.rev ?? 0) - 1);
    return before === undefined || !isPut(put) ? [] : [[put, { ...put.out, rev: (put.out.rev ?? 0) - 1 }]];
  }),
  deleteToldAsNothing: edit((one) =>
    one.op === 'delete' && (one.out.n ?? 0) > 0 ? [[one, { ...one.out, n: 0 }]] : [],
  ),
  /** Swaps the revisions of two consecutive writes to different keys, in every response. */
  revisionsAgainstTime: edit((first, all) => {
    const rev = first.out.rev ?? 0;
    const second = all.find((one) => isPut(one) && one.out.rev === rev + 1);
    if (!isPut(first) || second === undefined || second.k === first.k || !isBefore(first, second)) return [];
    const turned = (revision: number | undefined): number | undefined =>
      revision === rev ? rev + 1 : revision === rev + 1 ? rev : revision;
    return all.flatMap((one): Responses => {
      const { mod } = one.out;
      if (one === first || one === second) return [[one, { ...one.out, rev: turned(one.out.rev) ?? 0 }]];
      return mod === undefined || turned(mod) === mod ? [] : [[one, { ...one.out, mod: turned(mod) ?? 0 }]];
    });
  }),
  versionOneTooHigh: edit((read) =>
    read.op !== 'get' || read.out.v === null ? [] : [[read, { ...read.out, ver: (read.out.ver ?? 0) + 1 }]],
  ),
} satisfies Readonly<Record<string, Corruption>>;

export type CorruptionName = keyof typeof corruptions;

/** The first history, from a given seed on, that has a suitable operation. */
export function corruptedHistory(name: CorruptionName, prng: Prng, options: ClientOptions): HistoryOperation[] {
  for (;;) {
    const history = corruptions[name](drawIntents(prng, options), prng, options.isTerse);
    if (history !== undefined) return history;
  }
}

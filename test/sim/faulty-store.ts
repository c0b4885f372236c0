// Generates histories from a small store that runs each operation at a random instant between its call and
// return, so they are correct by construction. The same clients can also run against a store with one
// injected fault.

import type { Prng } from '../../src/base/prng.js';
import type { HistoryOperation, HistoryOutcome } from '../../src/sim/history/file.js';

export interface ClientOptions {
  readonly operations: number;
  readonly keys: number;
  readonly clients: number;
  /** The share of writes with an unknown outcome. Half of them take effect. */
  readonly unknown: number;
  /** Puts omit versions and reads omit the store's revision, as in the histories of `kvorum chaos`. */
  readonly isTerse: boolean;
}

/** A client's operation, and when it takes effect. */
export interface Intent {
  readonly c: string;
  readonly keys: readonly string[];
  readonly kind: 'get' | 'put' | 'delete' | 'cas';
  readonly value: string;
  /** For a cas: whether it guesses the expected value. Most use the current one. */
  readonly isGuess: boolean;
  readonly call: number;
  readonly at: number;
  readonly ret: number;
  readonly outcome: 'known' | 'unknown' | 'unknownAndNever';
}

export interface Version {
  readonly value: string | null;
  readonly mod: number;
  readonly ver: number;
}

const gone: Version = { value: null, mod: 0, ver: 0 };

export class Store {
  revision = 0;
  private readonly keys = new Map<string, Version>();

  at(key: string): Version {
    return this.keys.get(key) ?? gone;
  }

  /** Overwrites the key's version without creating a revision. */
  set(key: string, version: Version): void {
    this.keys.set(key, version);
  }

  put(key: string, value: string): { rev: number; ver: number } {
    this.revision++;
    const ver = this.at(key).ver + 1;
    this.keys.set(key, { value, mod: this.revision, ver });
    return { rev: this.revision, ver };
  }

  /** Deletes those that exist. */
  delete(keys: readonly string[]): { rev: number; n: number } {
    const found = keys.filter((key) => this.at(key).value !== null);
    if (found.length > 0) this.revision++;
    for (const key of found) this.keys.delete(key);
    return { rev: this.revision, n: found.length };
  }

  /** Whether a cas succeeds. */
  matches(key: string, expected: string | null): boolean {
    return this.at(key).value === expected;
  }
}

/** Generates sequential clients, some of which repeat an operation after an unknown outcome. */
export function drawIntents(prng: Prng, options: ClientOptions): Intent[] {
  const intents: Intent[] = [];
  const clients = Array.from({ length: options.clients }, (_, i) => ({
    name: `c${i + 1}`,
    sessions: 0,
    freeAt: prng.integer(0, 50),
    again: undefined as Intent | undefined,
  }));
  for (let i = 0; i < options.operations; i++) {
    const client = clients.reduce((first, other) => (other.freeAt < first.freeAt ? other : first));
    const call = client.freeAt;
    const at = call + prng.integer(1, 100);
    const ret = at + prng.integer(1, 100);
    client.freeAt = ret + prng.integer(0, 30);
    const all = Array.from({ length: options.keys }, (_, k) => `k${k + 1}`);
    const kind = prng.pick(['get', 'get', 'get', 'put', 'put', 'put', 'cas', 'delete'] as const);
    const isSweep = kind === 'delete' && prng.chance(0.3);
    const isUnknown = kind !== 'get' && prng.chance(options.unknown);
    const drawn: Intent = {
      c: `${client.name}.${client.sessions}`,
      keys: isSweep ? all.filter(() => prng.chance(0.6)) : [prng.pick(all)],
      kind,
      value: `v${i}`,
      isGuess: prng.chance(0.8),
      call,
      ret,
      // An unknown write may take effect long after the client gave up.
      at: at + (isUnknown && prng.chance(0.5) ? prng.integer(0, 3_000) : 0),
      outcome: !isUnknown ? 'known' : prng.chance(0.5) ? 'unknown' : 'unknownAndNever',
    };
    const { again } = client;
    const intent: Intent =
      again === undefined ? drawn : { ...drawn, kind: again.kind, keys: again.keys, value: again.value };
    client.again = intent.outcome !== 'known' && intent.kind === 'put' && prng.chance(0.5) ? intent : undefined;
    if (intent.outcome !== 'known') client.sessions++;
    if (intent.keys.length > 0) intents.push(intent);
  }
  return intents;
}

/** Returns the operations with their responses, in the order in which they took effect. */
export function serve(intents: readonly Intent[], store: Store, isTerse: boolean): HistoryOperation[] {
  const inOrder = [...intents].sort((a, b) => a.at - b.at);
  return inOrder.map((intent) => {
    const { c, keys, kind, call, at, ret, outcome } = intent;
    const isLate = outcome !== 'known' && at > ret;
    const target = { k: keys.join(','), ...(keys.length > 1 ? { keys } : {}) };
    const { out, ...requested } = respond(intent, store, isTerse);
    const reported: HistoryOutcome = outcome === 'known' ? out : { st: 'unknown' };
    return { c, op: kind, ...target, ...requested, call, ret: isLate ? null : ret, out: reported };
  });
}

function respond(
  { keys, kind, value, isGuess, outcome }: Intent,
  store: Store,
  isTerse: boolean,
): Pick<HistoryOperation, 'v' | 'exp' | 'out'> {
  const [key = ''] = keys;
  const before = store.at(key);
  const { mod, ver } = before;
  const found = { v: before.value, ...(isTerse ? {} : { rev: store.revision }), mod, ver };
  const isNever = outcome === 'unknownAndNever';
  const put = (): HistoryOutcome => {
    const { rev, ver: made } = isNever ? { rev: 0, ver: 0 } : store.put(key, value);
    return { st: 'ok', rev, ...(isTerse ? {} : { ver: made }) };
  };
  switch (kind) {
    case 'get':
      return { out: { st: 'ok', ...found } };
    case 'put':
      return { v: value, out: put() };
    case 'delete':
      return { out: isNever ? { st: 'ok' } : { st: 'ok', ...store.delete(keys) } };
    case 'cas': {
      const exp = isGuess ? before.value : `${value} never`;
      return { v: value, exp, out: store.matches(key, exp) ? put() : { st: 'fail', ...found } };
    }
  }
}

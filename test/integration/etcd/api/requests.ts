// Generates random requests of etcd's API over a small set of keys and leases, so that they often collide.

import type { HashRng } from '../../../../src/sim/world/hash-rng.js';

export type Message = Readonly<Record<string, unknown>>;

export type Method =
  | 'range'
  | 'put'
  | 'deleteRange'
  | 'txn'
  | 'compact'
  | 'leaseGrant'
  | 'leaseRevoke'
  | 'leaseKeepAlive'
  | 'leaseTimeToLive'
  | 'leaseLeases';

export interface Call {
  readonly method: Method;
  readonly request: Message;
}

export const bytes = (text: string): Buffer => Buffer.from(text, 'latin1');

/** In ascending order. Go's sort is stable for up to 12 elements, which makes etcd's order of ties predictable. */
export const keys = ['\0', 'a', 'a\0', 'a/1', 'a/2', 'b', 'b\xff', 'c', '\xff'] as const;
const values = ['', 'x', 'y', 'x\0', '\xfe\xff'] as const;
const leaseIds = [1, 2, 3, 2 ** 40] as const;
const depthMax = 3;

export class Requests {
  /** The revision of both stores. */
  revision = 1;
  /** The last compacted revision of both stores. */
  compacted = 0;
  private readonly rng: HashRng;

  constructor(rng: HashRng) {
    this.rng = rng;
  }

  call(): Call {
    const roll = this.rng.fraction();
    const ID = this.pick(leaseIds);
    if (roll < 0.2) return { method: 'put', request: this.put() };
    if (roll < 0.27) return { method: 'deleteRange', request: this.deleteRange() };
    if (roll < 0.5) return { method: 'range', request: this.range() };
    if (roll < 0.85) return { method: 'txn', request: this.txn(1, this.rng.chance(0.2)) };
    // No lease may expire during the test, because the stores would not agree on when.
    const TTL = this.pick([86_400, 100_000, 9_000_000_000, 9_000_000_001]);
    if (roll < 0.91) return { method: 'leaseGrant', request: { ID, TTL } };
    if (roll < 0.93) return { method: 'leaseRevoke', request: { ID } };
    if (roll < 0.95) return { method: 'leaseKeepAlive', request: { ID } };
    if (roll < 0.99) return { method: 'leaseTimeToLive', request: { ID, keys: this.rng.chance(0.7) } };
    return { method: 'leaseLeases', request: {} };
  }

  compaction(): Call {
    const recent = this.revision - this.rng.integer(0, 40);
    const revision = Math.max(1, this.pick([recent, recent, this.compacted, this.revision + 1]));
    return { method: 'compact', request: { revision, physical: true } };
  }

  /** A create request. Unless its range is empty, it covers one of `keys`. */
  watch(): Message {
    const start = this.pick([0, this.revision + this.rng.integer(1, 2), this.past(), this.past()]);
    return {
      ...this.span(),
      start_revision: start,
      prev_kv: this.rng.chance(0.5),
      fragment: this.rng.chance(0.2),
      filters: this.pick([[], [], ['Noput'], ['Nodelete']]),
      // Only etcd keeps the id of a compacted watch in use, so no such id is ever chosen again.
      watch_id: this.sometimes(start > 0 && start < this.compacted ? 0 : 0.4, this.rng.integer(100, 102)),
    };
  }

  private put(): Message {
    const [ignore_value, ignore_lease] = [this.rng.chance(0.08), this.rng.chance(0.08)];
    return {
      key: this.key(),
      value: bytes(ignore_value && this.rng.chance(0.9) ? '' : this.pick(values)),
      lease: this.sometimes(ignore_lease ? 0.1 : 0.25, this.pick(leaseIds)),
      prev_kv: this.rng.chance(0.5),
      ignore_value,
      ignore_lease,
    };
  }

  private deleteRange(): Message {
    const span = this.rng.chance(0.6) ? {} : this.span();
    return { ...span, key: this.key(), prev_kv: this.rng.chance(0.5) };
  }

  private range(): Message {
    return {
      ...this.span(),
      key: this.key(),
      revision: this.sometimes(0.3, this.pick([this.past(), this.past(), this.past(), this.revision + 1, -1])),
      limit: this.sometimes(0.4, this.rng.integer(-1, 4)),
      sort_order: this.pick(['None', 'None', 'Ascend', 'Descend']),
      sort_target: this.pick(['Key', 'Key', 'Key', 'Version', 'Create', 'Mod', 'Value']),
      serializable: this.rng.chance(0.2),
      keys_only: this.rng.chance(0.2),
      count_only: this.rng.chance(0.1),
      min_mod_revision: this.sometimes(0.1, this.recent()),
      max_mod_revision: this.sometimes(0.1, this.recent()),
      min_create_revision: this.sometimes(0.1, this.recent()),
      max_create_revision: this.sometimes(0.1, this.recent()),
    };
  }

  private txn(depth: number, isReadOnly: boolean): Message {
    const some = (countMax: number, make: () => Message): Message[] =>
      Array.from({ length: this.rng.integer(0, countMax) }, make);
    const step = (): Message => this.step(depth, isReadOnly);
    return { compare: some(2, () => this.compare()), success: some(4, step), failure: some(3, step) };
  }

  private step(depth: number, isReadOnly: boolean): Message {
    const roll = this.rng.fraction();
    if (roll < 0.15 && depth < depthMax) return { request_txn: this.txn(depth + 1, isReadOnly) };
    if (roll < 0.55 || isReadOnly) return { request_range: this.range() };
    return roll < 0.85 ? { request_put: this.put() } : { request_delete_range: this.deleteRange() };
  }

  private compare(): Message {
    const revision = this.pick([0, -1, this.recent(), this.recent()]);
    return {
      ...(this.rng.chance(0.7) ? { key: this.key() } : this.span()),
      result: this.pick(['Equal', 'Greater', 'Less', 'NotEqual']),
      ...this.pick<Message>([
        { target: 'Version', version: this.rng.integer(-1, 3) },
        { target: 'Create', create_revision: revision },
        { target: 'Mod', mod_revision: revision },
        { target: 'Value', value: bytes(this.pick(values)) },
        { target: 'Lease', lease: this.pick([0, ...leaseIds]) },
      ]),
    };
  }

  /** One key, all keys from it on, or a range that may be empty. */
  private span(): Message {
    const end = this.pick(['', '\0', '\0', this.pick(keys), this.pick(keys)]);
    const key = bytes(this.pick(keys));
    // The npm package would encode an empty `range_end`, which etcd's reads take for `\0`.
    return end === '' ? { key } : { key, range_end: bytes(end) };
  }

  /** Rarely empty, which is an error. */
  private key(): Buffer {
    return bytes(this.rng.chance(0.005) ? '' : this.pick(keys));
  }

  private recent(): number {
    return Math.max(1, this.revision - this.rng.integer(0, 15));
  }

  private past(): number {
    return this.rng.chance(0.7) ? this.recent() : Math.max(1, this.compacted + this.rng.integer(-1, 1));
  }

  /** The number, or else 0, which means "not set". */
  private sometimes(probability: number, number: number): number {
    return this.rng.chance(probability) ? number : 0;
  }

  private pick<T>(list: readonly [T, ...T[]]): T {
    return list[this.rng.integer(0, list.length - 1)] ?? list[0];
  }
}

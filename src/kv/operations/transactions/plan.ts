// What a transaction will do, found out before it does anything: which way it takes, judged by the state
// before it, and all that it writes on that way. Counts what it looks at, so that no command can take long or
// answer with much; the counts follow from the state alone and are the same on every replica. Gives up its
// turn whenever it has done some work.

import { assertNever, defined } from '../../../base/assert.js';
import type { ByteString } from '../../../base/bytes.js';
import {
  kvLimits,
  type Compare,
  type CompareUnchanged,
  type KeptCode,
  type KeySpan,
  type LeaseId,
  type MutateStep,
  type PrincipalName,
  type RangeStep,
  type Revision,
  type TransactionOperation,
} from '../../commands.js';
import type { Candidate, Layers } from '../../layers.js';
import type { Head } from '../../records/schema.js';
import type { StoreRange, StoreRecord } from '../../store.js';
import type { LeaseRefusal, LeaseTable } from '../../tables/leases.js';
import { existingOf } from '../keys/condition.js';
import { RangeLoad, type RangeLoadPlan } from '../keys/range-load.js';
import type { Load, Needed } from '../load.js';
import { numberHolds, valueHolds } from './compare.js';
import type { KeyCount } from './key-count.js';
import { mutated } from './mutations.js';
import { RecentWrites } from './recent-writes.js';
import { stampedKey } from './stamps.js';
import { isSpan, isWithin, type PlainStep } from './walk.js';

/** One key that is written: its new value, or `undefined` where it is deleted. */
export interface PlannedWrite {
  readonly key: ByteString;
  readonly value: Uint8Array | undefined;
  readonly leaseId?: LeaseId;
}

/** Why nothing of a transaction is done. */
export interface PlanRefusal {
  readonly code: Extract<KeptCode, 'INVALID_ARGUMENT'> | LeaseRefusal;
  /** The place, on the way taken, of the step that cannot be done. */
  readonly step: number;
}

/** A write whose key is made once all that is written before it is known. */
interface StampedWrite {
  readonly prefix: ByteString;
  readonly value: Uint8Array;
  readonly leaseId: LeaseId;
  /** Of its step. */
  readonly place: number;
}

/** Keys that may be looked up in the store in one turn: a few microseconds each. */
const turnKeysMax = 200;
/** Steps in one turn, also of those that look nothing up: under a microsecond each. */
const turnStepsMax = 1_000;

export class Plan implements Load {
  /** In the order of the steps. A key that is deleted may not exist, or be deleted twice. */
  private writes: PlannedWrite[] = [];
  private written = 0;
  /** By the place that they have among the writes. */
  private readonly stamped = new Map<number, StampedWrite>();
  /** Steps on the way so far, which are no transactions. */
  private steps = 0;
  private refused: PlanRefusal | undefined;
  private readonly layers: Layers;
  private readonly leases: Pick<LeaseTable, 'refusal'>;
  private readonly principal: PrincipalName | undefined;
  /** Keys that it writes under each lease. */
  private readonly leased = new Map<LeaseId, number>();
  private readonly newest: Revision;
  private readonly compacted: Revision;
  private readonly operation: TransactionOperation;
  private readonly work: Generator<Needed, void, void>;
  /** Under way; what it held is let go as soon as it has all. */
  private loading: Load | undefined;
  /** Key and value of each put so far. */
  private readonly putBytes = new Map<ByteString, number>();
  private way = '';
  /** A span that is compared or deleted is larger than a command may touch. */
  private isOver = false;
  private readonly count: KeyCount;
  private bytesRead = 0;
  private turnKeys = 0;
  private waitsFor: StoreRange | undefined;
  private recent: RecentWrites | undefined;

  /** `state`: as it is before the transaction; history is kept from its compacted revision on. */
  constructor(
    layers: Layers,
    leases: Pick<LeaseTable, 'refusal'>,
    state: { readonly revision: Revision; readonly compactedRevision: Revision },
    operation: TransactionOperation,
    principal: PrincipalName | undefined,
    count: KeyCount,
  ) {
    this.count = count;
    this.layers = layers;
    this.leases = leases;
    this.principal = principal;
    this.newest = state.revision;
    this.compacted = state.compactedRevision;
    this.operation = operation;
    this.work = this.decide();
  }

  /** The branches taken, as the outcome has them. */
  get path(): ByteString {
    return this.way;
  }

  /** Keys looked at so far, on either way. */
  get keys(): number {
    return this.count.keys;
  }

  /** It looks at more than one command may: nothing of it is done. */
  get isTooLarge(): boolean {
    return this.isOver || this.count.isOver || this.bytesRead > kvLimits.transactionReadBytesMax;
  }

  /** A step on the way taken cannot be done: nothing of the transaction is. */
  get refusal(): PlanRefusal | undefined {
    return this.refused;
  }

  /** To be done next, once nothing is needed any more; `undefined` after the last one. */
  nextWrite(): PlannedWrite | undefined {
    return this.writes[this.written++];
  }

  needs(): Needed | undefined {
    if (this.waitsFor !== undefined) return this.waitsFor;
    const { done, value } = this.work.next();
    if (done === true || this.isTooLarge || this.refused !== undefined) return undefined;
    if (value !== 'turn') this.waitsFor = value;
    return value;
  }

  provide(range: StoreRange, records: readonly StoreRecord[]): void {
    this.waitsFor = undefined;
    defined(this.loading, 'what a transaction loads').provide(range, records);
  }

  close(): void {
    this.loading?.close();
    this.loading = undefined;
  }

  private *decide(): Generator<Needed, void, void> {
    yield* this.reach(this.operation);
    if (this.stamped.size > 0 && !this.isTooLarge) yield* this.stamp();
  }

  private *reach(transaction: TransactionOperation): Generator<Needed, void, void> {
    let holds = true;
    for (const compare of transaction.compare) {
      holds = yield* this.judge(compare);
      if (!holds || this.isTooLarge) break;
    }
    this.way += holds ? '\x01' : '\x00';
    for (const step of holds ? transaction.success : transaction.failure) {
      if (this.isTooLarge || this.refused !== undefined) return;
      if (step.kind === 'transaction') {
        yield* this.reach(step);
      } else {
        yield* this.take(step);
        if (++this.steps % turnStepsMax === 0) yield 'turn';
      }
    }
  }

  private *judge(compare: Compare): Generator<Needed, boolean, void> {
    if (compare.kind === 'unchanged') return yield* this.isUnchanged(compare);
    const { of } = compare;
    if (!isSpan(of)) {
      const head = existingOf(yield* this.head(of));
      if (compare.kind !== 'value') return numberHolds(compare, head);
      if (head === undefined) return false;
      return valueHolds(compare, yield* this.valueOf({ key: of, head, version: undefined }));
    }
    const { found } = yield* this.loadWhole(of);
    if (found.length === 0) return compare.kind !== 'value' && numberHolds(compare, undefined);
    for (const candidate of found) {
      if (this.isTooLarge) return false;
      const holds =
        compare.kind === 'value'
          ? valueHolds(compare, yield* this.valueOf(candidate))
          : numberHolds(compare, candidate.head);
      if (!holds) return false;
    }
    return true;
  }

  private *take(step: PlainStep): Generator<Needed, void, void> {
    switch (step.kind) {
      case 'put':
        this.count.use(step.key);
        this.attach(step.key, step.leaseId);
        this.writes.push(step);
        this.putBytes.set(step.key, step.key.length + step.value.length);
        return;
      case 'mutate':
        yield* this.mutate(step);
        return;
      case 'putStamped': {
        const { prefix, value, leaseId = 0 } = step;
        this.count.use(undefined);
        this.count.returns(1);
        this.attach(prefix, step.leaseId);
        this.stamped.set(this.writes.length, { prefix, value, leaseId, place: this.steps });
        this.writes.push({ key: prefix, value });
        this.bytesRead += prefix.length + kvLimits.stampBytes + value.length;
        return;
      }
      case 'delete':
        this.count.use(step.key);
        this.writes.push({ key: step.key, value: undefined });
        return;
      case 'deleteRange':
        for (const { key } of (yield* this.loadWhole(step)).found)
          this.writes.push({ key, value: undefined });
        return;
      case 'get': {
        const head = existingOf(yield* this.head(step.key));
        this.count.returns(1);
        this.bytesRead += this.putBytes.get(step.key) ?? step.key.length + (head?.valueBytes ?? 0);
        return;
      }
      case 'range':
        yield* this.takeRange(step);
        return;
      default:
        assertNever(step);
    }
  }

  /** The step writes a key under a lease, if it names one. */
  private attach(key: ByteString, leaseId: LeaseId | undefined): void {
    if (leaseId === undefined) return;
    const others = this.leased.get(leaseId) ?? 0;
    this.leased.set(leaseId, others + 1);
    const code = this.leases.refusal(leaseId, key, this.principal, others);
    if (code !== undefined) this.refused ??= { code, step: this.steps };
  }

  private *mutate(step: MutateStep): Generator<Needed, void, void> {
    const { key } = step;
    const head = existingOf(yield* this.head(key));
    const before = head === undefined ? undefined : yield* this.valueOf({ key, head, version: undefined });
    const value = mutated(step, before);
    if (value === undefined) {
      this.refused = { code: 'INVALID_ARGUMENT', step: this.steps };
      return;
    }
    this.writes.push({ key, value, leaseId: head?.leaseId ?? 0 });
    this.putBytes.set(key, key.length + value.length);
    // It is told what it has become.
    this.count.returns(1);
    this.bytesRead += key.length + value.length;
  }

  /** Makes the keys that say when they are written: deletes of what is not there take no place. */
  private *stamp(): Generator<Needed, void, void> {
    const writes: PlannedWrite[] = [];
    const deleted = new Set<ByteString>();
    let sub = 0;
    for (const [at, write] of this.writes.entries()) {
      const { key, value } = write;
      const stamped = this.stamped.get(at);
      if (stamped === undefined) {
        writes.push(write);
        yield* this.lookUp();
        const isNothing =
          value === undefined && (deleted.has(key) || existingOf(this.layers.head(key)) === undefined);
        if (value === undefined) deleted.add(key);
        if (!isNothing) sub++;
        continue;
      }
      const made = stampedKey(stamped.prefix, this.newest + 1, sub++);
      yield* this.lookUp();
      // Somebody has written the future by hand.
      if (existingOf(this.layers.head(made)) !== undefined) {
        this.refused ??= { code: 'INVALID_ARGUMENT', step: stamped.place };
      }
      writes.push({ key: made, value: stamped.value, leaseId: stamped.leaseId });
    }
    this.writes = writes;
  }

  /** What it reads is what there is, without what the steps before it delete, and with what they put. */
  private *takeRange(step: RangeStep): Generator<Needed, void, void> {
    const own = this.writes.filter(({ key }) => isWithin(key, step));
    const deleted = own.filter(({ value }) => value === undefined);
    const keysMax = Math.min(step.limit + deleted.length, kvLimits.commandKeysMax);
    const { found } = yield* this.load(step, { keysMax, reverse: step.reverse });
    this.count.returns(Math.min(step.limit, found.length + own.length));
    for (const { key, head } of found.slice(0, keysMax)) {
      this.bytesRead += key.length + (step.keysOnly ? 0 : head.valueBytes);
    }
    for (const { key, value } of own) {
      this.count.use(key);
      this.bytesRead += key.length + (value?.length ?? 0);
    }
  }

  private *head(key: ByteString): Generator<Needed, Head | undefined, void> {
    this.count.use(key);
    yield* this.lookUp();
    return this.layers.head(key);
  }

  /** Before each look into the store: after some, others have their turn. */
  private *lookUp(): Generator<Needed, void, void> {
    if (++this.turnKeys <= turnKeysMax) return;
    this.turnKeys = 0;
    yield 'turn';
  }

  private *loadWhole(span: KeySpan): Generator<Needed, RangeLoad, void> {
    const load = yield* this.load(span, {});
    this.isOver ||= load.tooLarge;
    return load;
  }

  private *load(span: KeySpan, plan: RangeLoadPlan): Generator<Needed, RangeLoad, void> {
    const load = new RangeLoad(this.layers, span, plan);
    yield* this.fetch(load);
    for (const { key } of load.found) this.count.use(key);
    return load;
  }

  private *fetch(load: Load): Generator<Needed, void, void> {
    this.loading = load;
    for (let needed = load.needs(); needed !== undefined; needed = load.needs()) yield needed;
    this.close();
  }

  private *valueOf({ key, head, version }: Candidate): Generator<Needed, Uint8Array, void> {
    this.bytesRead += head.valueBytes;
    yield* this.lookUp();
    return (version ?? this.layers.version(key, head.modRevision, head.sub)).value;
  }

  /** By the keys of the span, those that were deleted too, where they are few; else by the writes since. */
  private *isUnchanged({ of, since }: CompareUnchanged): Generator<Needed, boolean, void> {
    // What was deleted before is not known any more: whoever asks reads again.
    if (since < this.compacted) return false;
    const limits = { keysMax: kvLimits.transactionSinceMax, deletedAfter: this.compacted };
    const load = new RangeLoad(this.layers, of, limits);
    yield* this.fetch(load);
    if (!load.tooLarge) return !load.found.some(({ head }) => head.modRevision > since);
    if (this.recent === undefined) {
      const since = Math.max(oldestSince(this.operation), this.compacted);
      this.recent = new RecentWrites(this.layers, since, this.newest);
      yield* this.fetch(this.recent);
    }
    const { isTooMany, writes } = this.recent;
    return !isTooMany && !writes.some(({ key, revision }) => revision > since && isWithin(key, of));
  }
}

function oldestSince({ compare, success, failure }: TransactionOperation): Revision {
  let oldest = Infinity;
  for (const one of compare) if (one.kind === 'unchanged') oldest = Math.min(oldest, one.since);
  for (const step of [...success, ...failure]) {
    if (step.kind === 'transaction') oldest = Math.min(oldest, oldestSince(step));
  }
  return oldest;
}

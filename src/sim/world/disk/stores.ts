// A simulated `StoreManager` (src/kv/store.ts): the named stores of one virtual machine, which outlive its
// processes. A store that is being created or removed during a crash may or may not exist afterwards.

import { assert } from '../../../base/assert.js';
import type { ByteString } from '../../../base/bytes.js';
import type { DoneCallback } from '../../../base/env.js';
import { KvorumError } from '../../../base/errors.js';
import type { ClosableStore, StoreRecord, StoreManager } from '../../../kv/store.js';
import { HashRng } from '../hash-rng.js';
import type { Scheduler } from '../scheduler.js';
import type { VirtualProcess } from '../machine/process.js';
import { VirtualStore, type HistoryCosts, type StoreTimes } from './store.js';

/** A history record removed by compaction, with the time of its removal. */
export interface RemovedRecord extends StoreRecord {
  readonly atUs: number;
}

export class VirtualStores {
  private readonly scheduler: Scheduler;
  private readonly seed: number;
  private readonly name: string;
  private readonly times: StoreTimes;
  private readonly rng: HashRng;
  private readonly storeByName = new Map<string, VirtualStore>();
  private readonly openStoreNames = new Set<string>();
  /** The stores that fail to open. */
  private readonly corruptStoreNames = new Set<string>();
  /** The stores that the current process is removing. */
  private readonly storesBeingRemoved = new Set<string>();
  private readonly removedRecords = new Map<ByteString, RemovedRecord>();
  private currentSlowdownFactor = 1;
  /** Whether `failNextBatch` was set while no store was open. */
  private isBatchFailurePending = false;
  /** Fault: the extra time that a batch takes for history. */
  historyCosts: HistoryCosts | undefined;
  /** Fault: the result of each read of a range arrives this much later. */
  rangeReadMs = 0;
  /** Called before each mutating operation, so that the simulator can crash a process just before one. */
  beforeSideEffect: () => void = () => undefined;

  constructor(scheduler: Scheduler, seed: number, name: string, times: StoreTimes) {
    this.scheduler = scheduler;
    this.seed = seed;
    this.name = name;
    this.times = times;
    this.rng = new HashRng(seed, `stores ${name}`);
  }

  /** Fault: the next batch of an open store fails; it may have been written or not. */
  set failNextBatch(fails: boolean) {
    this.isBatchFailurePending = fails && this.openStoreNames.size === 0;
    for (const [name, store] of this.storeByName) store.failNextBatch = fails && this.openStoreNames.has(name);
  }

  /** Fault: work is slower by this factor, 1 or more. */
  get slowdownFactor(): number {
    return this.currentSlowdownFactor;
  }

  set slowdownFactor(factor: number) {
    this.currentSlowdownFactor = factor;
    for (const store of this.storeByName.values()) store.slowdownFactor = factor;
  }

  /** Fault: no store completes anything before this moment. Microseconds of virtual time. */
  set stuckUntilUs(timeUs: number) {
    for (const store of this.storeByName.values()) store.stuckUntilUs = timeUs;
  }

  /** The stores as `process` sees them. */
  attach(process: VirtualProcess): StoreManager {
    return {
      open: (name, done) => this.openStore(process, name, done),
      list: (done) => this.afterLatency(process, () => done(undefined, this.names())),
      remove: (name, done) => this.remove(process, name, done),
    };
  }

  /** The names of all stores, ascending. */
  names(): string[] {
    return [...this.storeByName.keys()].sort();
  }

  /** All records of one store, ascending; none when there is no such store. */
  records(name: string): StoreRecord[] {
    return this.storeByName.get(name)?.records() ?? [];
  }

  /** All history records ever removed, with the latest removal for each key. */
  removedHistory(): Iterable<RemovedRecord> {
    return this.removedRecords.values();
  }

  /** Fault: makes the store fail to open. Call only while no process runs. */
  corrupt(name: string): void {
    if (this.storeByName.has(name)) this.corruptStoreNames.add(name);
  }

  /**
   * Fault: flips one bit of a value. Returns false if there is no such byte. Call only while no process runs.
   */
  flipBit(name: string, key: ByteString, offset: number, bit: number): boolean {
    return this.storeByName.get(name)?.flipBit(key, offset, bit) ?? false;
  }

  /** The records of every store, as they are now. */
  copy(): ReadonlyMap<string, readonly StoreRecord[]> {
    return new Map(this.names().map((name) => [name, this.records(name)]));
  }

  /** Fault: rolls the stores back to the copy. Call only while no process runs. */
  restore(copy: ReadonlyMap<string, readonly StoreRecord[]>): void {
    this.wipe();
    for (const [name, records] of copy) this.createStore(name).replace(records);
  }

  /** Fault: deletes all stores. Call only while no process runs. */
  wipe(): void {
    for (const name of this.names()) this.deleteStore(name);
  }

  /** Simulates the crash of the process that uses the stores. */
  crash(): void {
    this.openStoreNames.clear();
    for (const name of this.storesBeingRemoved) if (this.rng.chance(0.5)) this.deleteStore(name);
    this.storesBeingRemoved.clear();
    for (const store of this.storeByName.values()) store.crash();
  }

  private openStore(
    process: VirtualProcess,
    name: string,
    done: (error: Error | undefined, store: ClosableStore | undefined) => void,
  ): void {
    this.beforeSideEffect();
    if (!process.canCauseSideEffects) return;
    assert(!this.openStoreNames.has(name), () => `the store ${name} is open already`);
    assert(!this.storesBeingRemoved.has(name), () => `the store ${name} is being removed`);
    this.openStoreNames.add(name);
    this.afterLatency(process, () => {
      if (this.corruptStoreNames.has(name)) {
        this.openStoreNames.delete(name);
        const message = `the store ${name} is corrupt (injected fault)`;
        done(new KvorumError('CORRUPT', message, { details: { store: name } }), undefined);
        return;
      }
      const virtual = this.storeByName.get(name) ?? this.createStore(name);
      if (this.isBatchFailurePending) virtual.failNextBatch = true;
      this.isBatchFailurePending = false;
      const store = virtual.attach(process);
      const close = (closed: DoneCallback): void => {
        store.close((error) => {
          this.openStoreNames.delete(name);
          closed(error);
        });
      };
      done(undefined, { ...store, close });
    });
  }

  private createStore(name: string): VirtualStore {
    // The first store's random stream is named after the machine alone. Renaming the stream would change the
    // run of every seed.
    const stream = name === 'db' ? this.name : `${this.name} ${name}`;
    const store = new VirtualStore(this.scheduler, this.seed, stream, this.times);
    store.slowdownFactor = this.currentSlowdownFactor;
    store.historyCosts = () => this.historyCosts;
    store.rangeReadMs = () => this.rangeReadMs;
    store.beforeSideEffect = () => this.beforeSideEffect();
    store.onHistoryRemoved = (record) => {
      this.removedRecords.set(record.key, { ...record, atUs: this.scheduler.nowUs });
    };
    this.storeByName.set(name, store);
    return store;
  }

  private remove(process: VirtualProcess, name: string, done: DoneCallback): void {
    this.beforeSideEffect();
    if (!process.canCauseSideEffects) return;
    assert(!this.openStoreNames.has(name), () => `the store ${name} is removed while it is open`);
    this.storesBeingRemoved.add(name);
    this.afterLatency(process, () => {
      this.storesBeingRemoved.delete(name);
      this.deleteStore(name);
      done(undefined);
    });
  }

  private deleteStore(name: string): void {
    this.storeByName.delete(name);
    this.corruptStoreNames.delete(name);
  }

  private afterLatency(process: VirtualProcess, action: () => void): void {
    const delayUs = -Math.log(1 - this.rng.fraction()) * this.times.readUsMean * this.currentSlowdownFactor;
    this.scheduler.schedule(Math.min(3_000_000, delayUs), 'store', process, action);
  }
}

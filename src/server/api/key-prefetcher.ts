// Prefetches the keys that a transaction's response is about to read, while the store is slow. Each of them would
// otherwise wait for the disk alone, and a response about thousands of keys would miss its deadline.

import type { ByteString } from '../../base/bytes.js';
import type { DoneCallback } from '../../base/env.js';
import type { TransactionOperation } from '../../kv/commands.js';
import { allSteps } from '../../kv/operations/transactions/walk.js';
import type { RangeQuery, StateMachine, Throttle } from '../../kv/state-machine.js';

/** A batch holds at most 1 MiB. Larger values are read one at a time. */
const batchKeysMax = 256;
const valueBytesMax = 4_096;

export class KeyPrefetcher {
  private readonly stateMachine: StateMachine;
  private readonly operation: TransactionOperation;
  private readonly throttle: Throttle;
  /** The single keys of the steps, in order. Listed on first use. */
  private keys: ByteString[] | undefined;
  private indexByKey = new Map<ByteString, number>();
  /** It only advances, so no key is prefetched twice. */
  private nextIndex = 0;
  private closeBatch: (() => void) | undefined;

  constructor(stateMachine: StateMachine, operation: TransactionOperation, throttle: Throttle) {
    this.stateMachine = stateMachine;
    this.operation = operation;
    this.throttle = throttle;
  }

  /** Calls `done` once the keys that follow the one of `query` are in memory, or at once if there is nothing to fetch. */
  fetchAfter({ start, end, revision }: RangeQuery, done: DoneCallback): void {
    const { stateMachine } = this;
    const keys = end === `${start}\0` && stateMachine.isStoreSlow ? this.takeKeysAfter(start) : [];
    if (keys.length === 0) return done(undefined);
    this.close();
    this.throttle((error) => {
      if (error !== undefined) return done(error);
      const lookups = keys.map((key) => () => stateMachine.getWithinBudget(key, revision, valueBytesMax));
      this.closeBatch = stateMachine.prefetch(lookups, done);
    }, keys.length * valueBytesMax);
  }

  /** Frees the last batch. */
  close(): void {
    this.closeBatch?.();
    this.closeBatch = undefined;
  }

  private takeKeysAfter(key: ByteString): ByteString[] {
    if (this.keys === undefined) {
      const steps = [...allSteps(this.operation)];
      this.keys = [
        ...new Set(steps.flatMap((step) => (step.kind === 'get' || step.kind === 'delete' ? [step.key] : []))),
      ];
      this.indexByKey = new Map(this.keys.map((each, index) => [each, index]));
    }
    const index = this.indexByKey.get(key) ?? -1;
    if (index < this.nextIndex) return [];
    this.nextIndex = index + 1 + batchKeysMax;
    return this.keys.slice(index + 1, this.nextIndex);
  }
}

// A transaction scope (the `tx` that a handler receives) that forwards every call to another scope. The
// target is looked up at each call, so it can change.

import type {
  CompareOptions,
  Entry,
  IncrementStep,
  LeasedStep,
  PutExpiry,
  RangeStep,
  TransactionScope,
} from '../../client/index.js';
import {
  requireScopeControl,
  scopeControl,
  type BytesLike,
  type ScopeControl,
  rejectExtraArguments,
} from '../../client/internal.js';

export class ForwardingScope implements TransactionScope {
  readonly #target: () => TransactionScope;

  constructor(target: () => TransactionScope) {
    this.#target = target;
  }

  get [scopeControl](): ScopeControl {
    return requireScopeControl(this.#target());
  }

  get(key: BytesLike): Promise<Entry | undefined> {
    return this.#target().get(key);
  }

  range(selection?: RangeStep['range']): Promise<Entry[]> {
    return this.#target().range(selection);
  }

  put(key: BytesLike, value: BytesLike, options?: PutExpiry): void {
    this.#target().put(key, value, options);
  }

  delete(key: BytesLike): void {
    this.#target().delete(key);
  }

  putStamped(prefix: BytesLike, value: BytesLike, options?: LeasedStep): void {
    this.#target().putStamped(prefix, value, options);
  }

  increment(key: BytesLike, by?: number | bigint, options?: Pick<IncrementStep, 'ttlMs' | 'min' | 'max'>): void {
    this.#target().increment(key, by, options);
  }

  expect(compare: CompareOptions): void {
    this.#target().expect(compare);
  }
}

rejectExtraArguments(
  ForwardingScope.prototype,
  { get: 1, range: 1 },
  { put: 3, delete: 1, putStamped: 3, increment: 3, expect: 1 },
);

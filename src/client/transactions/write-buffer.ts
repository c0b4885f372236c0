// The buffered writes and expectations (compares from `tx.expect()`) of one attempt of `transact`. It holds
// one write per key, since a transaction must not write a key twice, and can roll back to a savepoint.

import { toByteString, toBytes, type ByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import {
  counterMax,
  hasBounds,
  isWithinBounds,
  type Compare,
  type CounterBounds,
  type TransactionStep,
} from '../../kv/commands.js';
import * as check from '../arguments.js';
import { formatKey } from '../calls/call-errors.js';
import type { Expiry } from './ttl-steps.js';

export type BufferedWrite =
  | { readonly kind: 'put'; readonly value: Uint8Array; readonly expiry: Expiry | undefined }
  | { readonly kind: 'delete' }
  | {
      readonly kind: 'increment';
      readonly by: bigint;
      readonly expiry: Expiry | undefined;
      readonly bounds: CounterBounds;
    };

type StampedPut = Extract<TransactionStep, { kind: 'putStamped' }>;

const integerPattern = /^(0|-?[1-9]\d{0,17})$/;

export class WriteBuffer {
  readonly writes = new Map<ByteString, BufferedWrite>();
  readonly stampedPuts: StampedPut[] = [];
  readonly expectations: Compare[] = [];
  /** The size of all buffered keys and values. */
  bytes = 0;
  /** The calls of `increment` whose bounds the commit checks. */
  boundedIncrementCount = 0;
  /** Each write's key and the write that it replaced. Kept from the first savepoint on. */
  private undoLog: [ByteString, BufferedWrite | undefined][] | undefined;

  get operationCount(): number {
    return this.writes.size + this.stampedPuts.length + this.expectations.length;
  }

  set(key: ByteString, write: BufferedWrite): void {
    const before = this.writes.get(key);
    if (before?.kind === 'increment' && write.kind !== 'increment' && hasBounds(before.bounds)) {
      throw check.invalidArgumentError(
        `cannot ${write.kind} ${formatKey(key)} after an increment with min or max in the same transaction; read the counter instead`,
      );
    }
    this.undoLog?.push([key, before]);
    this.bytes += writeSizeBytes(key, write) - writeSizeBytes(key, before);
    this.writes.set(key, write);
  }

  /** With `keepLease`, the put keeps the expiry of an earlier put of the key. */
  put(key: ByteString, value: Uint8Array, expiry: Expiry | undefined): void {
    const before = expiry !== undefined && 'keepLease' in expiry ? this.writes.get(key) : undefined;
    if (before?.kind === 'delete') {
      throw check.invalidArgumentError(`cannot keep the lease of ${formatKey(key)}: this transaction has deleted it`);
    }
    this.set(key, { kind: 'put', value, expiry: before?.kind === 'put' ? before.expiry : expiry });
  }

  /** Merges the increment with an earlier write of the key. `expiryIfNew` applies only if it creates the key. */
  increment(key: ByteString, by: bigint, expiryIfNew: Expiry | undefined, bounds: CounterBounds): void {
    const before = this.writes.get(key) ?? { kind: 'increment', by: 0n, expiry: expiryIfNew, bounds: {} };
    if (before.kind === 'increment') {
      const sum = checkIntegerRange(key, before.by + by);
      this.set(key, { ...before, by: sum, bounds: mergeBounds(key, before.bounds, by, bounds) });
      if (hasBounds(bounds)) this.boundedIncrementCount++;
      return;
    }
    const { value, expiry } = before.kind === 'put' ? before : { value: undefined, expiry: expiryIfNew };
    const result = applyIncrement(key, value, by);
    if (!isWithinBounds(BigInt(toByteString(result)), bounds)) {
      const message = `the increment would take the counter ${formatKey(key)} to ${toByteString(result)}, beyond its min or max`;
      throw new KvorumError('CONFLICT', message, { details: { unmet: true } });
    }
    this.set(key, { kind: 'put', value: result, expiry });
  }

  putStamped(step: StampedPut): void {
    this.stampedPuts.push(step);
    this.bytes += step.prefix.length + step.value.length;
  }

  /** Returns a function that drops everything that is buffered after this call. */
  savepoint(): () => void {
    const journal = (this.undoLog ??= []);
    const [entries, stamped, expectations] = [journal.length, this.stampedPuts.length, this.expectations.length];
    const { bytes, boundedIncrementCount } = this;
    return () => {
      for (const [key, before] of journal.splice(entries).reverse()) {
        if (before === undefined) this.writes.delete(key);
        else this.writes.set(key, before);
      }
      this.stampedPuts.splice(stamped);
      this.expectations.splice(expectations);
      this.bytes = bytes;
      this.boundedIncrementCount = boundedIncrementCount;
    };
  }

  steps(): TransactionStep[] {
    const steps = [...this.writes].map(([key, write]): TransactionStep => {
      if (write.kind === 'delete') return { kind: 'delete', key };
      if (write.kind === 'put') return { kind: 'put', key, value: write.value, ...write.expiry };
      const operand = toBytes(String(write.by));
      return { kind: 'mutate', key, how: 'increment', operand, ...write.expiry, ...write.bounds };
    });
    return steps.concat(this.stampedPuts);
  }
}

/** The value that a write gives to a key whose stored value is `stored`; `undefined` if it deletes the key. */
export function valueAfterWrite(
  key: ByteString,
  write: BufferedWrite,
  stored: Uint8Array | undefined,
): Uint8Array | undefined {
  if (write.kind === 'delete') return undefined;
  return write.kind === 'put' ? write.value : applyIncrement(key, stored, write.by);
}

/**
 * The bounds of a merged increment: `earlier` held for the sum before `by` was added, so they move by that much. A bound
 * that moves beyond 18 digits on its own side is always met.
 */
function mergeBounds(key: ByteString, earlier: CounterBounds, by: bigint, later: CounterBounds): CounterBounds {
  const merged = { ...later };
  if (earlier.min !== undefined && earlier.min + by > (later.min ?? -counterMax))
    merged.min = checkIntegerRange(key, earlier.min + by);
  if (earlier.max !== undefined && earlier.max + by < (later.max ?? counterMax))
    merged.max = checkIntegerRange(key, earlier.max + by);
  return merged;
}

function applyIncrement(key: ByteString, value: Uint8Array | undefined, by: bigint): Uint8Array {
  const text = value === undefined ? '0' : toByteString(value.subarray(0, 20));
  if (integerPattern.test(text)) return toBytes(String(checkIntegerRange(key, BigInt(text) + by)));
  throw check.invalidArgumentError(
    `cannot increment ${formatKey(key)}: its value is not an integer of up to 18 digits`,
  );
}

function checkIntegerRange(key: ByteString, sum: bigint): bigint {
  if (integerPattern.test(String(sum))) return sum;
  throw check.invalidArgumentError(`cannot increment ${formatKey(key)}: ${sum} has more than 18 digits`);
}

function writeSizeBytes(key: ByteString, write: BufferedWrite | undefined): number {
  if (write === undefined) return 0;
  return key.length + (write.kind === 'put' ? write.value.length : 0);
}

// The buffered writes and expectations (compares from `tx.expect()`) of one attempt of `transact`. It holds
// one write per key, since a transaction must not write a key twice, and can roll back to a savepoint.

import { toByteString, toBytes, type ByteString } from '../../base/bytes.js';
import type { Compare, TransactionStep } from '../../kv/commands.js';
import * as check from '../arguments.js';
import { formatKey } from '../calls/call-errors.js';
import type { Expiry } from './ttl-steps.js';

export type BufferedWrite =
  | { readonly kind: 'put'; readonly value: Uint8Array; readonly expiry: Expiry | undefined }
  | { readonly kind: 'delete' }
  | { readonly kind: 'increment'; readonly by: bigint; readonly expiry: Expiry | undefined };

type StampedPut = Extract<TransactionStep, { kind: 'putStamped' }>;

const integerPattern = /^(0|-?[1-9]\d{0,17})$/;

export class WriteBuffer {
  readonly writes = new Map<ByteString, BufferedWrite>();
  readonly stampedPuts: StampedPut[] = [];
  readonly expectations: Compare[] = [];
  /** The size of all buffered keys and values. */
  bytes = 0;
  /** Each write's key and the write that it replaced. Kept from the first savepoint on. */
  private undoLog: [ByteString, BufferedWrite | undefined][] | undefined;

  get operationCount(): number {
    return this.writes.size + this.stampedPuts.length + this.expectations.length;
  }

  set(key: ByteString, write: BufferedWrite): void {
    const before = this.writes.get(key);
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
  increment(key: ByteString, by: bigint, expiryIfNew: Expiry | undefined): void {
    const before = this.writes.get(key) ?? { kind: 'increment', by: 0n, expiry: expiryIfNew };
    if (before.kind === 'increment') {
      this.set(key, { kind: 'increment', by: checkIntegerRange(key, before.by + by), expiry: before.expiry });
      return;
    }
    const { value, expiry } = before.kind === 'put' ? before : { value: undefined, expiry: expiryIfNew };
    this.set(key, { kind: 'put', value: applyIncrement(key, value, by), expiry });
  }

  putStamped(step: StampedPut): void {
    this.stampedPuts.push(step);
    this.bytes += step.prefix.length + step.value.length;
  }

  /** Returns a function that drops everything that is buffered after this call. */
  savepoint(): () => void {
    const journal = (this.undoLog ??= []);
    const [entries, stamped, expectations] = [journal.length, this.stampedPuts.length, this.expectations.length];
    const { bytes } = this;
    return () => {
      for (const [key, before] of journal.splice(entries).reverse()) {
        if (before === undefined) this.writes.delete(key);
        else this.writes.set(key, before);
      }
      this.stampedPuts.splice(stamped);
      this.expectations.splice(expectations);
      this.bytes = bytes;
    };
  }

  steps(): TransactionStep[] {
    const steps = [...this.writes].map(([key, write]): TransactionStep => {
      if (write.kind === 'delete') return { kind: 'delete', key };
      if (write.kind === 'put') return { kind: 'put', key, value: write.value, ...write.expiry };
      return { kind: 'mutate', key, how: 'increment', operand: toBytes(String(write.by)), ...write.expiry };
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

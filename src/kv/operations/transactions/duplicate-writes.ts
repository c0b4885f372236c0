// Detects duplicate writes in a transaction. All its writes share one revision, so no execution path may put
// a key twice, or both put and delete it. Alternative branches do not conflict. The leader runs this check
// within one tick on up to 10,000 steps, so it must not be quadratic.

import { assertNever } from '../../../base/assert.js';
import { lowerBound, type ByteString } from '../../../base/bytes.js';
import type { KeySpan, TransactionOperation, TransactionStep } from '../../commands.js';
import { prefixSpan } from './sequential-keys.js';
import { isInSpan } from './walk.js';
import { overlaps } from '../../access/intervals.js';

/**
 * Returns a key that some execution path puts twice, or both puts and deletes, or `undefined` if there is
 * none.
 */
export function findDuplicateWrite({ success, failure }: TransactionOperation): ByteString | undefined {
  return new WriteSet().addSteps(success) ?? new WriteSet().addSteps(failure);
}

/**
 * The write set of a list of steps. Each method adds to it, or returns the key that would be written twice.
 */
class WriteSet {
  private readonly puts = new KeySet();
  private readonly deletes = new KeySet();
  /** The transaction limits keep this list short. */
  private readonly deletedRanges: KeySpan[] = [];
  /**
   * Prefixes of sequential keys. These keys never collide with each other, but may collide with any other
   * write under the prefix.
   */
  private readonly sequentialPrefixes = new PrefixSet();

  addSteps(steps: readonly TransactionStep[]): ByteString | undefined {
    for (const step of steps) {
      const duplicate = this.addStep(step);
      if (duplicate !== undefined) return duplicate;
    }
    return undefined;
  }

  private addStep(step: TransactionStep): ByteString | undefined {
    switch (step.kind) {
      case 'put':
      case 'mutate':
        return this.put(step.key);
      case 'putStamped':
        return this.findPutUnder(step.prefix);
      case 'delete':
        return this.delete(step.key);
      case 'deleteRange':
        return this.deleteRange(step);
      case 'get':
      case 'range':
      case 'readable':
        return undefined;
      case 'transaction':
        return this.addTransaction(step);
      default:
        return assertNever(step);
    }
  }

  private addTransaction(step: TransactionOperation): ByteString | undefined {
    const [success, failure] = [new WriteSet(), new WriteSet()];
    return (
      success.addSteps(step.success) ??
      failure.addSteps(step.failure) ??
      // Only one branch runs, so the two are not checked against each other.
      this.addAll(success, failure)
    );
  }

  private addAll(...branches: readonly WriteSet[]): ByteString | undefined {
    for (const branch of branches) {
      for (const key of branch.puts.keys) if (this.isWritten(key)) return key;
      for (const prefix of branch.sequentialPrefixes.sortedPrefixes) if (this.hasWriteUnder(prefix)) return prefix;
      for (const key of branch.deletes.keys) if (this.isPut(key)) return key;
      for (const range of branch.deletedRanges) {
        const key = this.findPutWithin(range);
        if (key !== undefined) return key;
      }
    }
    for (const { puts, deletes, deletedRanges, sequentialPrefixes } of branches) {
      for (const prefix of sequentialPrefixes.sortedPrefixes) this.sequentialPrefixes.add(prefix);
      for (const key of puts.keys) this.puts.add(key);
      for (const key of deletes.keys) this.deletes.add(key);
      this.deletedRanges.push(...deletedRanges);
    }
    return undefined;
  }

  private put(key: ByteString): ByteString | undefined {
    if (this.isWritten(key)) return key;
    this.puts.add(key);
    return undefined;
  }

  private delete(key: ByteString): ByteString | undefined {
    if (this.isPut(key)) return key;
    this.deletes.add(key);
    return undefined;
  }

  private deleteRange(range: KeySpan): ByteString | undefined {
    this.deletedRanges.push(range);
    return this.findPutWithin(range);
  }

  private findPutUnder(prefix: ByteString): ByteString | undefined {
    if (this.hasWriteUnder(prefix)) return prefix;
    this.sequentialPrefixes.add(prefix);
    return undefined;
  }

  private isWritten(key: ByteString): boolean {
    return this.isPut(key) || this.deletes.keys.has(key) || this.deletedRanges.some((range) => isInSpan(key, range));
  }

  private isPut(key: ByteString): boolean {
    return this.puts.keys.has(key) || this.sequentialPrefixes.covers(key);
  }

  private hasWriteUnder(prefix: ByteString): boolean {
    const span = prefixSpan(prefix);
    const key = this.puts.firstWithin(span) ?? this.deletes.firstWithin(span);
    return key !== undefined || this.deletedRanges.some((range) => overlaps(range, span));
  }

  private findPutWithin(range: KeySpan): ByteString | undefined {
    return this.puts.firstWithin(range) ?? this.sequentialPrefixes.firstOverlapping(range);
  }
}

class KeySet {
  readonly keys = new Set<ByteString>();
  /** Built on the first span query. Most transactions never need it. */
  private sortedKeys: ByteString[] | undefined;

  add(key: ByteString): void {
    this.keys.add(key);
    this.sortedKeys?.splice(lowerBound(this.sortedKeys, key), 0, key);
  }

  firstWithin(span: KeySpan): ByteString | undefined {
    this.sortedKeys ??= [...this.keys].sort();
    const key = this.sortedKeys[lowerBound(this.sortedKeys, span.start)];
    return key !== undefined && isInSpan(key, span) ? key : undefined;
  }
}

class PrefixSet {
  /** Sorted, and no prefix contains another, so only the last prefix at or below a key can cover it. */
  readonly sortedPrefixes: ByteString[] = [];

  add(prefix: ByteString): void {
    if (this.covers(prefix)) return;
    const { end } = prefixSpan(prefix);
    const from = lowerBound(this.sortedPrefixes, prefix);
    const to = end === undefined ? this.sortedPrefixes.length : lowerBound(this.sortedPrefixes, end);
    this.sortedPrefixes.splice(from, to - from, prefix);
  }

  covers(key: ByteString): boolean {
    return this.sortedPrefixes.length > 0 && this.adjacentPrefixes(key).some((prefix) => key.startsWith(prefix));
  }

  firstOverlapping(range: KeySpan): ByteString | undefined {
    return this.adjacentPrefixes(range.start).find((prefix) => overlaps(range, prefixSpan(prefix)));
  }

  /** The last prefix below the key and the first at or above it. */
  private adjacentPrefixes(key: ByteString): ByteString[] {
    const next = lowerBound(this.sortedPrefixes, key);
    return this.sortedPrefixes.slice(Math.max(0, next - 1), next + 1);
  }
}

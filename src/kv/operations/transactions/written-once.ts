// All writes of a transaction have one revision, so each key is written once: what is put twice on one way
// through it, or put and deleted, is a mistake of whoever made it. Branches exclude each other. Judged
// in one turn of the leader's loop: must never compare each of 10,000 steps with all those before it.

import { assertNever } from '../../../base/assert.js';
import { lowerBound, type ByteString } from '../../../base/bytes.js';
import type { KeySpan, TransactionOperation, TransactionStep } from '../../commands.js';
import { underPrefix } from './stamps.js';
import { isWithin } from './walk.js';

/**
 * A key that some way through the transaction puts twice, or puts and deletes; `undefined`: there is none.
 */
export function keyWrittenTwice({ success, failure }: TransactionOperation): ByteString | undefined {
  return new Writes().addSteps(success) ?? new Writes().addSteps(failure);
}

/** What some steps write together. Each method adds, or gives the key that would then be written twice. */
class Writes {
  private readonly puts = new Keys();
  private readonly deletes = new Keys();
  /** Few, by the limits of a transaction. */
  private readonly ranges: KeySpan[] = [];
  /**
   * Of keys that are made when they are written: these are never the same, and any other under one may be.
   */
  private readonly prefixes = new Prefixes();

  addSteps(steps: readonly TransactionStep[]): ByteString | undefined {
    for (const step of steps) {
      const twice = this.addStep(step);
      if (twice !== undefined) return twice;
    }
    return undefined;
  }

  private addStep(step: TransactionStep): ByteString | undefined {
    switch (step.kind) {
      case 'put':
      case 'mutate':
        return this.put(step.key);
      case 'putStamped':
        return this.putUnder(step.prefix);
      case 'delete':
        return this.delete(step.key);
      case 'deleteRange':
        return this.deleteRange(step);
      case 'get':
      case 'range':
        return undefined;
      case 'transaction':
        return this.addTransaction(step);
      default:
        return assertNever(step);
    }
  }

  private addTransaction(step: TransactionOperation): ByteString | undefined {
    const [success, failure] = [new Writes(), new Writes()];
    return (
      success.addSteps(step.success) ??
      failure.addSteps(step.failure) ??
      // Only one of them is done, so they are not compared with each other.
      this.addAll(success, failure)
    );
  }

  private addAll(...branches: readonly Writes[]): ByteString | undefined {
    for (const branch of branches) {
      for (const key of branch.puts.all) if (this.isWritten(key)) return key;
      for (const prefix of branch.prefixes.all) if (this.isTouchedUnder(prefix)) return prefix;
      for (const key of branch.deletes.all) if (this.isPut(key)) return key;
      for (const range of branch.ranges) {
        const key = this.putWithin(range);
        if (key !== undefined) return key;
      }
    }
    for (const { puts, deletes, ranges, prefixes } of branches) {
      for (const prefix of prefixes.all) this.prefixes.add(prefix);
      for (const key of puts.all) this.puts.add(key);
      for (const key of deletes.all) this.deletes.add(key);
      this.ranges.push(...ranges);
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
    this.ranges.push(range);
    return this.putWithin(range);
  }

  private putUnder(prefix: ByteString): ByteString | undefined {
    if (this.isTouchedUnder(prefix)) return prefix;
    this.prefixes.add(prefix);
    return undefined;
  }

  private isWritten(key: ByteString): boolean {
    return this.isPut(key) || this.deletes.all.has(key) || this.ranges.some((range) => isWithin(key, range));
  }

  private isPut(key: ByteString): boolean {
    return this.puts.all.has(key) || this.prefixes.covers(key);
  }

  private isTouchedUnder(prefix: ByteString): boolean {
    const span = underPrefix(prefix);
    const key = this.puts.firstWithin(span) ?? this.deletes.firstWithin(span);
    return key !== undefined || this.ranges.some((range) => overlaps(range, span));
  }

  private putWithin(range: KeySpan): ByteString | undefined {
    return this.puts.firstWithin(range) ?? this.prefixes.firstOverlapping(range);
  }
}

class Keys {
  readonly all = new Set<ByteString>();
  /** From the first question about a span on: most transactions have none. */
  private sorted: ByteString[] | undefined;

  add(key: ByteString): void {
    this.all.add(key);
    this.sorted?.splice(lowerBound(this.sorted, key), 0, key);
  }

  firstWithin(span: KeySpan): ByteString | undefined {
    this.sorted ??= [...this.all].sort();
    const key = this.sorted[lowerBound(this.sorted, span.start)];
    return key !== undefined && isWithin(key, span) ? key : undefined;
  }
}

class Prefixes {
  /** Sorted, and none is under another: a key can only be under the last one that is not above it. */
  readonly all: ByteString[] = [];

  add(prefix: ByteString): void {
    if (this.covers(prefix)) return;
    const { end } = underPrefix(prefix);
    const from = lowerBound(this.all, prefix);
    const to = end === undefined ? this.all.length : lowerBound(this.all, end);
    this.all.splice(from, to - from, prefix);
  }

  covers(key: ByteString): boolean {
    return this.all.length > 0 && this.around(key).some((prefix) => key.startsWith(prefix));
  }

  firstOverlapping(range: KeySpan): ByteString | undefined {
    return this.around(range.start).find((prefix) => overlaps(range, underPrefix(prefix)));
  }

  /** The last one below the key, and the first one that is not. */
  private around(key: ByteString): ByteString[] {
    const next = lowerBound(this.all, key);
    return this.all.slice(Math.max(0, next - 1), next + 1);
  }
}

function overlaps(a: KeySpan, b: KeySpan): boolean {
  return (a.end === undefined || b.start < a.end) && (b.end === undefined || a.start < b.end);
}

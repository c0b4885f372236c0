// Finds all watched key ranges that contain a given key. Ranges of one key, the most numerous kind, are in a hash
// table. The others are in an interval tree: a treap ordered by range start, in which each node also stores the
// largest end in its subtree. Priorities are random, so its balance does not depend on insertion order.

import type { ByteString } from '../../base/bytes.js';
import { Prng } from '../../base/prng.js';
import type { KeySpan } from '../../kv/commands.js';

/** One range, and the values registered for exactly that range. */
interface TreapNode<T> {
  readonly start: ByteString;
  /** Exclusive. `undefined` means unbounded. */
  readonly end: ByteString | undefined;
  readonly priority: number;
  readonly values: Set<T>;
  /** The largest end in this subtree. */
  maxEnd: ByteString | undefined;
  left: TreapNode<T> | undefined;
  right: TreapNode<T> | undefined;
}

/** Its own class distinguishes it from any value. */
class ValueSet<T> extends Set<T> {}

export class RangeIndex<T> {
  private readonly random: Prng;
  /** Most keys have one value, which needs no set. */
  private readonly valuesBySingleKey = new Map<ByteString, T | ValueSet<T>>();
  private root: TreapNode<T> | undefined;
  private treeRangeCount = 0;

  /** `seed` must be unknown to the clients that choose the ranges. */
  constructor(seed: number) {
    this.random = new Prng(seed);
  }

  /** The number of distinct ranges. */
  get size(): number {
    return this.treeRangeCount + this.valuesBySingleKey.size;
  }

  add(span: KeySpan, value: T): void {
    if (isSingleKey(span)) this.addSingleKey(span.start, value);
    else this.root = this.insert(this.root, span, value);
  }

  /** Does nothing if the value is not registered for this range. */
  remove(span: KeySpan, value: T): void {
    if (isSingleKey(span)) this.removeSingleKey(span.start, value);
    else this.root = this.removeFrom(this.root, span, value);
  }

  /** Calls `visit` for each value of each range that contains the key. */
  visitContaining(key: ByteString, visit: (value: T) => void): void {
    const found = this.valuesBySingleKey.size === 0 ? undefined : this.valuesBySingleKey.get(key);
    if (found instanceof ValueSet) for (const value of found) visit(value);
    else if (found !== undefined) visit(found);
    visitSubtree(this.root, key, visit);
  }

  private addSingleKey(key: ByteString, value: T): void {
    const found = this.valuesBySingleKey.get(key);
    if (found instanceof ValueSet) found.add(value);
    else this.valuesBySingleKey.set(key, found === undefined ? value : new ValueSet([found, value]));
  }

  private removeSingleKey(key: ByteString, value: T): void {
    const found = this.valuesBySingleKey.get(key);
    const wasLast = found instanceof ValueSet ? found.delete(value) && found.size === 0 : found === value;
    if (wasLast) this.valuesBySingleKey.delete(key);
  }

  private insert(node: TreapNode<T> | undefined, span: KeySpan, value: T): TreapNode<T> {
    if (node === undefined) {
      const { start, end } = span;
      const priority = this.random.fraction();
      this.treeRangeCount++;
      return {
        start,
        end,
        priority,
        values: new Set([value]),
        maxEnd: end,
        left: undefined,
        right: undefined,
      };
    }
    const order = compareSpans(span, node);
    if (order === 0) {
      node.values.add(value);
      return node;
    }
    if (order < 0) node.left = this.insert(node.left, span, value);
    else node.right = this.insert(node.right, span, value);
    const child = order < 0 ? node.left : node.right;
    if (child === undefined || child.priority <= node.priority) return updateMaxEnd(node);
    return order < 0 ? rotateRight(node, child) : rotateLeft(node, child);
  }

  private removeFrom(node: TreapNode<T> | undefined, span: KeySpan, value: T): TreapNode<T> | undefined {
    if (node === undefined) return undefined;
    const order = compareSpans(span, node);
    if (order < 0) node.left = this.removeFrom(node.left, span, value);
    else if (order > 0) node.right = this.removeFrom(node.right, span, value);
    else if (node.values.delete(value) && node.values.size === 0) {
      this.treeRangeCount--;
      return merge(node.left, node.right);
    }
    return updateMaxEnd(node);
  }
}

function isEmptySpan({ start, end }: KeySpan): boolean {
  return end !== undefined && start >= end;
}

function isSingleKey({ start, end }: KeySpan): boolean {
  return end?.length === start.length + 1 && end.charCodeAt(start.length) === 0 && end.startsWith(start);
}

function visitSubtree<T>(node: TreapNode<T> | undefined, key: ByteString, visit: (value: T) => void): void {
  if (node === undefined || (node.maxEnd !== undefined && key >= node.maxEnd)) return;
  visitSubtree(node.left, key, visit);
  if (key < node.start) return;
  if (node.end === undefined || key < node.end) for (const value of node.values) visit(value);
  visitSubtree(node.right, key, visit);
}

/** Merges two trees. All ranges of `left` must sort before those of `right`. */
function merge<T>(left: TreapNode<T> | undefined, right: TreapNode<T> | undefined): TreapNode<T> | undefined {
  if (left === undefined) return right;
  if (right === undefined) return left;
  if (left.priority > right.priority) {
    left.right = merge(left.right, right);
    return updateMaxEnd(left);
  }
  right.left = merge(left, right.left);
  return updateMaxEnd(right);
}

function rotateRight<T>(node: TreapNode<T>, left: TreapNode<T>): TreapNode<T> {
  node.left = left.right;
  left.right = updateMaxEnd(node);
  return updateMaxEnd(left);
}

function rotateLeft<T>(node: TreapNode<T>, right: TreapNode<T>): TreapNode<T> {
  node.right = right.left;
  right.left = updateMaxEnd(node);
  return updateMaxEnd(right);
}

/** Recomputes the node's `maxEnd` from its children, and returns the node. */
function updateMaxEnd<T>(node: TreapNode<T>): TreapNode<T> {
  node.maxEnd = laterEnd(laterEnd(node.end, node.left), node.right);
  return node;
}

function laterEnd<T>(end: ByteString | undefined, child: TreapNode<T> | undefined): ByteString | undefined {
  if (child === undefined || end === undefined) return end;
  return child.maxEnd === undefined || child.maxEnd > end ? child.maxEnd : end;
}

function compareSpans(a: KeySpan, b: KeySpan): number {
  if (a.start !== b.start) return a.start < b.start ? -1 : 1;
  if (a.end === b.end) return 0;
  if (a.end === undefined) return 1;
  return b.end === undefined || a.end < b.end ? -1 : 1;
}

/** Merges ranges into the fewest disjoint, ascending ranges that cover the same keys. */
export function mergeSpans(spans: readonly KeySpan[]): readonly KeySpan[] {
  if (spans.length === 1 && !spans.some(isEmptySpan)) return spans;
  const found: { start: ByteString; end: ByteString | undefined }[] = [];
  for (const { start, end } of spans.filter((span) => !isEmptySpan(span)).sort(compareSpans)) {
    const last = found.at(-1);
    if (last === undefined || (last.end !== undefined && start > last.end)) found.push({ start, end });
    else if (last.end !== undefined && (end === undefined || end > last.end)) last.end = end;
  }
  return found;
}

// Ranges of keys, to keep the console within what its user may read.

import { formatKey, type ByteString } from './bytes.js';

export interface Span {
  readonly start: ByteString;
  /** Exclusive; `undefined` if there is no end. */
  readonly end: ByteString | undefined;
}

export function prefixToSpan(prefix: ByteString): Span {
  const stem = prefix.replace(/\xff+$/, '');
  const last = String.fromCharCode(stem.charCodeAt(stem.length - 1) + 1);
  return { start: prefix, end: stem === '' ? undefined : stem.slice(0, -1) + last };
}

export function contains({ start, end }: Span, key: ByteString): boolean {
  return key >= start && (end === undefined || key < end);
}

/** The keys of both; `undefined` if there are none. */
export function intersect(a: Span, b: Span): Span | undefined {
  // `undefined` sorts last.
  const [end] = [a.end, b.end].sort();
  const start = a.start > b.start ? a.start : b.start;
  return end === undefined || start < end ? { start, end } : undefined;
}

/**
 * The readable part of a prefix. If it has several, this is the one with the key `near`, or else the first. If it
 * has none, this is the whole prefix, so that the node explains the refusal.
 */
export function findReadableSpan(prefix: ByteString, readable: readonly Span[], near?: ByteString): Span {
  const whole = prefixToSpan(prefix);
  const parts = readable.flatMap((span) => intersect(span, whole) ?? []);
  return parts.find((part) => near !== undefined && contains(part, near)) ?? parts[0] ?? whole;
}

export function describeSpan({ start, end }: Span): string {
  if (end === prefixToSpan(start).end) return start === '' ? 'all keys' : `${formatKey(start)}*`;
  if (end === `${start}\0`) return formatKey(start);
  return `${formatKey(start)} … ${end === undefined ? '' : formatKey(end)}`;
}

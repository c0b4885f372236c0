// Shortens the long lines of a diff to the parts that have changed. A plain `…` only ever stands for unchanged text.

import { formatCount } from './format.js';

type Range = readonly [start: number, end: number];

export const lineLengthMax = 400;
const contextLength = 60;
/** Shorter stretches of equal text count as changed. */
const anchorLength = 32;
/** It bounds the work to this many passes over a line, and the number of parts to 2 to this power. */
const splitDepthMax = 6;

export interface ShortenedLine {
  readonly text: string;
  readonly hidesChanges: boolean;
}

/** `other` is the line that `text` replaces or is replaced by, and is empty if there is none. */
export function shortenLine(text: string, other: string): ShortenedLine {
  let [shown, position, hidesChanges] = ['', 0, false];
  const show = (start: number, end: number): void => {
    if (end <= position) return;
    shown += (start > position ? '…' : '') + text.slice(Math.max(start, position), end);
    position = end;
  };
  for (const [start, end] of findChanges(text, other, 0, splitDepthMax)) {
    const from = Math.max(0, start - contextLength);
    if (end + contextLength > position) show(from, from + lineLengthMax);
    const hiddenLength = end - contextLength - position;
    if (hiddenLength > lineLengthMax) {
      shown += `… [${formatCount(hiddenLength)} more changed characters] …`;
      [position, hidesChanges] = [position + hiddenLength, true];
    }
    show(position, end + contextLength);
  }
  if (position === 0) show(0, lineLengthMax);
  return { text: position < text.length ? `${shown}…` : shown, hidesChanges };
}

/** The ranges of `text` that differ from `other`, in order. A range is empty where only `other` has characters. */
function findChanges(text: string, other: string, offset: number, depth: number): Range[] {
  if (text === other) return [];
  const shorter = Math.min(text.length, other.length);
  let [head, tail] = [0, 0];
  while (head < shorter && text[head] === other[head]) head++;
  while (head + tail < shorter && text.at(-1 - tail) === other.at(-1 - tail)) tail++;
  const [a, b] = [text.slice(head, text.length - tail), other.slice(head, other.length - tail)];
  const start = offset + head;
  const anchor = depth > 0 ? findAnchor(a, b) : undefined;
  if (anchor === undefined) return [[start, start + a.length]];
  const [inA, inB] = anchor;
  return [
    ...findChanges(a.slice(0, inA), b.slice(0, inB), start, depth - 1),
    ...findChanges(a.slice(inA), b.slice(inB), start + inA, depth - 1),
  ];
}

/** Where a piece from about the middle of `a` is in both texts. In repetitive text, the nearest match is likeliest. */
function findAnchor(a: string, b: string): readonly [inA: number, inB: number] | undefined {
  for (const share of [0.5, 0.25, 0.75, 0.1, 0.9]) {
    const at = Math.floor(share * a.length);
    if (at + anchorLength > a.length) continue;
    const piece = a.slice(at, at + anchorLength);
    const matches = [b.indexOf(piece, at), b.lastIndexOf(piece, at)].filter((found) => found >= 0);
    const [nearest] = matches.sort((one, two) => Math.abs(one - at) - Math.abs(two - at));
    if (nearest !== undefined) return [at, nearest];
  }
  return undefined;
}

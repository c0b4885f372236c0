// Compares two values line by line. The work and the size of the result are bounded for any input.

import { toHex, type ByteString } from './bytes.js';
import { describeLayout, toEditable } from './editable.js';
import { lineLengthMax, shortenLine } from './long-lines.js';

export interface DiffLine {
  /** `gap` stands for lines that are left out, and its text says how many. */
  readonly kind: 'same' | 'removed' | 'added' | 'gap';
  readonly text: string;
  /** Changed text is left out here, which the line says. */
  readonly hidesChanges?: boolean;
}

/** A line, and the one that it replaces or is replaced by. */
type PairedLine = DiffLine & { readonly other?: string | undefined };

const contextLineCount = 3;
/** Larger changes are shown as one removal and one addition. */
const lcsTableCellsMax = 1_000_000;
const runLinesMax = 200;
const linesMax = 1_000;

/** Compares values as the editor shows them, or as hex if either is not text. With `isWhole`, nothing is left out. */
export function diffValues(before: ByteString | undefined, after: ByteString | undefined, isWhole = false): DiffLine[] {
  const diff = (one: string | undefined, other: string | undefined): DiffLine[] => diffLines(one, other, isWhole);
  const [a, b] = [before, after].map((value) => toEditable(value ?? ''));
  if (a === undefined || b === undefined) return diff(before && toHex(before), after && toHex(after));
  const [layoutBefore, layoutAfter] = [a, b].map(({ layout }) => describeLayout(layout) || 'plain text');
  if (before !== undefined && after !== undefined && layoutBefore !== layoutAfter) {
    return [{ kind: 'gap', text: `${layoutBefore} → ${layoutAfter}` }, ...diff(a.text, b.text)];
  }
  // JSON can differ in its white space alone.
  if (before && after && a.text === b.text)
    return diff(a.layout.originalOneLineJson ?? a.text, b.layout.originalOneLineJson ?? b.text);
  return diff(before && a.text, after && b.text);
}

export function diffLines(before: string | undefined, after: string | undefined, isWhole = false): DiffLine[] {
  const [a, b] = [before?.split('\n') ?? [], after?.split('\n') ?? []];
  let [head, tail] = [0, 0];
  const shorter = Math.min(a.length, b.length);
  while (head < shorter && a[head] === b[head]) head++;
  while (head + tail < shorter && a.at(-1 - tail) === b.at(-1 - tail)) tail++;
  const same = (text: string): DiffLine => ({ kind: 'same', text });
  const changed = alignLines(a.slice(head, a.length - tail), b.slice(head, b.length - tail));
  const lines = [...a.slice(0, head).map(same), ...changed, ...a.slice(a.length - tail).map(same)];
  if (isWhole) return lines;
  return collapseLongRuns(pairLines(lines)).map(({ other = '', ...line }) =>
    line.text.length <= lineLengthMax
      ? line
      : { kind: line.kind, ...shortenLine(line.text, line.kind === 'same' ? line.text : other) },
  );
}

/** Pairs the nth removed line of each changed stretch with its nth added line. */
function pairLines(lines: readonly DiffLine[]): PairedLine[] {
  const paired: PairedLine[] = [...lines];
  let [removedAt, nextToPair]: [number[], number] = [[], 0];
  for (const [at, line] of lines.entries()) {
    if (line.kind === 'same') [removedAt, nextToPair] = [[], 0];
    if (line.kind === 'removed') removedAt.push(at);
    const otherAt = line.kind === 'added' ? (removedAt[nextToPair++] ?? -1) : -1;
    const other = lines[otherAt];
    if (other === undefined) continue;
    paired[at] = { ...line, other: other.text };
    paired[otherAt] = { ...other, other: line.text };
  }
  return paired;
}

/** Aligns the lines along their longest common subsequence. */
function alignLines(a: readonly string[], b: readonly string[]): DiffLine[] {
  const width = b.length + 1;
  const isSmall = a.length * b.length <= lcsTableCellsMax;
  const lengths = new Uint16Array(isSmall ? (a.length + 1) * width : 0);
  const common = (i: number, j: number): number => lengths[i * width + j] ?? 0;
  for (let i = a.length - 1; isSmall && i >= 0; i--) {
    for (let j = b.length - 1; j >= 0; j--) {
      lengths[i * width + j] = a[i] === b[j] ? common(i + 1, j + 1) + 1 : Math.max(common(i + 1, j), common(i, j + 1));
    }
  }
  const lines: DiffLine[] = [];
  for (let i = 0, j = 0; i < a.length || j < b.length;) {
    const [left, right] = [a[i], b[j]];
    if (left !== undefined && left === right) {
      lines.push({ kind: 'same', text: left });
      [i, j] = [i + 1, j + 1];
    } else if (left !== undefined && (right === undefined || common(i + 1, j) >= common(i, j + 1))) {
      lines.push({ kind: 'removed', text: left });
      i++;
    } else {
      lines.push({ kind: 'added', text: right ?? '' });
      j++;
    }
  }
  return lines;
}

/** Replaces the middle of each long run of one kind with a gap. */
function collapseLongRuns(lines: readonly PairedLine[]): PairedLine[] {
  const result: PairedLine[] = [];
  const gap = (count: number, what: string): DiffLine => ({
    kind: 'gap',
    text: `${count} ${what} lines`,
    hidesChanges: what !== 'unchanged',
  });
  for (let start = 0, end = 0; start < lines.length; start = end) {
    if (result.length > linesMax) return [...result, gap(lines.length - start, 'more')];
    const kind = lines[start]?.kind;
    while (lines[end]?.kind === kind) end++;
    const kept = kind === 'same' ? contextLineCount : runLinesMax / 2;
    const left = end - start - 2 * kept;
    if (left < 2) result.push(...lines.slice(start, end));
    else {
      const middle = gap(left, kind === 'same' ? 'unchanged' : `more ${kind}`);
      result.push(...lines.slice(start, start + kept), middle, ...lines.slice(end - kept, end));
    }
  }
  return result;
}

// Finds a passage of code in a source file whatever its layout, so that reformatting a file or editing its
// comments does not make a mutant stale.

import ts from 'typescript';

export interface Span {
  readonly start: number;
  readonly end: number;
}

/** Every occurrence of `passage`: the exact ones, or else those that differ only in layout and comments. */
export function findPassage(source: string, passage: string): Span[] {
  const exact = offsetsOf(source, passage).map((start) => ({ start, end: start + passage.length }));
  if (exact.length > 0) return exact;
  const { code, offsets } = withoutLayout(blankComments(source));
  const wanted = withoutLayout(passage.replace(/(^|\s)\/\/ .*|\/\*[^]*?\*\//g, '')).code;
  if (wanted === '') return [];
  return offsetsOf(code, wanted).map((at) => ({
    start: offsets[at] ?? 0,
    end: (offsets[at + wanted.length - 1] ?? 0) + 1,
  }));
}

function offsetsOf(text: string, part: string): number[] {
  const offsets: number[] = [];
  for (let at = text.indexOf(part); at >= 0; at = text.indexOf(part, at + part.length)) offsets.push(at);
  return offsets;
}

/** Drops white space and trailing commas. `offsets` has the original position of each remaining character. */
function withoutLayout(text: string): { code: string; offsets: number[] } {
  const kept = [...text.matchAll(/[^\s,]|,(?!\s*[)\]}])/g)];
  return { code: kept.map(([character]) => character).join(''), offsets: kept.map(({ index }) => index) };
}

function blankComments(source: string): string {
  const characters = source.split('');
  const visit = (node: ts.Node): void => {
    if (ts.isJSDoc(node)) return;
    const comments = [ts.getLeadingCommentRanges(source, node.pos), ts.getTrailingCommentRanges(source, node.end)];
    for (const { pos, end } of comments.flatMap((ranges) => ranges ?? [])) characters.fill(' ', pos, end);
    node.getChildren().forEach(visit);
  };
  visit(ts.createSourceFile('source.ts', source, ts.ScriptTarget.Latest, true));
  return characters.join('');
}

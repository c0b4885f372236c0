// Recognizes a revision that a client's JSON library has rounded. Lua's writes 14 significant digits, and the
// revisions of a restored cluster have 16. A watch from such a revision would skip changes without any error.

const exponentPattern = /^([1-9])(?:\.(\d+))?e\+?(\d+)$/i;
/** Below 10^14, a short form such as `5e3` is more likely to be meant exactly. */
const exponentMin = 14;

/** Whether the text is a large number in scientific notation that leaves out its last digits. */
export function isRoundedNumber(text: string): boolean {
  const [, , fraction = '', exponent = '0'] = exponentPattern.exec(text) ?? [];
  return Number(exponent) >= exponentMin && fraction.length < Number(exponent);
}

/** A phrase to follow the name of the field. */
export function describeRoundedRevision(text: string): string {
  return `is ${text.slice(0, 40)}, which has been rounded: send every digit of a revision, or restore the cluster with --short-revisions`;
}

// Shortens node names for chart axes, where a phone screen fits only a few characters. It drops the prefix
// and suffix that all names share. No side effects.

/** The number of characters that fit beside a chart 360 pixels wide. */
const labelLengthMax = 6;

/** Returns one label per name, in order. Distinct names get distinct labels. */
export function shortLabels(names: readonly string[]): string[] {
  const isShort = (labels: readonly string[]): boolean => labels.every((label) => [...label].length <= labelLengthMax);
  if (isShort(names)) return [...names];
  const [start, end] = commonAffixLengths(names);
  const apart = names.map((name) => {
    const own = name.slice(start, name.length - end);
    return `${start === 0 ? '' : '…'}${own}${end === 0 ? '' : '…'}`;
  });
  return isShort(apart) && new Set(apart).size === names.length
    ? apart
    : names.map((_, position) => `no. ${position + 1}`);
}

/** The lengths of the common prefix and suffix. They never cover a whole name. */
function commonAffixLengths(names: readonly string[]): [start: number, end: number] {
  const [first = ''] = names;
  const shortest = Math.min(...names.map(({ length }) => length));
  if (names.length < 2) return [0, 0];
  let start = 0;
  while (start < shortest - 1 && names.every((name) => name[start] === first[start])) start++;
  let end = 0;
  while (end < shortest - 1 - start && names.every((name) => name.at(-1 - end) === first.at(-1 - end))) end++;
  return [start, end];
}

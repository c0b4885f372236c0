// Shortens texts and generated ids for a story.

/** How much of a text is shown before its first difference. */
const contextLength = 10;

/** Keeps both ends of a long text, since the end of a JSON object is as likely to matter as its start. */
export function shorten(text: string, lengthMax: number): string {
  if (text.length <= lengthMax) return text;
  const endLength = Math.floor(lengthMax / 3);
  return `${text.slice(0, lengthMax - endLength - 1)}…${text.slice(-endLength)}`;
}

/** Ids that begin with a time or a counter differ only at one end, so both are kept. */
export function shortenIds(text: string): string {
  return text
    .replace(/\b([0-9a-f]{8})(?:-[0-9a-f]{4}){3}-[0-9a-f]{8}([0-9a-f]{4})\b/gi, '$1…$2')
    .replace(/\b[0-9a-f]{18,}([0-9a-f]{6})\b/g, '…$1');
}

/** Shortens a text so that its first difference from `other` stays visible. */
export function excerpt(text: string, other: string | undefined, lengthMax: number): string {
  if (text.length <= lengthMax || other === undefined || other === text) return shorten(text, lengthMax);
  const start = Math.max(0, countCommon(text, other) - contextLength);
  const end = start + lengthMax;
  return `${start > 0 ? '…' : ''}${text.slice(start, end)}${end < text.length ? '…' : ''}`;
}

/** Shortens a list of arguments or fields. It keeps those in which it differs from the most similar of `others`. */
export function shortenAmong(text: string, others: Iterable<string>, lengthMax: number): string {
  if (text.length <= lengthMax) return text;
  const parts = text.split(', ');
  const comparisons = [...new Set(others)]
    .filter((other) => other !== text)
    .map((other) => {
      const otherParts = other.split(', ');
      const known = new Set(otherParts);
      const differing = [...parts.keys()].filter((at) => !known.has(parts[at] ?? ''));
      return { other, otherParts, differing, commonLength: countCommon(text, other) };
    })
    .filter(({ differing, commonLength }) => differing.length < parts.length || commonLength > lengthMax / 2);
  const [closest] = comparisons.sort(
    (a, b) => a.differing.length - b.differing.length || b.commonLength - a.commonLength,
  );
  if (closest === undefined || closest.differing.length === 0) return excerpt(text, closest?.other, lengthMax);
  const kept = new Map<number, string>();
  const partLengthMax = Math.floor(lengthMax / Math.min(2, parts.length)) - 2;
  let leftLength = lengthMax;
  for (const at of new Set([...closest.differing, ...parts.keys()])) {
    const part = parts[at] ?? '';
    const shown = closest.differing.includes(at) ? excerpt(part, closest.otherParts[at], partLengthMax) : part;
    if (shown.length > leftLength) continue;
    kept.set(at, shown);
    leftLength -= shown.length + 2;
  }
  return [...parts.keys()].flatMap((at) => kept.get(at) ?? (at === 0 || kept.has(at - 1) ? '…' : [])).join(', ');
}

function countCommon(text: string, other: string): number {
  let count = 0;
  while (count < text.length && text[count] === other[count]) count++;
  return count;
}

// Shortens texts and generated ids for a story.

/** Keeps both ends of a long text, since the end of a JSON object is as likely to matter as its start. */
export function shorten(text: string, lengthMax: number): string {
  if (text.length <= lengthMax) return text;
  const endLength = Math.floor(lengthMax / 3);
  return `${text.slice(0, lengthMax - endLength - 1)}…${text.slice(-endLength)}`;
}

/** The first or the last digits of a generated id are enough to recognize it. */
export function shortenIds(text: string): string {
  return text
    .replace(/\b([0-9a-f]{8})(-[0-9a-f]{4}){3}-[0-9a-f]{12}\b/gi, '$1…')
    .replace(/\b[0-9a-f]{18,}([0-9a-f]{6})\b/g, '…$1');
}

// Formats numbers, times and JSON.

import { countOf } from '../../base/plural.js';

const numberFormat = new Intl.NumberFormat('en-US');

export function formatCount(count: number | undefined): string {
  return count === undefined ? '–' : numberFormat.format(count);
}

export function pluralize(count: number, noun: string): string {
  return countOf(count, noun, `${noun}s`, formatCount);
}

/** In the browser's time zone. */
export function formatTime(ms: number): string {
  return new Date(ms).toLocaleString('sv-SE');
}

/**
 * Indents JSON; `undefined` for other text. It keeps the tokens as they are written, because parsing would round
 * large numbers and drop repeated names.
 */
export function indentJson(text: string): string | undefined {
  if (!isJson(text)) return undefined;
  let depth = 0;
  const lineBreak = (): string => `\n${'  '.repeat(Math.min(depth, 32))}`;
  return text.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[{}[\],:]|\s+/g, (token) => {
    if (token === '{' || token === '[') depth++;
    if (token === '}' || token === ']') depth--;
    if (token === '{' || token === '[' || token === ',') return token + lineBreak();
    if (token === '}' || token === ']') return lineBreak() + token;
    return token === ':' ? ': ' : token.trim();
  });
}

/** Removes the white space between the tokens of JSON; `undefined` for other text. */
export function compactJson(text: string): string | undefined {
  return isJson(text) ? text.replace(/("[^"\\]*(?:\\.[^"\\]*)*")|\s+/g, '$1') : undefined;
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/** Names are cut at their end on the screen, so a long beginning that all of them share is left out. */
export function dropSharedBeginning(names: readonly string[]): string[] {
  const [sharedLengthMax, keptLength] = [20, 6];
  const sorted = [...names].sort();
  const [first, last] = [[...(sorted[0] ?? '')], [...(sorted.at(-1) ?? '')]];
  let length = 0;
  while (length < first.length && first[length] === last[length]) length++;
  if (length <= sharedLengthMax || names.length < 2) return [...names];
  const dropped = first.slice(0, length - keptLength).join('');
  return names.map((name) => `…${name.slice(dropped.length)}`);
}

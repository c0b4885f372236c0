// Builds the commands that messages advise. Their values may come from any writer of the store, so each must reach
// the command as one unchanged argument when the text is pasted into a POSIX shell.

import { Buffer } from 'node:buffer';
import { escapeKey } from './escapes.js';
import { quoteForShell } from './shell.js';
import { hiddenCharacterRanges } from './text.js';

/** One argument, or a list of any number of them. */
type Arguments = string | number | readonly (string | number)[];

/**
 * A template tag that quotes each value, and leaves the template's own text, such as a placeholder, as it is. An empty
 * list adds nothing. Pass a key, a prefix or a name of the kit through `keyArgument`, and a positional file name through
 * `pathArgument`.
 */
export function shellCommand(texts: TemplateStringsArray, ...values: readonly Arguments[]): string {
  return values.reduce<string>((line, value, index) => {
    const words = [value].flat().map((word) => quoteWord(String(word)));
    return `${words.length === 0 ? line.trimEnd() : line}${words.join(' ')}${texts[index + 1] ?? ''}`;
  }, texts[0] ?? '');
}

/** The argument from which the command line reads exactly this key. It never begins with a hyphen. */
export function keyArgument(key: string | Uint8Array): string {
  return escapeKey(typeof key === 'string' ? Buffer.from(key) : key);
}

/** The same file, under a name that cannot be taken for an option or for stdin. */
export function pathArgument(path: string): string {
  return path.startsWith('-') ? `./${path}` : path;
}

const hiddenCharacterPattern = new RegExp(`[${hiddenCharacterRanges}]`);

/** Output shows a control character as an escape, which a shell would not turn back, so `printf` produces it. */
function quoteWord(word: string): string {
  if (!hiddenCharacterPattern.test(word)) return quoteForShell(word);
  // Command substitution drops line feeds at the end.
  if (word.endsWith('\n')) return `${quoteWord(word.slice(0, -1))}$'\\n'`;
  const format = word.replace(/[^\w./]/gu, (character) =>
    [...Buffer.from(character)].map((byte) => `\\${byte.toString(8).padStart(3, '0')}`).join(''),
  );
  return `"$(printf '${format}')"`;
}

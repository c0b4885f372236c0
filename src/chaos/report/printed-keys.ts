// Finds the keys that a failed program names in its output, so that the report can open on them. No side effects.

import type { KeyChange } from '../key-history.js';
import type { ProgramRecord } from '../programs.js';

/** Only the end of the output is searched, once for each key. */
const searchedLengthMax = 20_000;
/** A key is not named if the text goes on with one of these, as `orders/1` does in `orders/12`. */
const keyCharacter = /[\p{L}\d_/-]/u;

/** The output of a failed check counts. Without one, that of the other failed programs does. */
export function findPrintedKeys(changes: readonly KeyChange[], programs: readonly ProgramRecord[]): Set<string> {
  const failed = programs.filter(({ processes }) => processes.some(({ outcome }) => outcome === 'failed'));
  const checks = failed.filter(({ role }) => role === 'check');
  const lines = (checks.length > 0 ? checks : failed).flatMap((program) => program.lines.map(({ text }) => text));
  const output = lines.join('\n').slice(-searchedLengthMax);
  return new Set([...new Set(changes.map(({ key }) => key))].filter((key) => containsKey(output, key)));
}

function containsKey(output: string, key: string): boolean {
  if (key === '') return false;
  for (let at = output.indexOf(key); at >= 0; at = output.indexOf(key, at + 1)) {
    if (!keyCharacter.test(output.charAt(at - 1)) && !keyCharacter.test(output.charAt(at + key.length))) return true;
  }
  return false;
}

// A mutant is a known bug of systems like this one, written as a patch of the sources. Mutants live only in
// this directory, so no build of the product contains one.

import { readFileSync } from 'node:fs';
import { findPassage } from './passage.js';

/** A passage of a source file and its replacement. */
export interface Edit {
  /** Relative to `src`, for example `raft/election.ts`. */
  readonly file: string;
  /** Must occur in the file exactly once. Layout and comments may differ. */
  readonly find: string;
  readonly replace: string;
}

/** A test that fails when the mutant is applied. */
export interface KillingTest {
  /** Relative to the repository root, for example `test/raft/quorum.test.ts`. */
  readonly file: string;
  /** The title of the test. */
  readonly name: string;
}

export interface Mutant {
  /** A unique id, such as `M17`. */
  readonly id: string;
  /** A short description of the bug. */
  readonly name: string;
  readonly edits: readonly Edit[];
  /** The test that kills the mutant, if no seed does or only one in many thousands. */
  readonly test?: KillingTest;
}

/** The short form of a `KillingTest`. */
export type TestReference = readonly [file: string, title: string];

/** Builds a mutant that has one edit and is killed by a test. */
export function mutant(
  id: string,
  name: string,
  [file, find, replace]: readonly [file: string, find: string, replace: string],
  [testFile, title]: TestReference,
): Mutant {
  return { id, name, edits: [{ file, find, replace }], test: { file: testFile, name: title } };
}

/** The passage is missing or occurs more than once, so the mutant must be updated to match the source. */
export class StaleMutantError extends Error {
  override readonly name = 'StaleMutantError';
}

/**
 * Returns the patched text of each file that the mutant touches, by name. `read` returns the text of a file
 * under `src`. Throws `StaleMutantError`.
 */
export function applyMutant({ id, edits }: Mutant, read: (file: string) => string): Map<string, string> {
  const texts = new Map<string, string>();
  for (const { file, find, replace } of edits) {
    const text = texts.get(file) ?? read(file);
    const spans = findPassage(text, find);
    const [span] = spans;
    if (span === undefined || spans.length > 1) {
      throw new StaleMutantError(
        `${id}: ${JSON.stringify(find.slice(0, 60))} is in src/${file} ${spans.length} times; update the mutant`,
      );
    }
    texts.set(file, text.slice(0, span.start) + replace + text.slice(span.end));
  }
  return texts;
}

/** The text of a file under `src`. */
export function readSource(file: string): string {
  return readFileSync(new URL(`../../src/${file}`, import.meta.url), 'utf8');
}

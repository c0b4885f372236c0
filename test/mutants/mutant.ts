// A mutant is a known bug of systems like this one, written as a patch of the sources. Mutants live only in
// this directory, so no build of the product contains one.

import { findPassage } from './passage.js';

/** A passage of a source file and what stands there instead. */
export interface Edit {
  /** Below `src`, for example `raft/election.ts`. */
  readonly file: string;
  /** Must occur in the file exactly once. Layout and comments may differ. */
  readonly find: string;
  readonly replace: string;
}

/** A test of the repository, which fails when the rule that the mutant breaks is broken. */
export interface KillingTest {
  /** From the root, for example `test/raft/quorum.test.ts`. */
  readonly file: string;
  /** As the test is called in that file. */
  readonly name: string;
}

export interface Mutant {
  /** `M1` .. `M40` as in the research, the others our own. */
  readonly id: string;
  /** What is wrong, in a few words. */
  readonly name: string;
  readonly edits: readonly Edit[];
  /** Kills it in place of a seed, where none shows it or one in many thousands does. */
  readonly test?: KillingTest;
}

/** A mutant of a feature that does not exist yet. */
export interface LaterMutant {
  readonly id: string;
  readonly name: string;
  readonly feature: string;
}

/** The passage to be changed is not there, or not only there: the mutant must follow its source. */
export class StaleMutantError extends Error {
  override readonly name = 'StaleMutantError';
}

/**
 * The changed texts of the files that the mutant touches, by name. `read`: the text of a file below `src`.
 * Throws `StaleMutantError`.
 */
export function applyMutant(mutant: Mutant, read: (file: string) => string): Map<string, string> {
  const texts = new Map<string, string>();
  for (const { file, find, replace } of mutant.edits) {
    const text = texts.get(file) ?? read(file);
    const spans = findPassage(text, find);
    const [span] = spans;
    if (span === undefined || spans.length > 1) {
      throw new StaleMutantError(
        `${mutant.id}: ${JSON.stringify(find.slice(0, 60))} is in src/${file} ${spans.length} times; update the mutant`,
      );
    }
    texts.set(file, text.slice(0, span.start) + replace + text.slice(span.end));
  }
  return texts;
}

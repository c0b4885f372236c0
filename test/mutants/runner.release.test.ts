// Runs a few mutants for real, so that the mutation runner is known to work. Needs the build.

import { join } from 'node:path';
import { afterAll, describe, expect, test } from 'vitest';
import { runMutant } from './runner.js';
import { mutants } from './list.js';
import type { Mutant } from './mutant.js';
import { MutantBuilds } from './builds.js';

describe('the mutation runner', () => {
  const builds = new MutantBuilds();
  afterAll(() => builds.remove());
  const options = { builds, firstSeed: 1, seedsMax: 100, onProgress: () => undefined };
  const mutantOf = (id: string): Mutant => mutants.find((mutant) => mutant.id === id) as Mutant;

  test('kills a leader that counts itself before its disk has the entry', async () => {
    const { verdict, violation } = await runMutant(mutantOf('M3'), options);
    expect(verdict).toBe('killed');
    expect(violation).toBeDefined();
  });

  test('does not kill a change that has no effect', async () => {
    const edits = [{ file: 'raft/quorum.ts', find: 'let granted = 0;', replace: 'let granted = 0 + 0;' }];
    const { verdict, seeds } = await runMutant({ id: 'X', name: 'nothing', edits }, { ...options, seedsMax: 1 });
    expect({ verdict, seeds }).toEqual({ verdict: 'survived', seeds: 1 });
  });

  test('stops searching if the run of the unmutated build ends without a result', async () => {
    const edits = [{ file: 'raft/quorum.ts', find: 'let granted = 0;', replace: 'let granted = JSON.parse("");' }];
    const make = (mutant: Mutant): string => builds.make(mutant);
    const original = join(builds.directory, 'missing');
    const withoutOriginal = Object.assign(Object.create(builds) as MutantBuilds, { make, original });
    const result = await runMutant(
      { id: 'X', name: 'throws', edits },
      { ...options, builds: withoutOriginal, seedsMax: 2 },
    );
    expect(result).toMatchObject({ verdict: 'failed', seeds: 1, unsoundSeeds: [] });
  });

  test('kills by a test that fails with the mutant and passes without it', async () => {
    const mutant = mutantOf('M17');
    expect(await runMutant(mutant, options)).toMatchObject({ verdict: 'killed', test: mutant.test?.file });
    const other = { file: 'test/raft/membership.test.ts', name: 'is not killed by this one' };
    const { verdict, message } = await runMutant({ ...mutant, test: other }, options);
    expect(verdict).toBe('failed');
    expect(message).toContain(other.name);
  });
});

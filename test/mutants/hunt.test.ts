// Runs a few mutants for real, so that the mutation runner is known to work. Needs the build.

import { afterAll, describe, expect, test } from 'vitest';
import { hunt } from './hunt.js';
import { mutants } from './list.js';
import type { Mutant } from './mutant.js';
import { MutantBuilds } from './builds.js';

describe('the mutation runner', () => {
  const builds = new MutantBuilds();
  afterAll(() => builds.remove());
  const options = { workshop: builds, firstSeed: 1, seedsMax: 100, onProgress: () => undefined };
  const mutantOf = (id: string): Mutant => mutants.find((mutant) => mutant.id === id) as Mutant;

  test('kills a leader that counts itself before its disk has the entry', async () => {
    const { verdict, violation } = await hunt(mutantOf('M3'), options);
    expect(verdict).toBe('killed');
    expect(violation).toBeDefined();
  });

  test('does not kill a change that has no effect', async () => {
    const edits = [{ file: 'raft/quorum.ts', find: 'let granted = 0;', replace: 'let granted = 0 + 0;' }];
    const { verdict, seeds } = await hunt({ id: 'X', name: 'nothing', edits }, { ...options, seedsMax: 1 });
    expect({ verdict, seeds }).toEqual({ verdict: 'survived', seeds: 1 });
  });

  test('kills by a test that fails with the mutant and passes without it', async () => {
    const mutant = mutantOf('M17');
    expect(await hunt(mutant, options)).toMatchObject({ verdict: 'killed', test: mutant.test?.file });
    const other = { file: 'test/raft/membership.test.ts', name: 'is not killed by this one' };
    const { verdict, words } = await hunt({ ...mutant, test: other }, options);
    expect(verdict).toBe('failed');
    expect(words).toContain(other.name);
  });

  test('reports which mutant is stale', async () => {
    const edits = [{ file: 'raft/quorum.ts', find: 'not there', replace: '' }];
    const { verdict, words } = await hunt({ id: 'X', name: 'nothing', edits }, options);
    expect(verdict).toBe('stale');
    expect(words).toContain('raft/quorum.ts');
  });
});

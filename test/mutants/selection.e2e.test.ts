// The mutants name tests that exist, and `--since` selects those that a change affects.

import { execFileSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { afterEach, expect, test } from 'vitest';
import { cleanUpAll, temporaryDirectory } from '../e2e/processes.js';
import { filesChangedSince, mutantsDefinedIn, mutantsOfFiles } from './changed.js';
import { electionMutants } from './elections.js';
import { mutants } from './list.js';
import { mutant } from './mutant.js';
import { findMissingTests } from './tests.js';

afterEach(cleanUpAll);

test('every test that a mutant names exists', async () => {
  const unknown = { file: 'test/raft/quorum.test.ts', name: 'is not a title in this file' };
  const tests = mutants.flatMap((one) => one.test ?? []);
  expect(await findMissingTests([...tests, unknown])).toEqual([unknown]);
});

test('a mutant is selected if its source or its test has changed, whether or not the change is committed', () => {
  const cwd = temporaryDirectory();
  const commit = 'git add . && git -c user.name=test -c user.email=test@example.com commit -qm change';
  const script = `git init -q -b main && mkdir src test && touch {src,test}/{committed,edited,same} && ${commit} &&
    echo >src/committed && ${commit} && echo >test/edited && touch src/added`;
  execFileSync('bash', ['-c', script], { cwd, env: { PATH: process.env['PATH'], HOME: cwd } });
  const all = ['committed', 'edited', 'added', 'same'].map((id) => mutant(id, id, [id, '', ''], [`test/${id}`, '']));
  const select = (since: string) => mutantsOfFiles(all, filesChangedSince(since, cwd)).map(({ id }) => id);
  expect(select('HEAD~')).toEqual(['committed', 'edited', 'added']);
  expect(select('HEAD')).toEqual(['edited', 'added']);
  expect(() => select('unknown')).toThrow('bad revision');
});

test('a mutant is selected if the file that defines it has changed', async () => {
  const definitions = readdirSync(new URL('.', import.meta.url)).map((name) => `test/mutants/${name}`);
  const selected = new Set(await mutantsDefinedIn(mutants, definitions));
  expect(mutants.filter((one) => !selected.has(one)).map(({ id }) => id)).toEqual([]);
  expect(await mutantsDefinedIn(mutants, ['test/mutants/elections.ts', 'test/mutants/deleted.ts'])).toEqual(
    electionMutants,
  );
});

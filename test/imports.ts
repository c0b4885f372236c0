// Follows the imports between the files of the test directory, to select the tests that a setting or a change affects.

import { existsSync, readFileSync } from 'node:fs';
import { posix } from 'node:path';
import { testFiles } from './tiers.js';

const locate = (path: string): URL => new URL(`../${path}`, import.meta.url);
const importsByFile = new Map<string, string[]>();

function directImports(file: string): string[] {
  let imports = importsByFile.get(file);
  if (imports === undefined) {
    imports = [...readFileSync(locate(file), 'utf8').matchAll(/(?:from |import\(?\s*)'(\.[^']+)\.js'/g)]
      .map(([, stem]) => posix.join(posix.dirname(file), `${stem}.ts`))
      .filter((path) => path.startsWith('test/') && existsSync(locate(path)));
    importsByFile.set(file, imports);
  }
  return imports;
}

/** The file and the test helpers that it imports, directly or indirectly. Paths are relative to the repository. */
export function withHelpers(file: string): string[] {
  const files = new Set([file]);
  for (const found of files) for (const path of directImports(found)) files.add(path);
  return [...files];
}

const usesSeed = (file: string): boolean => /^import .* 'fast-check'/m.test(readFileSync(locate(file), 'utf8'));

/** The test files of CI that do more, or use a new seed, with `KVORUM_TEST_FULL=1`. */
export function filesWithFullForm(): string[] {
  return testFiles.filter(
    (file) =>
      !file.endsWith('.release.test.ts') &&
      withHelpers(file).some((path) => path === 'test/iterations.ts' || usesSeed(path)),
  );
}

// Runs the compiler on the tests of the public types. `expectTypeOf` and expected-error comments check
// nothing at run time, and `npm run check:types` covers only src.

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import ts from 'typescript';
import { expect, test } from 'vitest';
import { testFiles } from '../tiers.js';
import { root } from '../e2e/doc-examples.js';

const typeAssertion = /\bexpectTypeOf[(<]|^\s*\/\/ @ts-expect-error/m;

const paths = testFiles
  .map((path) => join(root, path))
  .filter((path) => typeAssertion.test(readFileSync(path, 'utf8')));

/** Compiler errors in the top-level statements that hold a type assertion. `edit` changes the sources first. */
function failedAssertions(files: readonly string[], edit = (text: string): string => text): string[] {
  const { config } = ts.readConfigFile(join(root, 'tsconfig.json'), ts.sys.readFile) as { config: unknown };
  const options = {
    ...ts.parseJsonConfigFileContent(config, ts.sys, root).options,
    rootDir: root,
    noEmit: true,
  };
  const host = ts.createCompilerHost(options);
  host.readFile = (path) => (files.includes(path) ? edit(readFileSync(path, 'utf8')) : ts.sys.readFile(path));
  const program = ts.createProgram(files, options, host);
  return files.flatMap((path) => {
    const source = program.getSourceFile(path) ?? expect.unreachable();
    const asserting = source.statements.filter((statement) => typeAssertion.test(statement.getFullText(source)));
    return program
      .getSemanticDiagnostics(source)
      .filter(({ start = 0 }) => asserting.some(({ pos, end }) => pos <= start && start < end))
      .map((diagnostic) => ts.formatDiagnostic(diagnostic, host));
  });
}

test('the assertions on public types hold', () => {
  expect(paths.length).toBeGreaterThan(0);
  expect(failedAssertions(paths)).toEqual([]);
});

test('a wrong assertion on a type is reported', () => {
  const wrong = `import { expectTypeOf } from 'vitest';\nexpectTypeOf(1).toEqualTypeOf<string>();\n`;
  expect(failedAssertions(paths.slice(0, 1), () => wrong)).toHaveLength(1);
});

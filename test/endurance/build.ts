// Copies the built package for one run, with the form's login lifetime and an optional mutant. A rebuild of the
// repository therefore cannot disturb a run.

import { execFileSync } from 'node:child_process';
import { cpSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import ts from 'typescript';
import { root } from '../e2e/doc-examples.js';
import { temporaryDirectory } from '../e2e/processes.js';
import { applyMutant, readSource, type Edit } from '../mutants/mutant.js';

const copiedPaths = ['package.json', 'bin', 'dist', 'scripts/build-cli.js', 'examples/shop', 'test/endurance/programs'];
const compilerOptions = { module: ts.ModuleKind.ESNext, target: ts.ScriptTarget.ESNext, verbatimModuleSyntax: true };

/** Returns the directory of the copy. `dist` must be up to date with `src`. */
export function copyPackage(edits: readonly Edit[]): string {
  const directory = temporaryDirectory();
  for (const path of copiedPaths) cpSync(join(root, path), join(directory, path), { recursive: true });
  symlinkSync(join(root, 'node_modules'), join(directory, 'node_modules'));
  for (const [fileName, text] of applyMutant({ id: 'endurance', name: 'endurance', edits }, readSource)) {
    const { outputText } = ts.transpileModule(text, { fileName, compilerOptions });
    writeFileSync(join(directory, 'dist', fileName.replace(/\.ts$/, '.js')), outputText);
  }
  if (edits.length > 0) execFileSync(process.execPath, [join(directory, 'scripts/build-cli.js')]);
  return directory;
}

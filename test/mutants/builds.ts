// Builds mutants in a temporary directory, which holds one copy of the unmutated build and one patched copy
// per mutant. Nothing outside it is written, and it is always removed at the end.

import { cpSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import ts from 'typescript';
import { applyMutant, type Mutant, readSource } from './mutant.js';

const root = fileURLToPath(new URL('../..', import.meta.url));

export class MutantBuilds {
  readonly directory: string;
  /** The directory of the unmutated build. */
  readonly original: string;

  /** Copies `dist`, which must be up to date with `src`. */
  constructor() {
    this.directory = mkdtempSync(join(tmpdir(), 'kvorum-mutants-'));
    process.on('exit', () => this.remove());
    this.original = join(this.directory, 'original');
    mkdirSync(this.original);
    // Lets the copies resolve the same dependencies as the original.
    symlinkSync(join(root, 'node_modules'), join(this.directory, 'node_modules'));
    writeFileSync(join(this.directory, 'package.json'), '{ "type": "module" }\n');
    cpSync(join(root, 'dist'), this.original, {
      recursive: true,
      // Mutants patch the modules, so the CLI's bundles would be unmutated code.
      filter: (path) => !/\.(map|d\.ts|cjs)$/.test(path),
    });
  }

  /** Builds the mutant and returns its directory. Throws `StaleMutantError`. */
  make(mutant: Mutant): string {
    const texts = applyMutant(mutant, readSource);
    const directory = join(this.directory, mutant.id);
    cpSync(this.original, directory, { recursive: true });
    for (const [file, text] of texts) {
      const path = join(directory, file.replace(/\.ts$/, '.js'));
      mkdirSync(dirname(path), { recursive: true });
      writeFileSync(path, transpile(file, text));
    }
    return directory;
  }

  /** Saves the mutant's patched sources for runner.config.ts, and returns the path. Throws `StaleMutantError`. */
  writeSources(mutant: Mutant): string {
    const path = join(this.directory, mutant.id);
    writeFileSync(path, JSON.stringify([...applyMutant(mutant, readSource)]));
    return path;
  }

  /** Deletes a mutant's build or sources. */
  discard(mutant: Mutant): void {
    rmSync(join(this.directory, mutant.id), { recursive: true, force: true });
  }

  remove(): void {
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 5 });
  }
}

function transpile(fileName: string, text: string): string {
  const compilerOptions = {
    module: ts.ModuleKind.ESNext,
    target: ts.ScriptTarget.ESNext,
    verbatimModuleSyntax: true,
  };
  return ts.transpileModule(text, { fileName, compilerOptions }).outputText;
}

// The tests as they are, on the sources with one mutant in them: `KVORUM_MUTANT=M17 npx vitest run --config
// test/mutants/vitest.config.ts test/raft` shows which tests see it. Nothing is written.

import { fileURLToPath } from 'node:url';
import { defineConfig, mergeConfig } from 'vitest/config';
import tests from '../../vitest.config.js';
import { mutants } from './list.js';
import { applyMutant } from './mutant.js';
import { readSource } from './workshop.js';

const id = process.env['KVORUM_MUTANT'];
const mutant = mutants.find((candidate) => candidate.id === id);
if (mutant === undefined) throw new Error(`KVORUM_MUTANT must name a mutant, not ${id}`);

const texts = new Map(
  [...applyMutant(mutant, readSource)].map(([file, text]) => [
    fileURLToPath(new URL(`../../src/${file}`, import.meta.url)),
    text,
  ]),
);

export default mergeConfig(
  tests,
  defineConfig({ plugins: [{ name: 'mutant', enforce: 'pre', load: (path) => texts.get(path) }] }),
);

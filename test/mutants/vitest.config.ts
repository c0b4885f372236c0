// Runs tests with full iteration counts, on the sources with one mutant applied in memory:
// `KVORUM_MUTANT=M17 npx vitest run --config test/mutants/vitest.config.ts test/raft` shows which tests detect
// it. Without the variable the sources are unchanged.

import { fileURLToPath } from 'node:url';
import { defineConfig } from 'vitest/config';
import { common } from '../../vitest.config.js';
import { fastExports } from '../fast-exports.js';
import { mutants } from './list.js';
import { applyMutant, readSource } from './mutant.js';

const id = process.env['KVORUM_MUTANT'];
const mutant = mutants.find((candidate) => candidate.id === id);
if (id !== undefined && mutant === undefined) throw new Error(`KVORUM_MUTANT must name a mutant, not ${id}`);

const texts = new Map(
  [...(mutant === undefined ? [] : applyMutant(mutant, readSource))].map(([file, text]) => [
    fileURLToPath(new URL(`../../src/${file}`, import.meta.url)),
    text,
  ]),
);

export default defineConfig({
  plugins: [
    fastExports,
    {
      name: 'mutant',
      enforce: 'pre',
      load: (path) => texts.get(path),
      // The module cache is keyed by the text on disk, so patched files must bypass it.
      configureVitest: ({ experimental_defineCacheKeyGenerator: defineCacheKey }) =>
        defineCacheKey(({ id: path }) => (texts.has(path) ? false : undefined)),
    },
  ],
  test: {
    ...common,
    root: fileURLToPath(new URL('../..', import.meta.url)),
    include: ['test/**/*.test.ts'],
    env: { KVORUM_TEST_FULL: '1' },
    experimental: { fsModuleCache: true },
  },
});

// Builds the Vitest configuration that runs tests with full iteration counts, on sources that are patched in memory.

import { fileURLToPath } from 'node:url';
import { defineConfig, type ViteUserConfig } from 'vitest/config';
import { common } from '../../vitest.config.js';
import { fastExports } from '../fast-exports.js';

/** `patchedFiles` holds the path below `src` and the text of each patched file. */
export function createPatchedConfig(patchedFiles: Iterable<readonly [string, string]>): ViteUserConfig {
  const texts = new Map(
    [...patchedFiles].map(([file, text]) => [fileURLToPath(new URL(`../../src/${file}`, import.meta.url)), text]),
  );
  return defineConfig({
    plugins: [
      fastExports,
      {
        name: 'mutant',
        enforce: 'pre',
        load: (path) => texts.get(path),
        // The module cache is keyed by the text on disk, so patched files must bypass it.
        configureVitest: ({ defineCacheKeyGenerator: defineCacheKey }) =>
          defineCacheKey(({ id: path }) => (texts.has(path) ? false : undefined)),
      },
    ],
    test: {
      ...common,
      root: fileURLToPath(new URL('../..', import.meta.url)),
      include: ['test/**/*.test.ts'],
      // Some mutants are killed by a wait that times out. The unmutated test must pass within the same limit.
      env: {
        KVORUM_TEST_FULL: '1',
        KVORUM_TEST_SEED: '',
        KVORUM_TEST_WAIT_MS: process.env['KVORUM_TEST_WAIT_MS'] ?? '30000',
      },
      fsModuleCache: true,
    },
  });
}

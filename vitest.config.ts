// The test tiers as Vitest projects. `npm test` runs quick and smoke; CONTRIBUTING.md describes all of them.

import { defineConfig, type TestProjectInlineConfiguration, type TestUserConfig } from 'vitest/config';
import { mockingFiles, randomizedFiles, slowFiles } from './test/tiers.js';
import { testTimeoutMs } from './test/waiting.js';

/** Settings of every tier. */
export const common = {
  // Native addons and child processes do not work reliably in worker threads.
  pool: 'forks',
  // One more than two cores, because tests of real processes spend much of their time waiting.
  maxWorkers: 3,
  testTimeout: testTimeoutMs,
  hookTimeout: testTimeoutMs,
  teardownTimeout: testTimeoutMs,
} satisfies TestUserConfig;

const tier = (
  name: string,
  test: TestProjectInlineConfiguration['test'],
): TestProjectInlineConfiguration => ({
  extends: true,
  test: { name, ...test },
});

const longFiles = ['test/e2e/**/*.test.ts', ...slowFiles, ...mockingFiles];

export default defineConfig({
  test: {
    ...common,
    experimental: { fsModuleCache: true },
    projects: [
      tier('quick', {
        include: ['test/**/*.test.ts'],
        exclude: ['test/smoke/**', 'test/integration/**', ...longFiles],
        env: { KVORUM_TEST_TIER: 'quick' },
        // Loading and warming up the sources for each file would take longer than the tests.
        isolate: false,
      }),
      tier('smoke', { include: ['test/smoke/**/*.test.ts'] }),
      tier('e2e', { include: [...longFiles, ...randomizedFiles] }),
      tier('integration', { include: ['test/integration/**/*.test.ts'] }),
    ],
  },
});

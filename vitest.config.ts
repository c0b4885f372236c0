import { defineConfig } from 'vitest/config';
import { testTimeoutMs } from './test/waiting.js';

// One process per test file: native addons and child processes do not survive worker threads well.
export default defineConfig({
  test: {
    include: ['test/**/*.test.ts'],
    pool: 'forks',
    // One more than two cores: tests of real processes wait much of their time.
    maxWorkers: 3,
    testTimeout: testTimeoutMs,
    hookTimeout: testTimeoutMs,
    teardownTimeout: testTimeoutMs,
  },
});

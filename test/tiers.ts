// Lists the test files. A file's path gives its tier, and vitest.config.ts makes a project of each tier.

import { readdirSync } from 'node:fs';
import { sep } from 'node:path';

/** The files of each tier. All other test files are in the quick tier, so none can be forgotten. */
export const tierPatterns = {
  /** The built package starts and serves put and get. */
  smoke: ['test/smoke/**/*.test.ts'],
  /** The rules for the sources, which `npm run check` applies. */
  tidy: ['test/tidy.test.ts'],
  /** In one process, but too long for `npm test`. The files share a process, so they must restore globals. */
  slow: ['test/**/*.slow.test.ts'],
  /** Sockets, processes, real time, the build or mocked modules. Each file has its own process. */
  e2e: ['test/e2e/**/*.test.ts', 'test/**/*.e2e.test.ts'],
  /** Needs programs other than Node, npm and git. */
  integration: ['test/integration/**/*.test.ts'],
  /** Repetition, long runs and outside systems. Only `npm run test:release` runs it. */
  release: ['test/**/*.release.test.ts'],
};

export const testFiles: readonly string[] = readdirSync(new URL('.', import.meta.url), {
  recursive: true,
  encoding: 'utf8',
})
  .filter((path) => path.endsWith('.test.ts'))
  .map((path) => `test/${path.replaceAll(sep, '/')}`)
  .sort();

/** Completes a path such as `test/raft/quorum` with the suffix of the file's tier. */
export function findTestFile(stem: string): string {
  const candidates = ['', '.slow', '.e2e', '.release'].map((tier) => `${stem}${tier}.test.ts`);
  return candidates.find((path) => testFiles.includes(path)) ?? `${stem}.test.ts`;
}

/** These start first, so that no run ends with one worker on a long file. */
export const longestFiles: readonly string[] = [
  'test/integration/deploy/rollout.test.ts',
  'test/server/two-events.e2e.test.ts',
  'test/chaos/modes.e2e.test.ts',
  'test/e2e/procedures.test.ts',
  'test/server/members/members.e2e.test.ts',
  'test/chaos/command.e2e.test.ts',
  'test/sim/first-seeds.slow.test.ts',
  'test/kit/task/workloads.slow.test.ts',
  'test/kit/log-workloads.slow.test.ts',
  'test/testing/test-cluster-random.slow.test.ts',
  'test/sim/crash-points.slow.test.ts',
  'test/cli/commands/commands.e2e.test.ts',
  'test/cli/commands/locks.e2e.test.ts',
  'test/integration/console.test.ts',
  'test/cli/commands/dev.e2e.test.ts',
  'test/server/snapshots/snapshots.e2e.test.ts',
  'test/cli/commands/sim.e2e.test.ts',
  'test/sim/restored.slow.test.ts',
  'test/cli/mirror.slow.test.ts',
  'test/gateway/etcd/simulation.slow.test.ts',
  'test/gateway/http-simulation.slow.test.ts',
  'test/sim/transact-random.slow.test.ts',
  'test/storage/wal-corruption.slow.test.ts',
];

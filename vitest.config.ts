// The test tiers as Vitest projects. `npm test` runs quick and smoke; CONTRIBUTING.md describes all of them.

import { availableParallelism } from 'node:os';
import { fileURLToPath } from 'node:url';
import { defineConfig, type TestProjectInlineConfiguration, type TestUserConfig } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { isCi } from './test/ci.js';
import { fastExports } from './test/fast-exports.js';
import { isFullRun } from './test/iterations.js';
import { drawSeed } from './test/seed.js';
import { longestFiles, tierPatterns } from './test/tiers.js';
import { testTimeoutMs } from './test/waiting.js';
import { workerCount } from './test/workers.js';

// With this variable, each of the thousands of Node processes that the tests start would first parse the certificates,
// which takes longer than a short command does. Only the test of package managers needs them, to reach the registry.
process.env['REGISTRY_CA_FILE'] ??= process.env['NODE_EXTRA_CA_CERTS'] ?? '';
delete process.env['NODE_EXTRA_CA_CERTS'];

const locate = (path: string): string => fileURLToPath(new URL(path, import.meta.url));
const loaderUrl = new URL('test/loader.js', import.meta.url).href;

/** Settings of every tier. */
export const common = {
  // Native addons and child processes do not work reliably in worker threads.
  pool: 'forks',
  maxWorkers: workerCount,
  setupFiles: [locate('test/setup.ts')],
  testTimeout: testTimeoutMs,
  hookTimeout: testTimeoutMs,
  teardownTimeout: testTimeoutMs,
} satisfies TestUserConfig;

/** A developer waits for the result, so a failing wait reports after 30 s and a hanging test after a minute. */
const shortTimeouts = { env: { KVORUM_TEST_WAIT_MS: '30000' }, testTimeout: 60_000, hookTimeout: 60_000 };
/** These variables select the long form of a test, or set the timeout. */
const hasTestVariable = Object.keys(process.env).some((name) => /^KVORUM_(TEST_|(\w+_)?SEEDS$)/.test(name));
const isInteractive = !isCi() && !hasTestVariable;

const tier = (name: string, test: TestProjectInlineConfiguration['test']): TestProjectInlineConfiguration => ({
  extends: true,
  test: { name, ...(isInteractive && name !== 'release' ? shortTimeouts : {}), ...test },
});

/** Without the durations of an earlier run, Vitest would order the files by size. */
class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const isLong = ({ moduleId }: TestSpecification): boolean =>
      longestFiles.some((path) => moduleId.endsWith(`/${path}`));
    const sorted = await super.sort(files);
    return [...sorted.filter(isLong), ...sorted.filter((file) => !isLong(file))];
  }
}

/** Watch mode finds the affected tests in Vite's graph of modules, so there Vite must load the sources. */
const isSingleRun = process.argv.includes('run');
/** The console has JSX, which Node cannot run. */
const nativeSources = new RegExp(`^${RegExp.escape(locate('src/').replaceAll('\\', '/'))}(?!console/)`);

/** Settings of the tiers that compute all the time. */
const inMemory = {
  // Simulations allocate many short-lived objects, and a larger young generation is collected less often.
  execArgv: ['--min-semi-space-size=64', '--max-semi-space-size=64', `--import=${loaderUrl}`],
  // Node's own loader runs the sources faster than Vite's, which turns each use of an import into a call.
  server: { deps: { external: isSingleRun ? [nativeSources] : [] } },
  setupFiles: [locate('test/compile-cache.ts')],
  // Otherwise each use of an import from a package or from Node passes through a proxy.
  deps: { interopDefault: false },
};

/** Each worker of `npm test` loads and warms up all sources, so a worker without a core of its own only adds work. */
const workerPerCore = { maxWorkers: Math.min(workerCount, availableParallelism()), sequence: { groupOrder: 1 } };

if (isFullRun) drawSeed();

const exclude = tierPatterns.release;

export default defineConfig({
  plugins: [fastExports],
  test: {
    ...common,
    fsModuleCache: true,
    // A shared server would give every tier the imports of the first one, which may leave the sources to Node.
    sharedViteServer: false,
    sequence: { sequencer: LongestFirst },
    projects: [
      tier('quick', {
        include: ['test/**/*.test.ts'],
        exclude: Object.values(tierPatterns).flat(),
        // Loading and warming up the sources for each file would take longer than the short form of its tests.
        // The full form also measures CPU time and memory, which the garbage of other files would distort.
        isolate: isFullRun,
        // The examples import the package by its name, and this tier runs without a build.
        alias: { 'kvorum/kit': locate('src/kit/index.ts') },
        ...(isFullRun ? {} : inMemory),
        ...workerPerCore,
      }),
      tier('smoke', { include: tierPatterns.smoke, ...workerPerCore }),
      tier('tidy', { include: tierPatterns.tidy }),
      tier('slow', { include: tierPatterns.slow, isolate: false, ...inMemory }),
      tier('e2e', { include: tierPatterns.e2e, exclude }),
      tier('integration', { include: tierPatterns.integration, exclude }),
      tier('release', { include: tierPatterns.release }),
    ],
  },
});

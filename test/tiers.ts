// Assigns each test file to its tiers; vitest.config.ts makes a project of each. A file that no rule names is
// in the quick tier, so none can be forgotten.

import { readFileSync, readdirSync } from 'node:fs';
import { sep } from 'node:path';

/** In-memory files that take more than a second or two. They share a process, so they must restore globals. */
export const slowFiles: readonly string[] = [
  'test/access/degraded.test.ts',
  'test/access/faults.test.ts',
  'test/access/http.test.ts',
  'test/chaos/report.test.ts',
  'test/cli/mirror.test.ts',
  'test/cli/sim.test.ts',
  'test/client/backups.test.ts',
  'test/client/compaction.test.ts',
  'test/client/history.test.ts',
  'test/client/leases.test.ts',
  'test/client/lock-loss.test.ts',
  'test/client/lock-waiters.test.ts',
  'test/client/locks.test.ts',
  'test/client/lost-responses.test.ts',
  'test/client/paused-holders.test.ts',
  'test/client/queue-workers.test.ts',
  'test/client/queues.test.ts',
  'test/client/ttl-keys.test.ts',
  'test/client/update.test.ts',
  'test/client/watch-bugs.test.ts',
  'test/exhaustiveness.test.ts',
  'test/gateway/etcd/auth.test.ts',
  'test/gateway/etcd/kv.test.ts',
  'test/gateway/etcd/simulation.test.ts',
  'test/gateway/etcd/watch.test.ts',
  'test/gateway/http/idempotency.test.ts',
  'test/gateway/http/keys.test.ts',
  'test/gateway/http/locks.test.ts',
  'test/gateway/http/watch.test.ts',
  'test/kit/follow.test.ts',
  'test/kit/log-workloads.test.ts',
  'test/kit/task/races.test.ts',
  'test/kit/task/saga.test.ts',
  'test/kit/task/workloads.test.ts',
  'test/server/corruption.test.ts',
  'test/server/heavy-reads.test.ts',
  'test/server/hostile-frames.test.ts',
  'test/server/storage.test.ts',
  'test/server/streams-network.test.ts',
  'test/server/watch-hub.test.ts',
  'test/sim/bootstrap.test.ts',
  'test/sim/corrupted-histories.test.ts',
  'test/sim/corruption.test.ts',
  'test/sim/crash-points.test.ts',
  'test/sim/determinism.test.ts',
  'test/sim/exactly-once.test.ts',
  'test/sim/healed-phase.test.ts',
  'test/sim/history-file.test.ts',
  'test/sim/log-divergence.test.ts',
  'test/sim/members.test.ts',
  'test/sim/membership-bugs.test.ts',
  'test/sim/multi-key-deletes.test.ts',
  'test/sim/plan-file.test.ts',
  'test/sim/plan.test.ts',
  'test/sim/regressions.test.ts',
  'test/sim/restored.test.ts',
  'test/sim/session-hijack.test.ts',
  'test/sim/test-cluster-example.test.ts',
  'test/sim/test-cluster-random.test.ts',
  'test/sim/test-cluster.test.ts',
  'test/sim/trace-recorder.test.ts',
  'test/sim/transact-random.test.ts',
  'test/sim/transfers.test.ts',
  'test/sim/watches.test.ts',
  'test/storage/descriptors.test.ts',
  'test/storage/wal-base.test.ts',
  'test/storage/wal-corruption.test.ts',
  'test/storage/wal-crash.test.ts',
  'test/storage/wal-spares.test.ts',
  'test/tidy/switches.test.ts',
  'test/wire/declarations.test.ts',
];

/** Slow files outside test/e2e that use sockets, processes, real time or the build, or that measure their process. */
export const isolatedFiles: readonly string[] = [
  'test/bench/compare.test.ts',
  'test/certificates/certificates.test.ts',
  'test/chaos/proxy.test.ts',
  'test/cli/bench.test.ts',
  'test/cli/cert.test.ts',
  'test/client/errors.test.ts',
  'test/client/socket.test.ts',
  'test/client/time.test.ts',
  'test/client/tls.test.ts',
  'test/client/watch.test.ts',
  'test/compat/legacy-reader.test.ts',
  'test/docs/api.test.ts',
  'test/mutants/runner.test.ts',
  'test/server/anonymous-leases.test.ts',
  'test/server/tls-cluster.test.ts',
  'test/sim/linearizability.test.ts',
  'test/storage/leveldb-check.test.ts',
  'test/transport/api.test.ts',
  'test/transport/hostile.test.ts',
  'test/transport/http.test.ts',
  'test/transport/network.test.ts',
  'test/transport/random-bytes.test.ts',
  'test/transport/tls.test.ts',
];

/** These start first, so that no run ends with one worker on a long file. */
export const longestFiles: readonly string[] = [
  'test/e2e/chaos.test.ts',
  'test/e2e/members.test.ts',
  'test/sim/smoke.test.ts',
  'test/kit/task/workloads.test.ts',
  'test/kit/log-workloads.test.ts',
  'test/sim/test-cluster-random.test.ts',
  'test/sim/crash-points.test.ts',
  'test/e2e/commands.test.ts',
  'test/e2e/locks.test.ts',
  'test/integration/examples.test.ts',
  'test/integration/console.test.ts',
  'test/e2e/dev.test.ts',
  'test/e2e/snapshots.test.ts',
  'test/e2e/sim.test.ts',
  'test/sim/restored.test.ts',
  'test/cli/mirror.test.ts',
  'test/exhaustiveness.test.ts',
  'test/gateway/etcd/simulation.test.ts',
  'test/gateway/http-simulation.test.ts',
  'test/sim/transact-random.test.ts',
  'test/storage/wal-corruption.test.ts',
];

const root = new URL('..', import.meta.url);

export const testFiles: readonly string[] = readdirSync(new URL('test', root), {
  recursive: true,
  encoding: 'utf8',
})
  .filter((path) => path.endsWith('.test.ts'))
  .map((path) => `test/${path.replaceAll(sep, '/')}`)
  .sort();

const sourceOf = (path: string): string => readFileSync(new URL(path, root), 'utf8');

/** Files that the quick tier runs with fewer iterations, and a slower tier in full. */
export const randomizedFiles = testFiles.filter((path) =>
  /from '[./]+\/iterations\.js'/.test(sourceOf(path)),
);

/** Files that replace modules, and so cannot share a process with others. */
export const mockingFiles = testFiles.filter((path) => /\bvi\.mock\(/.test(sourceOf(path)));

/** Randomized files that measure CPU time or memory, which the garbage of other files would distort. */
export const measuringFiles = randomizedFiles.filter((path) =>
  /\b(cpuTimeMs|memoryUsage)\(/.test(sourceOf(path)),
);

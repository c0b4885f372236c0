// The temporary cluster that `kvorum bench` starts when `--endpoints` is not given.

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { findFreePorts, LocalCluster } from '../../local/local-cluster.js';
import { ensureLocalCertificates } from '../certificates/local.js';
import { exitCodes } from '../terminal/exit-codes.js';
import { formatLogLine } from '../../local/log-lines.js';
import { printMessage } from '../terminal/output.js';
import type { BenchOperation } from './load.js';

export interface TemporaryCluster {
  readonly cluster: LocalCluster;
  stopAndRemove(): Promise<void>;
}

export interface TemporaryClusterOptions {
  readonly nodes: number;
  /** The operations that will be measured. */
  readonly ops: readonly BenchOperation[];
  /** Use mutual TLS. */
  readonly tls?: boolean;
  /** The parent of the temporary directory. */
  readonly dataDir?: string;
  /** Nodes will be killed on purpose, so suppress the warnings of the others. */
  readonly failover?: boolean;
}

/** Starts a cluster in a new temporary directory. Both are removed when this process exits. */
export async function startTemporaryCluster(options: TemporaryClusterOptions): Promise<TemporaryCluster> {
  const directory = mkdtempSync(join(options.dataDir ?? tmpdir(), 'kvorum-bench-'));
  const remove = (): void => rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
  const cluster = new LocalCluster({
    directory,
    ports: await findFreePorts(options.nodes),
    certificates: options.tls === true ? ensureLocalCertificates : undefined,
    config: { leaderLease: options.ops.includes('lease') },
    logLevel: options.failover ? 'error' : 'warn',
    onLine: (nodeId, line) => printMessage(`${nodeId}: ${formatLogLine(line)}`),
    onExit: (nodeId, exit) => {
      if (exit.wasExpected) return;
      printMessage(`${nodeId} ended unexpectedly with ${exit.signal ?? `code ${exit.code}`}`);
      process.exit(exitCodes.failure);
    },
  });
  process.on('exit', remove);
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    process.on(signal, () => {
      cluster.killAll();
      process.exit(exitCodes.interrupted);
    });
  }
  printMessage(`starting ${options.nodes} nodes in ${directory}`);
  cluster.startAll();
  return {
    cluster,
    async stopAndRemove() {
      await cluster.stopAll();
      remove();
    },
  };
}

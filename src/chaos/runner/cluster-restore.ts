// Disaster recovery for chaos runs: restores a lost cluster from its last backup, or from its most up-to-date
// data directory, with the flags that an operator would use. It must never create a second cluster while one
// exists.

import { rename, writeFile } from 'node:fs/promises';
import { assertDefined } from '../../base/assert.js';
import { abortableSleep } from '../clock.js';
import { toTlsProvider, type ChaosNode } from '../control.js';
import { connect, KvorumError, type TlsOptions } from '../../client/index.js';
import { openOfflineBackup } from '../../server/backup/offline.js';
import { readLocalMemberAt } from '../../server/local-data-dir.js';
import { rankBackups } from '../../backup/ranking.js';

export interface ClusterRestoreOptions {
  readonly nodes: readonly ChaosNode[];
  readonly tls: TlsOptions | undefined;
  /** The path of the backup file. */
  readonly backupPath: string;
}

/** Delay between attempts to save a backup. */
const retryMs = 200;

export class ClusterRestore {
  private readonly options: ClusterRestoreOptions;
  private isClusterLost = false;

  constructor(options: ClusterRestoreOptions) {
    this.options = options;
  }

  /** Gives `--restore` to the first node, as long as no node belongs to a cluster. */
  extraStartFlags(nodeId: string): string[] {
    const { nodes, backupPath } = this.options;
    const isDue = this.isClusterLost && nodes[0]?.id === nodeId;
    const isGone = nodes.every(({ dataDirectory }) => readLocalMemberAt(dataDirectory) === undefined);
    return isDue && isGone ? ['--restore', backupPath] : [];
  }

  /** Retries until a backup is saved. Returns its revision, or `undefined` if aborted. */
  async saveBackup(signal: AbortSignal): Promise<number | undefined> {
    const { nodes, tls } = this.options;
    const endpoints = nodes.map(({ address }) => address);
    const client = await connect({ endpoints, tls: toTlsProvider(tls), endpointsOnly: true, lazy: true });
    try {
      while (!signal.aborted) {
        try {
          const backup = await client.backup({ signal });
          await writeFile(this.options.backupPath, backup, { mode: 0o600 });
          return backup.header.revision;
        } catch (error) {
          if (!KvorumError.is(error)) throw error;
          await abortableSleep(retryMs, signal);
        }
      }
      return undefined;
    } finally {
      await client.close();
    }
  }

  /**
   * Backs up each stopped node's data directory and keeps the most up-to-date backup, like `kvorum backup
   * save --data-dir` followed by `kvorum backup inspect`.
   */
  async saveNewestBackup(nodeIds: readonly string[]): Promise<{ nodeId: string; revision: number }> {
    const saved = [];
    for (const { id: nodeId, dataDirectory } of this.options.nodes) {
      if (!nodeIds.includes(nodeId)) continue;
      const path = `${this.options.backupPath}.${nodeId}`;
      const scratchDirectory = `${path}.data`;
      await using source = await openOfflineBackup({ dataDirectory, scratchDirectory, currentOnly: false });
      await writeFile(path, source, { mode: 0o600 });
      saved.push({ nodeId, path, header: source.header });
    }
    const best = assertDefined(rankBackups(saved)[0]?.[0], 'a surviving node to back up');
    await rename(best.path, this.options.backupPath);
    return { nodeId: best.nodeId, revision: best.header.revision };
  }

  /** From now on, starting the first node restores the backup. */
  beginRestore(): void {
    this.isClusterLost = true;
  }
}

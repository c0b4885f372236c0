// Disaster recovery for chaos runs: restores a lost cluster from its last backup, or from its most up-to-date
// data directory, with the flags that an operator would use. It must never create a second cluster while one
// exists.

import { rename, writeFile } from 'node:fs/promises';
import { defined } from '../../base/assert.js';
import { pause } from '../clock.js';
import { reloadingTls, type ChaosNode } from '../control.js';
import { connect, KvorumError, type TlsOptions } from '../../client/index.js';
import { openOfflineBackup } from '../../server/backup/offline.js';
import { localMemberAt } from '../../server/local-data-dir.js';
import { rankBackups } from '../../backup/ranking.js';

export interface ClusterRestoreOptions {
  readonly nodes: readonly ChaosNode[];
  readonly tls: TlsOptions | undefined;
  /** The path of the backup file. */
  readonly path: string;
}

/** Delay between attempts to save a backup. */
const retryMs = 200;

export class ClusterRestore {
  private readonly options: ClusterRestoreOptions;
  private isLost = false;

  constructor(options: ClusterRestoreOptions) {
    this.options = options;
  }

  /** Gives `--restore` to the first node, as long as no node belongs to a cluster. */
  extraFlags(nodeId: string): string[] {
    const { nodes, path } = this.options;
    const isDue = this.isLost && nodes[0]?.id === nodeId;
    const isGone = nodes.every(({ dataDirectory }) => localMemberAt(dataDirectory) === undefined);
    return isDue && isGone ? ['--restore', path] : [];
  }

  /** Retries until a backup is saved. Returns its revision, or `undefined` if aborted. */
  async save(signal: AbortSignal): Promise<number | undefined> {
    const { nodes, tls } = this.options;
    const endpoints = nodes.map(({ address }) => address);
    const client = await connect({ endpoints, tls: reloadingTls(tls), endpointsOnly: true, lazy: true });
    try {
      while (!signal.aborted) {
        try {
          const backup = await client.backup({ signal });
          await writeFile(this.options.path, backup, { mode: 0o600 });
          return backup.header.revision;
        } catch (error) {
          if (!KvorumError.is(error)) throw error;
          await pause(retryMs, signal);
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
      const path = `${this.options.path}.${nodeId}`;
      const scratchDirectory = `${path}.data`;
      await using source = await openOfflineBackup({ dataDirectory, scratchDirectory, currentOnly: false });
      await writeFile(path, source, { mode: 0o600 });
      saved.push({ nodeId, path, header: source.header });
    }
    const best = defined(rankBackups(saved)[0]?.[0], 'a surviving node to back up');
    await rename(best.path, this.options.path);
    return { nodeId: best.nodeId, revision: best.header.revision };
  }

  /** From now on, starting the first node restores the backup. */
  beginRestore(): void {
    this.isLost = true;
  }
}

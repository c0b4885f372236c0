// A cluster of a chaos run that loses everything begins again with its last backup, or with what the best of
// its folders holds, by the flags that an operator gives. Must never make a second cluster beside one that is
// there.

import { rename, writeFile } from 'node:fs/promises';
import { defined } from '../../base/assert.js';
import { pause } from '../../chaos/clock.js';
import type { ChaosNode } from '../../chaos/control.js';
import { readAgain } from '../../chaos/credentials.js';
import { connect, KvorumError, type TlsOptions } from '../../client/index.js';
import { openFolderBackup } from '../../server/backup/folder.js';
import { ownFolderAt } from '../../server/local-folder.js';
import { ranked } from '../backups/ranking.js';

export interface RestorationOptions {
  readonly nodes: readonly ChaosNode[];
  readonly tls: TlsOptions | undefined;
  /** Where the backup goes. */
  readonly path: string;
}

/** Between two tries to save one. */
const againMs = 200;

export class Restoration {
  private readonly options: RestorationOptions;
  private isLost = false;

  constructor(options: RestorationOptions) {
    this.options = options;
  }

  /** More flags for the process of a node: the first one gets the backup, as long as there is no cluster. */
  flagsOf(nodeId: string): string[] {
    const { nodes, path } = this.options;
    const isDue = this.isLost && nodes[0]?.id === nodeId;
    const isGone = nodes.every(({ dataDirectory }) => ownFolderAt(dataDirectory) === undefined);
    return isDue && isGone ? ['--restore', path] : [];
  }

  /** Tries until there is one; the newest revision in it. `undefined`: the signal has aborted. */
  async save(signal: AbortSignal): Promise<number | undefined> {
    const { nodes, tls } = this.options;
    const endpoints = nodes.map(({ address }) => address);
    const client = await connect({ endpoints, tls: readAgain(tls), endpointsOnly: true, lazy: true });
    try {
      while (!signal.aborted) {
        try {
          const backup = await client.backup({ signal });
          await writeFile(this.options.path, backup, { mode: 0o600 });
          return backup.header.revision;
        } catch (error) {
          if (!KvorumError.is(error)) throw error;
          await pause(againMs, signal);
        }
      }
      return undefined;
    } finally {
      await client.close();
    }
  }

  /** Of nodes that are down: `kvorum backup save --data-dir` on each, `kvorum backup inspect` of all. */
  async saveBest(nodeIds: readonly string[]): Promise<{ nodeId: string; revision: number }> {
    const saved = [];
    for (const { id: nodeId, dataDirectory } of this.options.nodes) {
      if (!nodeIds.includes(nodeId)) continue;
      const path = `${this.options.path}.${nodeId}`;
      const scratchDirectory = `${path}.data`;
      await using source = await openFolderBackup({ dataDirectory, scratchDirectory, currentOnly: false });
      await writeFile(path, source, { mode: 0o600 });
      saved.push({ nodeId, path, header: source.header });
    }
    const best = defined(ranked(saved)[0]?.[0], 'a node to save');
    await rename(best.path, this.options.path);
    return { nodeId: best.nodeId, revision: best.header.revision };
  }

  /** From now on nodes begin with the backup. */
  begin(): void {
    this.isLost = true;
  }
}

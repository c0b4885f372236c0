// Tracks the scheduled backups. After the run, it starts a node from each one that was kept, and checks its keys.

import { existsSync, readdirSync, rmSync } from 'node:fs';
import { basename, join } from 'node:path';
import { ensureLocalCertificates } from '../../src/cli/certificates/local.js';
import { connect } from '../../src/client/index.js';
import { findFreePorts, LocalCluster } from '../../src/local/local-cluster.js';
import { catalogPrefix, slotCount } from './loads/catalog.js';
import { tickKey } from './loads/feed.js';
import type { Requirements } from './requirements.js';
import { waitMsMax } from './rig.js';

/** What the loads had written by each revision. */
export interface WrittenData {
  readonly catalogRevision: number;
  readonly tickRevisions: readonly number[];
}

export class Backups {
  readonly directory: string;
  private readonly restoreDirectory: string;
  private readonly revisionByFile = new Map<string, number>();

  constructor(dataDirectory: string) {
    this.directory = join(dataDirectory, 'backups');
    this.restoreDirectory = join(dataDirectory, 'restored');
  }

  recordSaved(file: string, revision: number): void {
    this.revisionByFile.set(basename(file), revision);
  }

  async evaluate(requirements: Requirements, commandPath: string, written: WrittenData): Promise<void> {
    const files = existsSync(this.directory) ? readdirSync(this.directory) : [];
    const kept = files.filter((file) => file.endsWith('.backup'));
    const deletedCount = [...this.revisionByFile.keys()].filter((file) => !kept.includes(file)).length;
    if (deletedCount > 0)
      requirements.confirm(
        'scheduled backups',
        `${this.revisionByFile.size} saved, ${deletedCount} deleted as too old`,
      );
    let comparedCount = 0;
    for (const file of kept) {
      console.log(`restoring ${file}`);
      try {
        if (await this.restore(file, commandPath, written)) comparedCount++;
      } catch (error) {
        return requirements.violate('backups restore', `${file}: ${(error as Error).message}`);
      }
      rmSync(this.restoreDirectory, { recursive: true });
    }
    if (comparedCount === 0) return;
    const compared = `${comparedCount} were saved after the catalog was filled, and had the keys of their revisions`;
    requirements.confirm('backups restore', `a node served each of the ${kept.length} kept backups; ${compared}`);
  }

  /** Returns whether the backup's keys could be compared. */
  private async restore(file: string, commandPath: string, written: WrittenData): Promise<boolean> {
    const cluster = new LocalCluster({
      directory: this.restoreDirectory,
      ports: await findFreePorts(1),
      certificates: ensureLocalCertificates,
      extraFlags: () => ['--restore', join(this.directory, file)],
      adjustLaunch: (_, launch) => ({ ...launch, commandPath }),
    });
    cluster.startAll();
    const exited = cluster.waitForExit('n1').then((exit) => {
      throw new Error(`the restored node exited: ${exit?.lastLogLines.join('\n')}`);
    });
    const kv = await connect({ endpoints: cluster.endpoints, tls: cluster.tls, lazy: true, timeoutMs: 2 * waitMsMax });
    try {
      const reads = Promise.all([kv.count({ prefix: catalogPrefix }), kv.get(tickKey)]);
      const [count, tick] = await Promise.race([reads, exited]);
      // The revision is unknown if the node was killed before it logged the backup.
      const revision = this.revisionByFile.get(file) ?? 0;
      if (revision < written.catalogRevision) return false;
      if (count !== slotCount) throw new Error(`the catalog has ${count} of its ${slotCount} keys`);
      const expected = written.tickRevisions.findLastIndex((each) => each <= revision);
      const found = Number(tick?.text() ?? -1);
      // The first attempt of the next tick may have been applied without a response.
      if (found !== expected && found !== expected + 1) throw new Error(`${tickKey} is ${found}, expected ${expected}`);
      return true;
    } finally {
      await kv.close();
      await cluster.stopAll();
    }
  }
}

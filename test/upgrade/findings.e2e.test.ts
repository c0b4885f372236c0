// A node whose data directory holds findings and kept logs can be rolled back to 0.3.0.

import { copyFileSync, existsSync, mkdirSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { readClusterRecord } from '../../src/server/cluster/cluster-record.js';
import { saveSuccessorAddresses } from '../../src/server/cluster/superseded-record.js';
import { savePostponedFinding } from '../../src/server/scrub/postponed-record.js';
import { readCurrentFile } from '../../src/storage/data-dir/current.js';
import { NodeDisk } from '../../src/storage/disk/node-disk.js';
import { freeAddress, names, OperatedCluster } from '../e2e/operated-cluster.js';
import { cleanUpAll } from '../e2e/processes.js';
import { buildOf, releases } from './builds.js';

afterEach(cleanUpAll);

test('0.3.0 ignores the findings, and removes kept logs before they become outdated', async () => {
  const build = await buildOf(releases['0.3.0']);
  const cluster = await OperatedCluster.begin({ build });
  await cluster.stop(...names);
  cluster.list('n1', await freeAddress());
  cluster.build = undefined;
  await cluster.start('n1');
  await cluster.untilLogs('n1', 'memberUnconfirmed');
  await cluster.stop('n1');

  const disk = new NodeDisk(cluster.path('n1'));
  const current = readCurrentFile(disk) ?? expect.unreachable();
  saveSuccessorAddresses(disk, readClusterRecord(disk)?.bootstrap.clusterId ?? '', ['restored:7401']);
  savePostponedFinding(disk, current, { what: 'store', message: 'a bad bit' });
  const standbys = ['.', 'history'].map((subdirectory) => {
    const database = join(cluster.path('n1'), current.store, subdirectory);
    const log = readdirSync(database).find((name) => name.endsWith('.log')) ?? '';
    mkdirSync(join(database, 'standby'));
    copyFileSync(join(database, log), join(database, 'standby', '1.kept'));
    return join(database, 'standby');
  });

  cluster.build = build;
  await cluster.startAll();
  await cluster.untilVoters();
  await cluster.expectServing();
  expect(standbys.filter((path) => existsSync(path))).toEqual([]);
});

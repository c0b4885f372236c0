// A real node whose store an older release has opened, at an upgrade or after a rollback, rebuilds it once.

import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { Level } from 'level';
import { afterEach, expect, test } from 'vitest';
import { openOfflineBackup } from '../../../src/server/backup/offline.js';
import { LocalCluster } from '../../../src/local/local-cluster.js';
import { partsOf, versionsIn } from '../../backup/samples.js';
import { freePorts } from '../../ports.js';
import { connectTo, cleanUpAll, onCleanup, temporaryDirectory } from '../../e2e/processes.js';

afterEach(cleanUpAll);

/** The current values in an offline backup. */
async function savedValues(dataDirectory: string): Promise<string[]> {
  const scratchDirectory = join(temporaryDirectory(), 'scratch');
  await using backup = await openOfflineBackup({ dataDirectory, scratchDirectory, currentOnly: true });
  const pieces = [];
  for await (const piece of backup) pieces.push(piece);
  return versionsIn(partsOf(Buffer.concat(pieces))).map(({ value }) => Buffer.from(value).toString());
}

test('a node serves the newest value from a store whose live record is stale', async () => {
  const cluster = new LocalCluster({
    directory: temporaryDirectory(),
    ports: await freePorts(1),
    logLevel: 'error',
  });
  onCleanup(() => cluster.stopAll());
  const dataDirectory = cluster.nodes[0]?.dataDirectory ?? '';
  const stores = (): string[] => readdirSync(dataDirectory).filter((name) => name.startsWith('db'));
  const client = await connectTo(cluster.endpoints);
  /** Runs the node for one put, and returns the value before it. */
  const swap = async (value: string): Promise<string | undefined> => {
    cluster.start('n1');
    const before = await client.get('order');
    await client.put('order', value);
    await cluster.stop('n1');
    return before?.text();
  };
  const asOlderRelease = async <T>(use: (level: Level<string, Buffer>) => Promise<T>): Promise<T> => {
    const level = new Level<string, Buffer>(join(dataDirectory, stores()[0] ?? ''), {
      valueEncoding: 'buffer',
    });
    return await use(level).finally(() => level.close());
  };

  await swap('new');
  const stale = await asOlderRelease((level) => level.get('L/order'));
  expect([await swap('paid'), stores()]).toEqual(['new', ['db-2']]);
  expect([await swap('sent'), stores()]).toEqual(['paid', ['db-2']]);
  await asOlderRelease((level) => level.put('L/order', stale));
  expect(await savedValues(dataDirectory)).toEqual(['sent']);
  expect([await swap('delivered'), stores()]).toEqual(['sent', ['db-3']]);
});

// A node whose disk is nearly full takes writes again once data was deleted and history compacted.

import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import type { Disk } from '../../../src/base/env.js';
import { mebibyte } from '../../../src/base/settings.js';
import { KvorumError } from '../../../src/client/index.js';
import { parseClusterConfig } from '../../../src/server/config/cluster-file.js';
import { startServer } from '../../../src/embedded/index.js';
import { entryLimits } from '../../../src/wire/limits.js';
import { freePorts } from '../../ports.js';
import { until } from '../../waiting.js';
import { connectTo, cleanUpAll, onCleanup, temporaryDirectory } from '../../e2e/processes.js';

afterEach(cleanUpAll);

function tableBytes(directory: string): number {
  const tables = readdirSync(directory).filter((name) => name.endsWith('.ldb'));
  return tables.reduce((sum, name) => sum + (statSync(join(directory, name), { throwIfNoEntry: false })?.size ?? 0), 0);
}

test('NO_SPACE clears after a delete and a compaction that free only a few megabytes', async () => {
  const address = `127.0.0.1:${(await freePorts(1))[0]}`;
  const dataDirectory = temporaryDirectory();
  const history = join(dataDirectory, 'db', 'history');
  const settings = { wal: { segmentBytes: mebibyte }, store: { groupIntervalMs: 20, groupBytesMax: mebibyte } };
  const cluster = parseClusterConfig({ members: [{ id: 'n1', address }], ...settings }, 'cluster.json');
  // Two segments and the largest flush. The disk stops being low at 1.25 times this.
  const lowBytes = 2 * mebibyte + 2 * (2 * mebibyte + entryLimits.payloadBytesMax);
  let freeBytes = (): number => 100 * mebibyte;
  const wrapDisk = (disk: Disk): Disk =>
    Object.assign<Disk, Pick<Disk, 'freeBytes'>>(disk, {
      freeBytes: (done) => void setImmediate(() => done(undefined, freeBytes())),
    });
  const server = await startServer({ nodeId: 'n1', cluster, dataDirectory, wrapDisk, logLevel: 'silent' });
  onCleanup(() => server.stop());
  const client = await connectTo([address]);
  for (let file = 0; file < 24; file++) await client.put(`files/${file}`, new Uint8Array(mebibyte / 2));
  await until(() => tableBytes(history) > 7 * mebibyte, 'the first tables of history');
  const usedBytes = tableBytes(history);

  freeBytes = () => lowBytes - 1 + Math.max(0, usedBytes - tableBytes(history));
  const isRefused = (): Promise<boolean> =>
    client.put('mark', '').then(
      () => false,
      (error: unknown) => KvorumError.is(error, 'NO_SPACE'),
    );
  await until(isRefused, 'puts to be refused');
  await client.compact((await client.delete({ prefix: 'files/' })).revision);
  await until(async () => !(await isRefused()), 'puts to be accepted');
  expect(tableBytes(history)).toBeLessThan(usedBytes - 2 * mebibyte);
});

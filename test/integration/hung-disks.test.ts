// Hung syncs in real processes. It needs Linux and `cc`.

import { execFileSync } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, test } from 'vitest';
import { root } from '../e2e/doc-examples.js';
import { cleanUpAll, connectTo, onCleanup, runCommand, temporaryDirectory } from '../e2e/processes.js';
import { freePorts } from '../ports.js';
import { MixedCluster } from '../upgrade/cluster.js';
import { until } from '../waiting.js';
import { describeWithProgram } from './programs.js';

afterEach(cleanUpAll);

/** Starts n1, n2 and n3. `hang` blocks the syncs of the paths that contain a text. */
async function startCluster(compiler: string) {
  const directory = temporaryDirectory();
  const [library, hangFile] = [join(directory, 'hang-syncs.so'), join(directory, 'hang')];
  execFileSync(compiler, ['-shared', '-fPIC', '-o', library, join(root, 'test/integration/hang-syncs.c'), '-ldl']);
  const cluster = new MixedCluster(await freePorts(3));
  const env = { LD_PRELOAD: library, HANG_FILE: hangFile };
  const nodes = new Map(cluster.ids.map((id) => [id, cluster.start(id, root, env)]));
  const heal = (): void => rmSync(hangFile, { force: true });
  onCleanup(heal);
  const kv = await connectTo(cluster.endpoints);
  await kv.put('a', '1');
  const checkRollout = () =>
    runCommand(['member', 'check-rollout', '--endpoints', cluster.endpoints.join(), '--timeout', '10s']);
  return { cluster, nodes, kv, env, heal, checkRollout, hang: (part: string) => writeFileSync(hangFile, part) };
}

describe.runIf(process.platform === 'linux')('on Linux', () => {
  describeWithProgram('cc', 'with hung syncs', (compiler) => {
    test('a hung log refuses the rollout, even if the cluster is idle', async () => {
      const { kv, hang, heal, checkRollout } = await startCluster(compiler);
      const isHealthy = async (): Promise<boolean> => (await checkRollout()).code === 0;
      await kv.members.transfer('n1');
      await until(isHealthy, 'a healthy cluster');
      hang('/n2/');
      const refusal = await checkRollout();
      expect([refusal.code, refusal.stderr]).toEqual([5, expect.stringContaining('repair or replace n2 first')]);
      await until(async () => (await kv.status()).unavailable?.includes('n2'), 'n2 to be unavailable');
      heal();
      await until(isHealthy, 'the cluster to recover');
    });

    test('a leader with a hung store hands over, and ends on SIGTERM while the sync hangs', async () => {
      const { nodes, kv, hang } = await startCluster(compiler);
      const node = nodes.get('n3') ?? expect.fail();
      await kv.members.transfer('n3');
      hang('/n3/db');
      await kv.put('a', '2');
      await until(async () => ['n1', 'n2'].includes((await kv.status()).leader ?? ''), 'the hand-over');
      await kv.put('a', '3');
      expect(node.stderr()).toMatch(/a storage call is hung: the batch write to the store db has taken \d+ ms/);
      node.child.kill('SIGTERM');
      await node.result;
      expect(node.child.signalCode).toBe('SIGKILL');
    });

    test('a node that starts on a hung disk says so, and ends on SIGTERM', async () => {
      const { cluster, env, hang } = await startCluster(compiler);
      await cluster.stop('n3');
      hang('/n3/');
      const node = cluster.start('n3', root, env);
      await until(() => node.stderr().includes('a storage call is hung: the opening of the lock'), 'the report');
      node.child.kill('SIGTERM');
      await node.result;
      expect(node.child.signalCode).toBe('SIGKILL');
    });
  });
});

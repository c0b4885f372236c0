// Hung syncs in real processes, in clusters that mix this version with 0.3.0. It needs Linux and `cc`.

import { execFileSync } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, test } from 'vitest';
import { connect } from '../../src/client/index.js';
import { root } from '../e2e/doc-examples.js';
import { cleanUpAll, connectTo, onCleanup, startProgram, temporaryDirectory } from '../e2e/processes.js';
import { freePorts } from '../ports.js';
import { buildOf, releases } from '../upgrade/builds.js';
import { MixedCluster } from '../upgrade/cluster.js';
import { until } from '../waiting.js';
import { describeWithProgram } from './programs.js';

afterEach(cleanUpAll);

/** Starts n1, n2 and n3 from these builds. `hang` blocks the syncs of the paths that contain a text. */
async function startCluster(compiler: string, builds: readonly string[]) {
  const directory = temporaryDirectory();
  const [library, hangFile] = [join(directory, 'hang-syncs.so'), join(directory, 'hang')];
  execFileSync(compiler, ['-shared', '-fPIC', '-o', library, join(root, 'test/integration/hang-syncs.c'), '-ldl']);
  const cluster = new MixedCluster(await freePorts(3));
  const env = { LD_PRELOAD: library, HANG_FILE: hangFile };
  const nodes = new Map(cluster.ids.map((id, i) => [id, cluster.start(id, builds[i] ?? root, env)]));
  const heal = (): void => rmSync(hangFile, { force: true });
  onCleanup(heal);
  const kv = await connectTo(cluster.endpoints);
  await kv.put('a', '1');
  const checkRollout = (build: string, endpoints = cluster.endpoints) => {
    const flags = ['member', 'check-rollout', '--endpoints', endpoints.join(), '--timeout', '10s'];
    return startProgram(process.execPath, [join(build, 'bin/kvorum.js'), ...flags]).result;
  };
  return { cluster, nodes, kv, env, heal, checkRollout, hang: (part: string) => writeFileSync(hangFile, part) };
}

describe.runIf(process.platform === 'linux')('on Linux', () => {
  describeWithProgram('cc', 'with hung syncs', (compiler) => {
    test('a hung log refuses the rollout under a leader of either version, whichever version hangs', async () => {
      const earlier = await buildOf(releases['0.3.0']);
      const { cluster, nodes, kv, hang, heal, checkRollout } = await startCluster(compiler, [earlier, earlier, root]);
      const isHealthy = async (): Promise<boolean> => (await checkRollout(root)).code === 0;
      for (const [leader, sick] of [
        ['n1', 'n2'],
        ['n1', 'n3'],
        ['n3', 'n1'],
      ] as const) {
        await kv.members.transfer(leader);
        await until(isHealthy, `a healthy cluster under ${leader}`);
        hang(`/${sick}/`);
        // Only a leader of this version logs an entry of its own.
        if (leader !== 'n3') await kv.put('a', '2');
        const refusal = await checkRollout(root);
        expect([refusal.code, refusal.stderr]).toEqual([5, expect.stringContaining(`repair or replace ${sick} first`)]);
        await until(async () => (await kv.status()).unavailable?.includes(sick), `${sick} to be unavailable`);
        if (leader === 'n3') expect((await checkRollout(earlier)).code).toBe(5);
        heal();
      }
      // The request for a probe is not relayed to a leader that cannot decode it.
      await until(isHealthy, 'a healthy cluster');
      await kv.members.transfer('n1');
      const relayed = await connect({ endpoints: cluster.endpoints.slice(2), endpointsOnly: true });
      onCleanup(() => relayed.close());
      expect(await relayed.members.listAfterProbe({})).toHaveLength(3);
      for (const node of nodes.values()) expect(node.stderr()).not.toContain('PROTOCOL');
    });

    test('a leader with a hung store hands over to a member of 0.3.0, and ends on SIGTERM while the sync hangs', async () => {
      const earlier = await buildOf(releases['0.3.0']);
      const { nodes, kv, hang } = await startCluster(compiler, [earlier, earlier, root]);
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
      const { cluster, env, hang } = await startCluster(compiler, []);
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

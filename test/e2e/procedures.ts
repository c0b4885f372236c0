// The documented procedures, each with one member down and after a restore. A procedure either succeeds, or
// refuses and changes nothing. Afterwards the cluster has its data, and every member is back.

import { expect } from 'vitest';
import { formatLevels } from '../../src/kv/format-level.js';
import { buildOf, previousRelease, releases } from '../upgrade/builds.js';
import { freeAddress, names, OperatedCluster, type OperatedOptions } from './operated-cluster.js';
import type { CommandResult } from './processes.js';

export type Situation = 'with a member down' | 'after a restore';

interface Procedure {
  readonly options?: () => OperatedOptions | Promise<OperatedOptions>;
  /** What the command says with n3 down. Without it, the procedure must succeed then too. */
  readonly refusal?: RegExp;
  /** Default: the founders. */
  readonly voters?: string[];
  /** Resolves with the result of a command that refused, and otherwise checks its own success. */
  run(cluster: OperatedCluster, isDown: boolean): Promise<CommandResult | void>;
}

export const procedures = {
  replace: {
    voters: ['n1', 'n3', 'n4'],
    run: async (cluster) => {
      await cluster.replace('n2', 'n4', await freeAddress());
      expect((await cluster.running.get('n2')?.result)?.code).toBe(9);
    },
  },
  move: {
    refusal: /bring back or replace n3|needs a recent response|not a majority/,
    run: async (cluster, isDown) => {
      const address = await freeAddress();
      if (isDown) return await cluster.run('member', 'move', 'n2', address, '--timeout', '30s');
      await cluster.stop('n2');
      const { stderr } = await cluster.must('member', 'move', 'n2', address);
      expect(stderr).toContain(`warning: nothing answers at ${address}`);
      return await cluster.start('n2', '--address', address);
    },
  },
  restore: {
    run: async (cluster, isDown) => {
      await cluster.restore(isDown ? ['n1', 'n2'] : names);
      if (!isDown) return;
      const { code, stderr } = await cluster.launch('n3').result;
      expect([code, stderr]).toEqual([17, expect.stringContaining('--ignore-restored-cluster')]);
      cluster.moveAside('n3');
    },
  },
  upgrade: {
    options: async () => ({ build: await buildOf(releases[previousRelease]) }),
    refusal: /n3/,
    run: async (cluster, isDown) => {
      cluster.build = undefined;
      for (const name of [...cluster.running.keys()]) {
        await cluster.stop(name);
        await cluster.start(name);
        await cluster.expectServing();
      }
      if (isDown) return await cluster.run('upgrade', '--yes', '--timeout', '10s');
      await cluster.untilVoters();
      await cluster.must('upgrade', '--yes');
      await cluster.untilVoters();
      return expect((await observe(cluster)).levels).toEqual([formatLevels.max]);
    },
  },
  scrub: {
    refusal: /node n3 is unreachable/,
    run: async (cluster, isDown) => {
      if (isDown) return await cluster.run('scrub');
      return expect((await cluster.must('scrub')).stdout.match(/: intact/g)).toHaveLength(3);
    },
  },
  'CA rotation': {
    options: () => ({ isSecure: true }),
    run: async (cluster) => {
      for (let step = 1; step <= 3; step++) {
        await cluster.must('cert', 'rotate', '--yes');
        for (const { child } of cluster.running.values()) child.kill('SIGHUP');
        for (const name of cluster.running.keys()) await cluster.untilLogs(name, 'clusterFileRead', step);
        await cluster.expectServing();
      }
    },
  },
} satisfies Record<string, Procedure>;

export async function runProcedure(name: keyof typeof procedures, situation: Situation): Promise<void> {
  const procedure: Procedure = procedures[name];
  const cluster = await OperatedCluster.begin(await procedure.options?.());
  const isDown = situation === 'with a member down';
  if (isDown) await cluster.stop('n3');
  else await cluster.restore().then(() => cluster.untilVoters());
  await cluster.expectServing();
  const before = await observe(cluster);

  const refused = await procedure.run(cluster, isDown);
  if (isDown && procedure.refusal !== undefined) {
    expect(refused?.code).toBeGreaterThan(0);
    expect(refused?.stderr).toMatch(procedure.refusal);
    expect(await observe(cluster)).toEqual(before);
  }
  await cluster.expectServing();
  if (isDown) await cluster.start('n3');
  await cluster.untilVoters(procedure.voters);
  await cluster.expectServing();
}

/** What a refused procedure must leave as it was. */
function observe(cluster: OperatedCluster) {
  return cluster.withClient(async (client) => {
    const members = (await client.members.list()).map(({ id, address, role }) => ({ id, address, role }));
    const { clusterId, nodes } = await client.status();
    return { clusterId, members, levels: [...new Set(nodes.flatMap(({ formatLevel }) => formatLevel ?? []))] };
  });
}

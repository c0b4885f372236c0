// Clusters that mix this version with 0.3.0, with a round trip between the members.

import { afterEach, expect, test } from 'vitest';
import { formatLevels } from '../../src/kv/format-level.js';
import { root } from '../e2e/doc-examples.js';
import { cleanUpAll, connectTo } from '../e2e/processes.js';
import { freePorts } from '../ports.js';
import { until } from '../waiting.js';
import { buildOf, releases } from './builds.js';
import { MixedCluster } from './cluster.js';
import { rollingUpgrade } from './rolling-upgrade.js';

afterEach(cleanUpAll);

test('a cluster of 0.3.0 is upgraded under load with a round trip of 30 ms', async () => {
  const result = await rollingUpgrade(await buildOf(releases['0.3.0']), 30);
  expect(result).toMatchObject({
    fromLevel: 10,
    toLevel: formatLevels.max,
    refusedBefore: ['increment step with a TTL'],
  });
});

test('a survivor of this version and one of 0.3.0 do not split the vote with a round trip of 80 ms', async () => {
  const earlier = await buildOf(releases['0.3.0']);
  const cluster = await MixedCluster.atDistance(await freePorts(3), 80);
  // By its id, n2 would go before n3, which never yields.
  const nodes = [cluster.start('n2', root), cluster.start('n3', earlier)];
  const kv = await connectTo(cluster.endpoints);
  const candidacyCount = (): number => nodes.flatMap((node) => node.stderr().match(/electionBegun/g) ?? []).length;
  for (let kill = 0; kill < 3; kill++) {
    const leader = cluster.start('n1', earlier);
    await until(() => kv.members.transfer('n1').then(() => true), 'n1 to lead');
    await until(async () => {
      const status = await kv.status();
      const indexes = new Set(status.nodes.map(({ appliedIndex }) => appliedIndex));
      return status.leader === 'n1' && indexes.size === 1;
    }, 'equal logs');
    const before = candidacyCount();
    leader.child.kill('SIGKILL');
    await leader.result;
    await kv.put('kills', String(kill));
    expect(candidacyCount() - before).toBe(1);
  }
  for (const node of nodes) expect(node.stderr()).not.toContain('PROTOCOL');
});

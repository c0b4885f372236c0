// Membership commands on real processes: a join is retried with a corrected address, a name means its current
// instance, and a command without effect does not exit with 0.

import { afterEach, expect, test } from 'vitest';
import { until } from '../../waiting.js';
import { ChangingCluster } from '../../e2e/changing-cluster.js';
import { connectTo, cleanUpAll } from '../../e2e/processes.js';

afterEach(cleanUpAll);

test('a join is corrected, and commands act on the current instance or say that they did nothing', async () => {
  const cluster = await ChangingCluster.begin(3);
  const client = await connectTo(cluster.endpoints);
  const [wrong, right] = [cluster.newAddress(), cluster.newAddress()];
  const flags = cluster.joinFlags('n2', wrong, ['--listen', right]);
  await cluster.start('n2', right, flags);
  await cluster.end('n2', 'SIGTERM');
  // With the same token.
  await cluster.start('n2', right, [...flags.slice(0, 4), '--address', right]);
  const hasCaughtUp = async (): Promise<boolean> =>
    (await client.members.list()).some(({ address, trouble }) => address === right && /^has caught up/.test(trouble));
  await until(hasCaughtUp, 'n2 to catch up at its corrected address');

  await cluster.lose('n2');
  await client.members.remove('n2');
  await cluster.join('n2', [], right);
  expect((await client.members.list()).at(-1)?.id).toMatch(/^n2\.[0-9a-f]{8}$/);
  await cluster.mustChange('remove', 'n2');
  await cluster.endsByItself('n2');
  expect(await client.members.list()).toMatchObject([{ id: 'n1' }]);

  const [first = ''] = cluster.endpoints;
  for (const parts of [
    ['remove', 'n2'],
    ['promote', 'n1'],
    ['transfer', 'n1'],
    ['replace', 'n2', 'n1'],
    ['move', 'n1', first],
  ]) {
    const result = await cluster.change(...parts);
    expect(result, parts.join(' ')).toMatchObject({
      code: 4,
      stderr: expect.stringContaining('nothing to do'),
    });
  }
});

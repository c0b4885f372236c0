// Replaces one member under write load. members.e2e.test.ts covers the other membership changes.

import { afterEach, expect, test } from 'vitest';
import { ChangingCluster, untilVoters } from '../../e2e/changing-cluster.js';
import { expectEachWriteOnce, Writer } from './counting-writer.js';
import { agreedStatus, cleanUpAll, connectTo } from '../../e2e/processes.js';

afterEach(cleanUpAll);

test('replacing the leader loses and repeats no write', async () => {
  const names = ['n1', 'n2', 'n3'];
  const cluster = await ChangingCluster.begin(4, names);
  const client = await connectTo(cluster.endpoints);
  const writer = new Writer('a', await connectTo(cluster.endpoints));
  await writer.next();

  const replaced = (await agreedStatus(client)).leader ?? expect.unreachable();
  await cluster.join('n4', ['--replace', replaced]);
  expect((await cluster.endsByItself(replaced))?.stderr).toContain(`node ${replaced} was removed from the cluster`);
  await untilVoters(client, [...names.filter((name) => name !== replaced), 'n4']);
  await writer.next();

  await writer.stop();
  await expectEachWriteOnce(client, new Map([['a', writer]]));
  const { nodes } = await agreedStatus(client);
  expect(nodes).toHaveLength(3);
  expect(new Set(nodes.map(({ stateHash }) => stateHash)).size).toBe(1);
});

// Snapshots between this version and the previous release.

import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { DistantMember } from '../server/snapshots/distant-member.js';
import { agreedStatus, cleanUpAll, untilAllCaughtUp } from '../e2e/processes.js';
import { buildOf, previousRelease, releases } from './builds.js';

afterEach(cleanUpAll);

test.each([
  { side: 'receiver', oldNodes: ['n3'] },
  { side: 'sender', oldNodes: ['n1', 'n2'] },
])('a snapshot is installed over a long link if the $side runs the previous release', async ({ oldNodes }) => {
  const commandPath = join(await buildOf(releases[previousRelease]), 'bin/kvorum.js');
  const member = await DistantMember.start({
    // With small chunks, the transfer needs its window.
    chunkBytes: 16_384,
    adjustLaunch: (nodeId, launch) => (oldNodes.includes(nodeId) ? { ...launch, commandPath } : launch),
  });
  const { client, cluster } = member;
  await member.leaveBehind(async () => {
    for (let i = 0; i < 200; i++) await client.put(`k/${i}`, randomBytes(8_000));
  });
  await member.receiveSnapshot({ roundTripMs: 30 });
  expect(member.find('snapshotDelivered')?.bytesSent).toBeGreaterThan(0);
  expect(member.events.filter(({ code }) => code === 'PROTOCOL')).toEqual([]);
  await untilAllCaughtUp(cluster, client);
  const { nodes } = await agreedStatus(client);
  expect(nodes.filter(({ version }) => version === previousRelease).map(({ id }) => id)).toEqual(oldNodes);
  expect(new Set(nodes.map(({ stateHash }) => stateHash)).size).toBe(1);
});

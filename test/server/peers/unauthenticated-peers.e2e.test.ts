// An unauthenticated connection to the peer port of a running cluster learns nothing, changes nothing and
// blocks no writes. It sends member frames that are valid except for the proof.

import { readFileSync, readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import WebSocket from 'ws';
import { LocalCluster, type LocalNode } from '../../../src/local/local-cluster.js';
import { ensureLocalCertificates } from '../../../src/cli/certificates/local.js';
import { forgeOpeningMessages, forgeryKinds } from '../../../src/sim/world/attacker/forgeries.js';
import { encodePeerFrames } from '../../../src/wire/peers/codec.js';
import type { PeerFrame } from '../../../src/wire/peers/frames.js';
import { freePorts } from '../../ports.js';
import { until } from '../../waiting.js';
import {
  agreedStatus,
  connectTo,
  cleanUpAll,
  onCleanup,
  steadyLeader,
  temporaryDirectory,
  untilAllCaughtUp,
} from '../../e2e/processes.js';

afterEach(cleanUpAll);

const ids = ['n1', 'n2', 'n3'] as const;

/**
 * Sends the messages in order, and returns everything received until the node closed the connection. With
 * `tls`, presents a client certificate.
 */
async function probePeerPort(
  address: string,
  messages: readonly (readonly PeerFrame[])[],
  tls: LocalCluster['tls'],
): Promise<string> {
  const own = tls && { ca: readFileSync(tls.ca), cert: readFileSync(tls.cert), key: readFileSync(tls.key) };
  const socket = new WebSocket(`${own ? 'wss' : 'ws'}://${address}/raft`, {
    ...own,
    ...(own && { ALPNProtocols: ['kvorum-raft'] }),
  });
  const received: Buffer[] = [];
  let isOver = false;
  socket.on('message', (data: Buffer) => void received.push(data));
  socket.on('error', () => undefined);
  socket.on('close', (_code, reason) => {
    received.push(reason);
    isOver = true;
  });
  socket.on('open', () => {
    for (const frames of messages) socket.send(encodePeerFrames(frames));
  });
  await until(() => isOver, 'the node to close');
  const all = Buffer.concat(received);
  return `${all.toString('latin1')} ${all.toString('hex')}`;
}

/** The values that only members may know, starting with the cluster secret. */
function secretsIn(directory: string): string[] {
  const record = JSON.parse(readFileSync(join(directory, 'cluster.json'), 'utf8')) as {
    secret: string;
    formation: { clusterId: string; members: { instanceId: string }[] };
  };
  const { secret, formation } = record;
  return [secret, formation.clusterId, ...formation.members.map(({ instanceId }) => instanceId)];
}

function filesBelow(directory: string): string[] {
  return readdirSync(directory, { recursive: true })
    .map((name) => join(directory, String(name)))
    .filter((path) => statSync(path).isFile());
}

test.each([
  ['learns nothing, changes nothing and disrupts no member', false],
  ['is not even heard where members have certificates', true],
])('an unauthenticated connection to the peer port %s', async (_what, tls) => {
  let output = '';
  const onLine = (_nodeId: string, line: string): void => void (output += `${line}\n`);
  const cluster = new LocalCluster({
    directory: temporaryDirectory(),
    ports: await freePorts(3),
    logLevel: 'debug',
    config: steadyLeader,
    certificates: tls ? ensureLocalCertificates : undefined,
    onLine,
  });
  onCleanup(() => cluster.stopAll());
  cluster.startAll();
  const client = await connectTo(cluster.endpoints, cluster.tls);
  await untilAllCaughtUp(cluster, client);
  const nodes = Object.fromEntries(cluster.nodes.map((node) => [node.id, node]));
  const nodeOf = (id: string): LocalNode => nodes[id] ?? expect.unreachable();
  // Without a write, the nodes may agree on the bootstrap state before one has learned the leader's term.
  await client.put('key', '');
  const before = await agreedStatus(client);
  const term = Math.max(...before.nodes.map((node) => node.term ?? 0));
  const secrets = secretsIn(nodeOf('n1').dataDirectory);
  const [secret = ''] = secrets;
  const received: string[] = [];
  const visits: Promise<void>[] = [];
  let iteration = 0;
  for (let round = 0; round < 10; round++) {
    for (const to of ids) {
      const member = to === 'n1' ? 'n2' : 'n1';
      const poses = [...forgeryKinds.map((forgery) => [forgery, member] as const), ['emptyNode', 'n9'] as const];
      for (const [forgery, from] of poses) {
        const messages = forgeOpeningMessages(forgery, { from, to, term: term + 1, firstFrameIndex: iteration++ });
        visits.push(probePeerPort(nodeOf(to).address, messages, cluster.tls).then((args) => void received.push(args)));
      }
    }
    await client.put('key', String(round));
  }
  await Promise.all(visits);
  expect(received).toHaveLength(10 * ids.length * (forgeryKinds.length + 1));
  // The node sent no frame and no close reason.
  if (tls) expect(new Set(received)).toEqual(new Set([' ']));
  for (const args of received) for (const known of secrets) expect(args).not.toContain(known);
  const after = await agreedStatus(client);
  expect(after.nodes.map((node) => node.term)).toEqual(before.nodes.map((node) => node.term));
  // No forged entry reached the log of any node.
  expect(new Set(after.nodes.map((node) => node.stateHash)).size).toBe(1);
  expect((await client.get('key'))?.text()).toBe('9');
  // The secret is only in each member's bootstrap record, not in any log, store or output.
  for (const id of ids) {
    for (const path of filesBelow(nodeOf(id).dataDirectory)) {
      const bytes = readFileSync(path);
      const has = bytes.includes(secret) || bytes.includes(Buffer.from(secret, 'hex'));
      expect(has, path).toBe(path.endsWith('cluster.json'));
    }
  }
  expect(output).toContain(tls ? 'certificateRefused' : 'peer link closed');
  expect(output).not.toContain(secret);
});

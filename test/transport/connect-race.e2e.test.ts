// A member dials a peer whose kernel drops most SYNs, as during a reconnect storm.

import { Socket } from 'node:net';
import { afterEach, expect, test, vi } from 'vitest';
import { Credentials } from '../../src/certificates/credentials.js';
import { extraSocketsMax } from '../../src/transport/connect-race.js';
import type { TlsPolicy } from '../../src/transport/tls-policy.js';
import { caOf, issued } from '../certificates/helpers.js';
import { until } from '../waiting.js';
import { startNode, stopAll } from './harness.js';

const ca = caOf();
const limits = { dialTimeoutMs: 500, redialMsMax: 20 };

afterEach(async () => {
  vi.restoreAllMocks();
  await stopAll();
});

function policyOf(nodeId: string): TlsPolicy {
  const leaf = issued(ca, `node/${nodeId}`);
  const read = (source: 'ca' | 'cert' | 'key') => ({ source, text: leaf[source] });
  return {
    credentials: new Credentials({ ca: read('ca'), certificate: read('cert'), key: read('key') }, Date.now()),
    rules: { cluster: 'shop', identityByDnsName: new Map(), denyList: new Set() },
    clients: 'required',
  };
}

/** Leaves new connections unanswered, except one that starts while `pendingMax` others wait. Returns the unanswered ones. */
function dropSyns(pendingMax: number): Socket[] {
  const dropped: Socket[] = [];
  const connect = Reflect.get(Socket.prototype, 'connect') as (...args: unknown[]) => Socket;
  vi.spyOn(Socket.prototype, 'connect').mockImplementation(function (this: Socket, ...args: unknown[]) {
    if (dropped.filter(({ destroyed }) => !destroyed).length >= pendingMax) return connect.apply(this, args);
    dropped.push(Object.assign(this, { connecting: true }));
    return this;
  });
  return dropped;
}

async function startPairWithInboundLink(hasTls: boolean) {
  const node = await startNode({ limits, ...(hasTls && { tls: policyOf('n1') }) });
  const busy = await startNode(hasTls ? { tls: policyOf('n2') } : {});
  busy.network.dial('n1', node.address);
  node.network.admit(await until(() => node.handler.links('peer')[0], 'the inbound link'));
  return { node, busy };
}

test.each([false, true])('a member races its connections to a peer that is alive, with TLS %s', async (hasTls) => {
  const { node, busy } = await startPairWithInboundLink(hasTls);
  const dropped = dropSyns(3);
  node.network.dial('n2', `localhost:${busy.port}`);
  const link = await until(() => node.handler.links('dialed')[0], 'the outbound link');
  expect(node.network.getIdentity(link)?.name).toBe(hasTls ? 'n2' : undefined);
  node.network.send(link, Buffer.from('vote'));
  await until(() => [...busy.handler.messages.values()].flat().includes('vote'), 'the message');
  expect(dropped.every(({ destroyed }) => destroyed)).toBe(true);
});

test('a race has few sockets at a time, and leaves none when dialing stops', async () => {
  const { node, busy } = await startPairWithInboundLink(false);
  const dropped = dropSyns(extraSocketsMax + 1);
  node.network.dial('n2', busy.address);
  await until(() => dropped.length > 2 * extraSocketsMax, 'many connections');
  node.network.stopDialing('n2');
  expect(node.handler.links('dialed')).toEqual([]);
  expect(dropped.every(({ destroyed }) => destroyed)).toBe(true);
});

test('a peer that shows no sign of life gets one connection at a time', async () => {
  const [node, silent] = [await startNode({ limits }), await startNode()];
  const dropped = dropSyns(Infinity);
  node.network.dial('n2', silent.address);
  await until(() => node.handler.unreachable.length >= 2, 'two attempts');
  expect(dropped.length).toBeLessThanOrEqual(node.handler.unreachable.length + 1);
});

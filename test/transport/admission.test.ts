// Admission control: the decision logic alone, against a simple model, and with real sockets.

import * as fc from 'fast-check';
import { afterEach, describe, expect, it } from 'vitest';
import type { RemoteOrigin, ConnectionSlotUsage } from '../../src/base/env.js';
import { Admission, toOrigin, type AdmissionLimits } from '../../src/transport/admission.js';
import { waitTimeoutMs, until } from '../waiting.js';
import { openClient, openSocket, startNode, stopAll, type RawSocket } from './harness.js';

afterEach(stopAll);

const limits: AdmissionLimits = { unauthenticatedMax: 3, clientsMax: 4, addressClientsMax: 2, membersMax: 2 };
const from = (address: string, isLocal = false): RemoteOrigin => ({ address, isLocal });
const here = from('127.0.0.1', true);

describe('a client at the limit', () => {
  const usages: readonly ConnectionSlotUsage[] = [
    { client: 'user', activity: 'quiet' },
    { client: 'anonymous', activity: 'busy' },
    { client: 'none', activity: 'busy' },
    { client: 'user', activity: 'idle' },
    { client: 'none', activity: 'quiet' },
    { client: 'anonymous', activity: 'idle' },
  ];
  const fill = (addressOf: (at: number) => RemoteOrigin): Admission<number> => {
    const admission = new Admission<number>({ ...limits, clientsMax: 6, addressClientsMax: 3 });
    for (const [at, usage] of usages.entries()) {
      admission.accept(at, addressOf(at));
      admission.admit(at, 'client', () => usage);
    }
    return admission;
  };

  it('evicts those without credentials or idle, and never an active user', () => {
    const admission = fill(() => here);
    expect(usages.map(() => admission.evictClient(here))).toEqual([4, 5, 3, 2, undefined, undefined]);
  });

  it('of its address evicts one of that address', () => {
    expect(fill((at) => from(at < 3 ? 'a' : 'b')).evictClient(from('a'))).toBe(2);
  });
});

describe('an unauthenticated connection', () => {
  it('is evicted for a new one if it has been idle longest', () => {
    const admission = new Admission<string>(limits);
    for (const name of ['a', 'b', 'c']) expect(admission.accept(name, here)).toBeUndefined();
    admission.markActive('a');
    expect(admission.accept('d', here)).toBe('b');
    expect(admission.accept('e', here)).toBe('c');
    expect(admission.accept('f', here)).toBe('a');
  });

  it('is evicted before those from addresses with fewer connections', () => {
    const admission = new Admission<string>(limits);
    admission.accept('only one', from('10.0.0.1'));
    admission.accept('x1', from('10.0.0.2'));
    expect(admission.accept('x2', from('10.0.0.2'))).toBeUndefined();
    expect(admission.accept('x3', from('10.0.0.2'))).toBe('x1');
    expect(admission.accept('x4', from('10.0.0.2'))).toBe('x2');
    expect(admission.accept('other', from('10.0.0.3'))).toBe('x3');
  });

  it('cannot take a client or member slot, and those pools are separate too', () => {
    const admission = new Admission<string>(limits);
    const admit = (name: string, kind: 'client' | 'member'): unknown => {
      admission.accept(name, here);
      return admission.admit(name, kind);
    };
    for (const name of ['c1', 'c2', 'c3', 'c4']) expect(admit(name, 'client')).toBeUndefined();
    expect(admit('c5', 'client')).toBe('full');
    expect(admit('m1', 'member')).toBeUndefined();
    expect(admit('m2', 'member')).toBeUndefined();
    expect([admission.count('client'), admission.count('member'), admission.unauthenticatedCount]).toEqual([4, 2, 1]);
    for (let i = 0; i < 20; i++) admission.accept(`s${i}`, here);
    expect([admission.count('client'), admission.count('member'), admission.unauthenticatedCount]).toEqual([4, 2, 3]);
    // A member link above the limit stays evictable.
    expect(admit('m3', 'member')).toBeUndefined();
    expect([admission.count('member'), admission.unauthenticatedCount]).toEqual([2, 3]);
  });

  it('is not admitted above the per-address client limit, except from loopback', () => {
    const admission = new Admission<string>(limits);
    const admit = (name: string, origin: RemoteOrigin): unknown => {
      admission.accept(name, origin);
      return admission.admit(name, 'client');
    };
    expect([admit('a', from('x')), admit('b', from('x')), admit('c', from('x'))]).toEqual([
      undefined,
      undefined,
      'address',
    ]);
    expect([admit('d', here), admit('e', here), admit('f', here)]).toEqual([undefined, undefined, 'full']);
    admission.remove('a');
    expect(admission.admit('c', 'client')).toBeUndefined();
  });

  it('is what a closing connection counts as', () => {
    const admission = new Admission<string>(limits);
    admission.accept('client', here);
    admission.admit('client', 'client');
    for (const name of ['a', 'b', 'c']) admission.accept(name, here);
    expect(admission.release('client')).toBe('a');
    expect([admission.count('client'), admission.unauthenticatedCount]).toEqual([0, 3]);
    admission.remove('client');
    admission.remove('client');
    expect(admission.unauthenticatedCount).toBe(2);
  });
});

describe('under random arrivals and departures', () => {
  const step = fc.record({
    what: fc.constantFrom('arrive', 'touch', 'client', 'member', 'release', 'leave', 'shed'),
    id: fc.nat(12),
    address: fc.constantFrom('127.0.0.1', '10.0.0.1', '10.0.0.2'),
  });

  it('no limit is exceeded, and each eviction is reported once', async () => {
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 80 }), (steps) => {
        const admission = new Admission<number>(limits);
        const kinds = new Map<number, { kind: string; address: string }>();
        const gone = (id: number | undefined): void => {
          if (id === undefined) return;
          expect(kinds.get(id)?.kind).toBe('unauthenticated');
          kinds.delete(id);
        };
        for (const { what, id, address } of steps) {
          const known = kinds.get(id);
          if (what === 'arrive' && known === undefined) {
            kinds.set(id, { kind: 'unauthenticated', address });
            gone(admission.accept(id, toOrigin(address)));
          } else if (what === 'touch') admission.markActive(id);
          else if (what === 'client' || what === 'member') {
            const before = admission.count(what);
            admission.admit(id, what);
            if (admission.count(what) > before && known !== undefined) kinds.set(id, { ...known, kind: what });
          } else if (what === 'release') {
            if (known !== undefined && known.kind !== 'unauthenticated')
              kinds.set(id, { ...known, kind: 'unauthenticated' });
            gone(admission.release(id));
          } else if (what === 'leave') {
            admission.remove(id);
            kinds.delete(id);
          } else if (what === 'shed') gone(admission.evictUnauthenticated());
          const count = (kind: string, of?: string): number =>
            [...kinds.values()].filter((each) => each.kind === kind && (of ?? each.address) === each.address).length;
          expect(admission.unauthenticatedCount).toBe(count('unauthenticated'));
          expect([admission.count('client'), admission.count('member')]).toEqual([count('client'), count('member')]);
          expect(count('unauthenticated')).toBeLessThanOrEqual(limits.unauthenticatedMax);
          expect(count('client')).toBeLessThanOrEqual(limits.clientsMax);
          expect(count('member')).toBeLessThanOrEqual(limits.membersMax);
          for (const other of ['10.0.0.1', '10.0.0.2']) {
            expect(count('client', other)).toBeLessThanOrEqual(limits.addressClientsMax);
          }
        }
      }),
    );
  });
});

describe('an address', () => {
  it.each([
    ['127.0.0.1', '127.0.0.1', true],
    ['::ffff:127.0.0.1', '127.0.0.1', true],
    ['::ffff:10.1.2.3', '10.1.2.3', false],
    ['10.1.2.3', '10.1.2.3', false],
    ['::1', '0:0:0:0::/64', true],
    ['2001:db8:1:2:3:4:5:6', '2001:db8:1:2::/64', false],
    ['2001:db8:1:2::9', '2001:db8:1:2::/64', false],
    ['2001:db8::9', '2001:db8:0:0::/64', false],
    ['fe80::1%eth0', 'fe80:0:0:0::/64', false],
  ])('%s counts as %s', (remote, address, isLocal) => {
    expect(toOrigin(remote)).toEqual({ address, isLocal });
  });
});

describe('with real sockets', () => {
  it('idle connections are evicted for ones that authenticate', async () => {
    // No connection times out during the test.
    const node = await startNode({
      limits: { unauthenticatedMax: 4, clientsMax: 3, httpTimeoutMs: 2 * waitTimeoutMs },
    });
    const silent: RawSocket[] = [];
    for (let i = 0; i < 20; i++) silent.push(await openSocket(node.port));
    await until(() => silent.filter((each) => each.isClosed()).length === 16, 'the oldest to be closed');
    expect(silent.slice(16).some((each) => each.isClosed())).toBe(false);
    const client = await openClient(node.address);
    const [link = 0] = node.handler.links('client');
    expect(node.network.admit(link)).toBeUndefined();
    for (let i = 0; i < 20; i++) silent.push(await openSocket(node.port));
    await until(() => silent.filter((each) => each.isClosed()).length === 36, 'the oldest to be closed');
    expect(client.closed).toBeUndefined();
    client.webSocket.send(Buffer.from('hello'));
    await until(() => node.handler.received(link).length === 1, 'the message');
  });

  it('a client above the limit gets an error until another one closes', async () => {
    const node = await startNode({ limits: { clientsMax: 1 } });
    const first = await openClient(node.address);
    await openClient(node.address);
    const [one = 0, two = 0] = node.handler.links('client');
    expect(node.network.admit(one)).toBeUndefined();
    expect(node.network.admit(two)).toMatchObject({
      code: 'OVERLOADED',
      message: expect.stringMatching(/limit of 1 clients.*ulimit -n/) as string,
    });
    first.webSocket.close();
    await until(() => node.network.admit(two) === undefined, 'the place');
  });

  it('a connection closed by this node frees its slot without waiting for the remote side', async () => {
    const node = await startNode({ limits: { clientsMax: 1, unauthenticatedMax: 2 } });
    const first = await openSocket(node.port);
    first.socket.write(
      'GET /client HTTP/1.1\r\nhost: x\r\nupgrade: websocket\r\nconnection: upgrade\r\n' +
        'sec-websocket-version: 13\r\nsec-websocket-key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n',
    );
    await until(() => node.handler.links('client').length === 1, 'the link');
    const [one = 0] = node.handler.links('client');
    node.network.admit(one);
    node.close(one, 'no more');
    await openClient(node.address);
    expect(node.network.admit(node.handler.links('client')[1] ?? 0)).toBeUndefined();
    for (let i = 0; i < 3; i++) await openSocket(node.port);
    await until(first.isClosed, 'the end of the one that does not answer the close');
  });
});

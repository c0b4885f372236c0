// Tests faults on single routes (clogged, throttled, half-open, lossy, flapping) and the named partition
// topologies.

import { describe, expect, it } from 'vitest';
import type { LinkId, Network, NetworkHandler } from '../../src/base/env.js';
import { Prng } from '../../src/base/prng.js';
import type { NetworkFault, Route } from '../../src/sim/plan/faults.js';
import { NetworkFaults } from '../../src/sim/run/network-faults.js';
import {
  isolateNode,
  isolateLeaderFromClients,
  topologyRoutes,
  uniformSizePartition,
  routesBetween,
} from '../../src/sim/plan/topologies.js';
import { Scheduler } from '../../src/sim/world/scheduler.js';
import { VirtualNetwork } from '../../src/sim/world/network/network.js';
import type { VirtualProcess } from '../../src/sim/world/machine/process.js';
import { processOn, runFor } from './world.js';

const calm = { latencyUsMin: 100, latencyUsMean: 1, loss: 0, duplication: 0, reordering: 0 };
const there: Route = ['a', 'b'];
const back: Route = ['b', 'a'];

class Host {
  readonly process: VirtualProcess;
  readonly network: Network;
  /** The first byte and arrival time of each message. */
  readonly received: (readonly [first: number, atUs: number])[] = [];
  readonly messages: string[] = [];
  outbound: LinkId | undefined;
  inbound: LinkId | undefined;

  constructor(world: VirtualNetwork, name: string, ordinal: number) {
    this.process = processOn(world.scheduler, name, ordinal);
    const handler: NetworkHandler = {
      onPeerDialed: (link) => {
        this.outbound = link;
        this.messages.push('dialed');
      },
      onPeerUnreachable: () => undefined,
      onPeerAccepted: (link) => (this.inbound = link),
      onClientAccepted: () => undefined,
      onClientDrained: () => undefined,
      onMessage: (_link, message) => this.received.push([message[0] ?? 0, world.scheduler.nowUs]),
      onClosed: () => this.messages.push('closed'),
    };
    this.network = world.attachNode(
      this.process,
      `${name}:1`,
      () => handler,
      () => undefined,
    );
  }

  send(first: number, length = 1): boolean {
    const message = new Uint8Array(length);
    message[0] = first;
    return this.outbound !== undefined && this.network.send(this.outbound, message);
  }

  get firsts(): number[] {
    return this.received.map(([first]) => first);
  }
}

function build() {
  const scheduler = new Scheduler();
  const network = new VirtualNetwork(scheduler, 1, 'tcp', { ...calm });
  const a = new Host(network, 'a', 1);
  const b = new Host(network, 'b', 2);
  a.network.dial('b', 'b:1');
  runFor(scheduler, 100_000);
  const log: string[] = [];
  const faults = new NetworkFaults({
    scheduler,
    network,
    machines: [],
    baseline: calm,
    log: (what) => log.push(what),
    leader: () => undefined,
  });
  /** Starts a fault that lasts `forMs`. */
  const begin = (forMs: number, fault: (atMs: number, untilMs: number) => NetworkFault): void => {
    const atMs = scheduler.nowUs / 1000;
    faults.inject(fault(atMs, atMs + forMs));
  };
  return { scheduler, network, a, b, faults, begin };
}

describe('routes', () => {
  it('that are clogged deliver in one burst, in order, and no link breaks', () => {
    const { scheduler, a, b, begin } = build();
    begin(8_000, (atMs, untilMs) => ({ kind: 'clog', atMs, untilMs, ways: [there] }));
    for (const i of [1, 2, 3]) {
      a.send(i);
      runFor(scheduler, 2_000_000);
    }
    expect(b.received).toEqual([]);
    runFor(scheduler, 2_100_000);
    expect(b.firsts).toEqual([1, 2, 3]);
    const times = b.received.map(([, atUs]) => atUs);
    expect(Math.max(...times) - Math.min(...times)).toBeLessThan(1_000);
    expect(a.messages).toEqual(['dialed']);
  });

  it('that are throttled delay messages by their size, and reject a send when the buffer is full', () => {
    const { scheduler, a, b, begin } = build();
    const width = { bytesPerSecond: 10_000, bufferBytesMax: 6_000 };
    begin(10_000, (atMs, untilMs) => ({ kind: 'throttle', atMs, untilMs, ways: [there], ...width }));
    const sentUs = scheduler.nowUs;
    expect([a.send(1, 2_000), a.send(2, 2_000), a.send(3, 4_000)]).toEqual([true, true, false]);
    runFor(scheduler, 1_000_000);
    const tookMs = b.received.map(([, atUs]) => Math.round((atUs - sentUs) / 1000));
    expect(b.firsts).toEqual([1, 2]);
    expect(tookMs).toEqual([200, 400]);
    runFor(scheduler, 10_000_000);
    expect(a.send(4, 4_000_000)).toBe(true);
    runFor(scheduler, 2_000);
    expect(b.firsts).toEqual([1, 2, 4]);
  });

  it('that are half-open silently drop everything until the link breaks', () => {
    const { scheduler, a, b, begin } = build();
    begin(20_000, (atMs, untilMs) => ({ kind: 'halfOpen', atMs, untilMs, ways: [there] }));
    for (let i = 0; i < 10; i++) {
      expect(a.send(i)).toBe(true);
      runFor(scheduler, 1_000_000);
    }
    expect(b.received).toEqual([]);
    expect(a.messages).toEqual(['dialed']);
    // The other direction of the link still works.
    b.network.send(b.inbound ?? 0, new Uint8Array([7]));
    runFor(scheduler, 10_000);
    expect(a.firsts).toEqual([7]);
    runFor(scheduler, 12_000_000);
    expect(a.messages).toEqual(['dialed', 'closed', 'dialed']);
    a.send(9);
    runFor(scheduler, 10_000);
    expect(b.firsts).toEqual([9]);
  });

  it('that are reset lose messages in flight and are redialed', () => {
    const { scheduler, a, faults } = build();
    faults.inject({ kind: 'reset', atMs: 0, ways: [back] });
    runFor(scheduler, 3_000_000);
    expect(a.messages).toEqual(['dialed', 'closed', 'dialed']);
  });

  it('that are lossy do not affect other routes', () => {
    const { scheduler, network, begin } = build();
    const worse = { loss: 0.5, duplication: 0, reordering: 0, latencyFactor: 10 };
    begin(1_000, (atMs, untilMs) => ({ kind: 'conditions', atMs, untilMs, ways: [there], ...worse }));
    expect(network.routeBetween(...there).conditions).toMatchObject({ loss: 0.5, latencyUsMin: 1_000 });
    expect(network.routeBetween(...back).conditions).toBeUndefined();
    expect(network.conditions.loss).toBe(0);
    runFor(scheduler, 1_000_000);
    expect(network.routeBetween(...there).conditions).toBeUndefined();
  });

  it('that flap alternate between cut and open, and end open', () => {
    const { scheduler, network, begin } = build();
    const rhythm = { periodMs: 1_000, shutMs: 300 };
    begin(2_600, (atMs, untilMs) => ({ kind: 'flap', atMs, untilMs, ways: [there], ...rhythm }));
    const seen = Array.from({ length: 30 }, () => {
      const isShut = network.isBlocked('a', 'b');
      runFor(scheduler, 100_000);
      return isShut ? 1 : 0;
    });
    const period = [1, 1, 1, 0, 0, 0, 0, 0, 0, 0];
    expect(seen).toEqual([...period, ...period, ...period]);
    expect(network.isBlocked('a', 'b')).toBe(false);
  });

  it('recover from every fault on healing', () => {
    const { scheduler, network, a, b, faults, begin } = build();
    const span = { atMs: 0, untilMs: 1e9, ways: [there, back] };
    begin(0, () => ({ kind: 'cut', ...span }));
    begin(0, () => ({ kind: 'clog', ...span }));
    begin(0, () => ({ kind: 'halfOpen', ...span }));
    begin(0, () => ({ kind: 'throttle', ...span, bytesPerSecond: 1, bufferBytesMax: 1 }));
    begin(0, () => ({ kind: 'flap', ...span, periodMs: 500, shutMs: 400 }));
    const storm = { loss: 1, duplication: 1, reordering: 1, latencyFactor: 100 };
    begin(0, () => ({ kind: 'conditions', atMs: 0, untilMs: 1e9, ...storm }));
    runFor(scheduler, 1_000_000);
    faults.heal();
    runFor(scheduler, 3_000_000);
    expect(network.conditions).toEqual(calm);
    expect(a.send(5, 100_000)).toBe(true);
    runFor(scheduler, 10_000);
    expect(b.firsts).toEqual([5]);
  });
});

describe('topologies', () => {
  const nodes = ['n1', 'n2', 'n3', 'n4', 'n5'];
  const openWays = (ways: readonly Route[]): string[] => {
    const cut = new Set(ways.map(([from, to]) => `${from}>${to}`));
    return routesBetween(nodes, nodes)
      .map(([from, to]) => `${from}>${to}`)
      .filter((way, i, all) => all.indexOf(way) === i && !cut.has(way));
  };
  /** The number of peers that each node can reach, ascending. */
  const degrees = (ways: readonly Route[]): number[] => {
    const open = openWays(ways);
    return nodes.map((name) => open.filter((way) => way.startsWith(`${name}>`)).length).sort((a, b) => a - b);
  };

  it('match their names', () => {
    for (let seed = 1; seed <= 20; seed++) {
      const random = new Prng(seed);
      expect(degrees(topologyRoutes(random, 'star', nodes))).toEqual([1, 1, 1, 1, 4]);
      expect(degrees(topologyRoutes(random, 'ring', nodes))).toEqual([2, 2, 2, 2, 2]);
      expect(degrees(topologyRoutes(random, 'chain', nodes))).toEqual([1, 1, 2, 2, 2]);
      expect(degrees(topologyRoutes(random, 'bridge', nodes))).toEqual([2, 2, 2, 2, 4]);
      expect(degrees(isolateNode('n2', nodes))).toEqual([0, 3, 3, 3, 3]);
      const [smallest, ...others] = degrees(uniformSizePartition(random, nodes));
      expect(smallest === 0 ? others : [smallest, ...others]).toEqual(smallest === 0 ? [3, 3, 3, 3] : [1, 1, 2, 2, 2]);
    }
  });

  it('leave the leader its followers when only clients are cut off', () => {
    const ways = isolateLeaderFromClients(new Prng(3), { nodes, clients: ['c1', 'c2', 'c3', 'c4'] });
    expect(ways.length).toBeGreaterThan(0);
    for (const way of ways) expect(way.filter((host) => host === 'leader' || host.startsWith('c'))).toEqual(way);
  });
});

// The network of a chaos run: one proxy from each node, load process and program to each other node. A fault is a rule
// about directed pairs, and the effects of concurrent rules combine. A link that no rule matches is
// unaffected.

import { Prng } from '../base/prng.js';
import { unimpairedTraffic, Proxy, type TrafficShape } from '../local/proxy.js';

export interface LinkNode {
  readonly id: string;
  /** host:port */
  readonly address: string;
}

/** An active network fault. */
export interface LinkRule {
  /** What happens to bytes that `from` sends to `to`, or `undefined` if this fault does not affect them. */
  trafficShape?(from: string, to: string): Partial<TrafficShape> | undefined;
  /** Whether new connections from `from` to `to` are refused. */
  refusesConnection?(from: string, to: string): boolean;
  /** Set if `trafficShape` does not apply to the proxies that the programs share. */
  readonly sparesSharedProxies?: boolean;
  /** Set if `trafficShape` knows those proxies as `sharedProgramDialerId`, and not by the ID of every program. */
  readonly namesSharedProxies?: boolean;
}

interface Link {
  /** The dialer. */
  readonly from: string;
  readonly to: string;
  readonly proxy: Proxy;
  address: string;
}

/** The dialer ID of a proxy that all members share, so that the real dialer is unknown. */
export const wildcardDialerId = '*';

/**
 * The dialer ID of the proxies that nodes advertise to the user's programs. They suffer the faults of every
 * program, so a program gains nothing by leaving its own endpoints for them.
 */
export const sharedProgramDialerId = '*programs';

export class ProxiedLinks {
  private readonly programIds: readonly string[];
  private readonly links: Link[] = [];
  private readonly rules = new Set<LinkRule>();

  /**
   * Creates a proxy from each of `dialers` to every other node. Dialers are load processes, and also nodes if
   * peer links are proxied. `programIds` are the dialers that `sharedProgramDialerId` stands for. `roundTripMs` lies
   * between the nodes, under every fault. No port is open until `listen`.
   */
  constructor(
    nodes: readonly LinkNode[],
    dialers: readonly string[],
    seed: number,
    programIds: readonly string[] = [],
    roundTripMs = 0,
  ) {
    this.programIds = programIds;
    const prng = new Prng(seed);
    for (const from of dialers) {
      const isNode = from === wildcardDialerId || nodes.some(({ id }) => id === from);
      const distance = { roundTripMs: isNode ? roundTripMs : 0 };
      for (const { id, address } of nodes) {
        if (id === from) continue;
        const proxy = new Proxy(parseAddress(address), new Prng(prng.uint32()), distance);
        this.links.push({ from, to: id, proxy, address: '' });
      }
    }
  }

  async listen(): Promise<void> {
    for (const link of this.links) link.address = `127.0.0.1:${await link.proxy.listen()}`;
  }

  /** The address at which `from` reaches `to`. Throws if the pair has no proxy. */
  addressSeenBy(from: string, to: string): string {
    const link = this.links.find((candidate) => candidate.from === from && candidate.to === to);
    if (link === undefined) throw new Error(`there is no proxy from ${from} to ${to}`);
    return link.address;
  }

  /** How many connections `from` has opened so far. */
  dialCount(from: string): number {
    return this.links.reduce((count, link) => count + (link.from === from ? link.proxy.dialCount : 0), 0);
  }

  /** Whether a program has an open connection. Once it has dialed, any connection to a shared proxy may be its own. */
  isConnected(programId: string): boolean {
    const isOpen = (dialer: string): boolean =>
      this.links.some(({ from, proxy }) => from === dialer && proxy.openConnectionCount > 0);
    return isOpen(programId) || (this.dialCount(programId) > 0 && isOpen(sharedProgramDialerId));
  }

  /** The programs that run during the faults, and the proxies that they share. */
  get programDialerIds(): string[] {
    return [...this.programIds, sharedProgramDialerId];
  }

  /** Whether the proxies of a dialer hold or delay bytes that it has sent, or that it is to receive. */
  hasQueuedBytes(dialerId: string, direction: 'requests' | 'responses'): boolean {
    const proxyDirection = direction === 'requests' ? 'forward' : 'backward';
    return this.links.some(({ from, proxy }) => from === dialerId && proxy.hasQueuedBytes(proxyDirection));
  }

  /** Adds a rule, or applies it again after its effects have changed. */
  addRule(rule: LinkRule): void {
    this.rules.add(rule);
    this.applyRules();
  }

  removeRule(rule: LinkRule): void {
    if (this.rules.delete(rule)) this.applyRules();
  }

  /** Removes all rules. */
  heal(): void {
    this.rules.clear();
    this.applyRules();
  }

  /** Resets the connections of the matching pairs and returns their number. */
  resetConnections(touches: (from: string, to: string) => boolean): number {
    let count = 0;
    for (const { from, to, proxy } of this.links) {
      if (!touches(from, to)) continue;
      count += proxy.openConnectionCount;
      proxy.resetAll();
    }
    return count;
  }

  close(): void {
    for (const { proxy } of this.links) proxy.close();
  }

  private applyRules(): void {
    for (const { from, to, proxy } of this.links) {
      const dialers = from === sharedProgramDialerId ? this.programIds : [from];
      proxy.setRefusing([...this.rules].some((rule) => dialers.some((dialer) => rule.refusesConnection?.(dialer, to))));
      if (from !== wildcardDialerId) proxy.setTrafficShapes(...this.trafficShapesOfLink(from, dialers, to));
      else proxy.setTrafficShapes(this.leastImpairedShape(to, 'arriving'), this.leastImpairedShape(to, 'leaving'));
    }
  }

  /** The shapes towards the node and back. `dialers` are those that `from` stands for. */
  private trafficShapesOfLink(from: string, dialers: readonly string[], to: string): [TrafficShape, TrafficShape] {
    const rules = [...this.rules].filter((rule) => from !== sharedProgramDialerId || rule.sparesSharedProxies !== true);
    let [forward, backward] = [unimpairedTraffic, unimpairedTraffic];
    for (const rule of rules) {
      const ids = rule.namesSharedProxies === true ? [from] : dialers;
      forward = combineTrafficShapes(forward, findEffect(rule, ids, [to]));
      backward = combineTrafficShapes(backward, findEffect(rule, [to], ids));
    }
    return [forward, backward];
  }

  /**
   * The mildest of the flows between this node and the others. A shared proxy uses it because it cannot
   * identify the dialer.
   */
  private leastImpairedShape(node: string, direction: 'arriving' | 'leaving'): TrafficShape {
    const others = new Set(this.links.map(({ to }) => to));
    others.delete(node);
    const flows = [...others].map((other) =>
      direction === 'arriving' ? this.trafficShapeBetween(other, node) : this.trafficShapeBetween(node, other),
    );
    const [first = unimpairedTraffic, ...more] = flows;
    return more.reduce(
      (mild, flow) => (modesBySeverity.indexOf(flow.mode) < modesBySeverity.indexOf(mild.mode) ? flow : mild),
      first,
    );
  }

  private trafficShapeBetween(from: string, to: string): TrafficShape {
    return [...this.rules]
      .map((rule) => findEffect(rule, [from], [to]))
      .reduce<TrafficShape>(combineTrafficShapes, unimpairedTraffic);
  }
}

/** The effect of a rule on the first of the pairs that it affects, so that it counts once. */
function findEffect(rule: LinkRule, senders: readonly string[], receivers: readonly string[]): Partial<TrafficShape> {
  return senders.flatMap((from) => receivers.flatMap((to) => rule.trafficShape?.(from, to) ?? []))[0] ?? {};
}

const modesBySeverity: readonly TrafficShape['mode'][] = ['pass', 'hold', 'drop'];

function combineTrafficShapes(flow: TrafficShape, more: Partial<TrafficShape>): TrafficShape {
  const mode =
    modesBySeverity[Math.max(modesBySeverity.indexOf(flow.mode), modesBySeverity.indexOf(more.mode ?? 'pass'))] ??
    'pass';
  return {
    mode,
    delayMs: flow.delayMs + (more.delayMs ?? 0),
    lossProbability: Math.max(flow.lossProbability, more.lossProbability ?? 0),
    bytesPerSecond: Math.min(flow.bytesPerSecond, more.bytesPerSecond ?? Number.POSITIVE_INFINITY),
  };
}

function parseAddress(address: string): { host: string; port: number } {
  const colon = address.lastIndexOf(':');
  return { host: address.slice(0, colon).replace(/^\[|\]$/g, ''), port: Number(address.slice(colon + 1)) };
}

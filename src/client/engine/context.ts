// What the parts of one engine share: the outside, the limits, the timers, who owns which link, and the
// cluster that the client belongs to, with its origins. No behaviour beyond drawing numbers, comparing
// origins and keeping the table of links, which is bounded by the number of addresses.

import { Prng } from '../../base/prng.js';
import type { Revision } from '../../kv/commands.js';
import type { ServerHello } from '../../wire/clients/answers.js';
import type { ClientEnv, LinkId } from './env.js';
import type { ClientLimits } from './limits.js';
import { TimerQueue } from './timer-queue.js';

/** Whoever opened a link hears of it. */
export interface LinkOwner {
  linkOpened(): void;
  linkMessage(message: Uint8Array): void;
  linkClosed(reason: string, isDenied: boolean): void;
}

export class EngineContext {
  readonly env: ClientEnv;
  readonly limits: ClientLimits;
  readonly alarms: TimerQueue;
  /** Links that were opened and have not been closed, by either side. */
  readonly links = new Map<LinkId, LinkOwner>();
  /** Set by the first node that answers; changed only when the cluster was restored from a backup. */
  clusterId: string | undefined = undefined;
  readonly lineage = new Lineage();
  private readonly random: Prng;
  private lastRequestId = 0;

  constructor(env: ClientEnv, limits: ClientLimits) {
    this.env = env;
    this.limits = limits;
    this.alarms = new TimerQueue(env.clock, env.timers);
    const seed = env.entropy.bytes(4);
    this.random = new Prng(new DataView(seed.buffer, seed.byteOffset, 4).getUint32(0));
  }

  open(address: string, owner: LinkOwner): LinkId {
    const link = this.env.network.open(address);
    this.links.set(link, owner);
    return link;
  }

  close(link: LinkId, reason: string): void {
    if (this.links.delete(link)) this.env.network.close(link, reason);
  }

  nextRequestId(): number {
    return ++this.lastRequestId;
  }

  /** Exponential back-off with full jitter: `min` .. `min * 2^failures`, at most `max` milliseconds. */
  backOffMs(failures: number, min: number, max: number): number {
    return this.between(min, Math.min(max, min * 2 ** Math.min(failures, 30)));
  }

  /** A number drawn from `min` .. `max`. */
  between(min: number, max: number): number {
    return min + this.random.fraction() * (max - min);
  }
}

/** Clusters of the past that are remembered; the oldest is forgotten first. */
const earlierMax = 64;

type Origin = Pick<ServerHello, 'clusterId' | 'earlierIds' | 'compactedRevision'>;

/**
 * Which clusters a client's own one comes from, so that it can follow to the restore of another backup when
 * the first was the wrong one. Must never lead back to a cluster that was left, nor to one that has revisions
 * which the client knows from elsewhere.
 */
export class Lineage {
  /** Clusters that were left, and those that a cluster of this client was restored from. */
  private readonly earlier = new Set<string>();
  /** The highest that a cluster of this client has named. */
  private compactedRevision: Revision = 0;

  /** Whether the client's cluster is a restored one. */
  get isRestored(): boolean {
    return this.earlier.size > 0;
  }

  /** A node of the client's cluster has greeted. */
  accepted({ earlierIds = [], compactedRevision = 0 }: Origin): void {
    for (const clusterId of earlierIds) this.left(clusterId);
    this.compactedRevision = Math.max(this.compactedRevision, compactedRevision);
  }

  /** The cluster is of the past. */
  left(clusterId: string): void {
    this.earlier.add(clusterId);
    const [oldest = ''] = this.earlier;
    if (this.earlier.size > earlierMax) this.earlier.delete(oldest);
  }

  /**
   * Whether another cluster is a later one of the same origin. Neither of two such knows of the other, so it
   * must show: all that the client has seen is compacted there. Then watches get a resync, and no condition
   * holds by chance.
   */
  isLaterSibling({ clusterId, earlierIds = [], compactedRevision = 0 }: Origin, seen: Revision): boolean {
    if (this.earlier.has(clusterId) || !earlierIds.some((id) => this.earlier.has(id))) return false;
    return compactedRevision > Math.max(seen, this.compactedRevision);
  }
}

// State shared by the parts of one client engine: environment, limits, timers, the owner of each open socket
// (link), and the id of the client's cluster with those of the clusters it was restored from. The number of
// addresses bounds the number of links.

import { exponentialBackoffMs } from '../../base/backoff.js';
import { Prng } from '../../base/prng.js';
import type { Revision } from '../../kv/commands.js';
import type { ServerHello } from '../../wire/clients/responses.js';
import type { ClientEnv, LinkId } from './env.js';
import { resolveLimits, type ClientLimits } from './limits.js';
import { TimerQueue } from './timer-queue.js';

/** Receives the events of a link that it opened. */
export interface LinkOwner {
  linkOpened(): void;
  linkMessage(message: Uint8Array): void;
  linkProgressed?(): void;
  linkClosed(reason: string, isDenied: boolean): void;
}

export class EngineContext {
  readonly env: ClientEnv;
  readonly limits: ClientLimits;
  /** The limits that the program has set. */
  readonly givenLimits: Partial<ClientLimits>;
  readonly timerQueue: TimerQueue;
  /** Links that were opened and have not been closed, by either side. */
  readonly ownersByLink = new Map<LinkId, LinkOwner>();
  /** Set by the first node that responds; changes only when the cluster is restored from a backup. */
  clusterId: string | undefined = undefined;
  readonly restoreLineage = new RestoreLineage();
  private readonly random: Prng;
  private lastRequestId = 0;

  constructor(env: ClientEnv, givenLimits: Partial<ClientLimits> = {}) {
    this.env = env;
    this.limits = resolveLimits(givenLimits);
    this.givenLimits = { ...givenLimits };
    this.timerQueue = new TimerQueue(env.clock, env.timers);
    const seed = env.entropy.bytes(4);
    this.random = new Prng(new DataView(seed.buffer, seed.byteOffset, 4).getUint32(0));
  }

  openLink(address: string, owner: LinkOwner): LinkId {
    const link = this.env.network.open(address);
    this.ownersByLink.set(link, owner);
    return link;
  }

  closeLink(link: LinkId, reason: string): void {
    if (this.ownersByLink.delete(link)) this.env.network.close(link, reason);
  }

  nextRequestId(): number {
    return ++this.lastRequestId;
  }

  /** Exponential back-off with full jitter: `min` .. `min * 2^failures`, at most `max` milliseconds. */
  jitteredBackoffMs(failures: number, min: number, max: number): number {
    return this.randomBetween(min, exponentialBackoffMs(failures, min, max));
  }

  /** A random number in `min` .. `max`. */
  randomBetween(min: number, max: number): number {
    return min + this.random.fraction() * (max - min);
  }
}

/** How many earlier cluster ids are remembered; the oldest is dropped first. */
const supersededClusterIdsMax = 64;

type ClusterOrigin = Pick<ServerHello, 'clusterId' | 'earlierIds' | 'compactedRevision'>;

/**
 * Records the clusters from which the client's cluster was restored. This lets the client follow a second
 * restore when the first one used the wrong backup. The client must never return to a cluster that it has
 * left, nor move to one that reuses revisions it has already seen.
 */
export class RestoreLineage {
  /** The ids of the clusters that the client has left, and of those from which its clusters were restored. */
  private readonly supersededClusterIds = new Set<string>();
  /** The highest compacted revision that any of this client's clusters has reported. */
  private compactedRevision: Revision = 0;

  /** Whether the client's cluster is a restored one. */
  get isRestored(): boolean {
    return this.supersededClusterIds.size > 0;
  }

  /** Records the hello of a node of the client's cluster. */
  recordHello({ earlierIds = [], compactedRevision = 0 }: ClusterOrigin): void {
    for (const clusterId of earlierIds) this.markSuperseded(clusterId);
    this.compactedRevision = Math.max(this.compactedRevision, compactedRevision);
  }

  /** Records a cluster as superseded. */
  markSuperseded(clusterId: string): void {
    this.supersededClusterIds.add(clusterId);
    const [oldest = ''] = this.supersededClusterIds;
    if (this.supersededClusterIds.size > supersededClusterIdsMax) this.supersededClusterIds.delete(oldest);
  }

  /**
   * Whether another cluster is a later restore of the same original cluster. Two such sibling clusters do not
   * know of each other, so the test is whether the other cluster has compacted every revision that the client
   * has seen. Watches then get a resync, and no revision condition can hold by coincidence.
   */
  isLaterRestore({ clusterId, earlierIds = [], compactedRevision = 0 }: ClusterOrigin, seen: Revision): boolean {
    if (this.supersededClusterIds.has(clusterId) || !earlierIds.some((id) => this.supersededClusterIds.has(id)))
      return false;
    return compactedRevision > Math.max(seen, this.compactedRevision);
  }
}

// Delays a node's first readiness until each voter that it reaches also reaches it. A voter responds only on the link
// that it has dialed, and may dial a restarted pod's old address until its DNS cache expires. The two cannot elect a
// leader meanwhile, so a drain must not take the node's readiness as permission to stop the leader.

import type { Clock, Millis, NodeId } from '../../base/env.js';
import type { Peers } from './peers.js';

/** Longer than the 30 s for which CoreDNS usually caches an address, plus a dial of the old one. */
const delayMsMax: Millis = 45_000;
/**
 * How long a voter without a link counts as reached, unless it is known to be down. The first dial may be under way,
 * and a voter that cannot dial this node closes this node's link from time to time.
 */
const dialGraceMs: Millis = 3_000;

type PeerLinks = Pick<Peers, 'isUp' | 'hasInboundLink'>;

export class FirstReadiness {
  private readonly clock: Pick<Clock, 'nowMs'>;
  private readonly peers: PeerLinks;
  private startedMs: Millis | undefined;
  private hasBeenReady = false;
  /** It grows only during the delay, and only by members. */
  private readonly graceEndMsByPeer = new Map<NodeId, Millis>();

  constructor(clock: Pick<Clock, 'nowMs'>, peers: PeerLinks) {
    this.clock = clock;
    this.peers = peers;
  }

  /** Call it when the node begins to dial its peers. */
  start(): void {
    this.startedMs ??= this.clock.nowMs();
  }

  onOutboundLinkLost(peer: NodeId): void {
    if (this.isDelaying) this.graceEndMsByPeer.set(peer, this.clock.nowMs() + dialGraceMs);
  }

  onDialFailed(peer: NodeId): void {
    if (this.isDelaying) this.graceEndMsByPeer.set(peer, -Infinity);
  }

  /** For a node that is ready otherwise: returns why it must still wait, or `undefined`, which is final. */
  check(otherVoters: readonly NodeId[], isReportedDown: (voter: NodeId) => boolean): string | undefined {
    if (!this.isDelaying) return undefined;
    const awaited = otherVoters
      .filter((voter) => !this.peers.hasInboundLink(voter))
      .filter((voter) => this.peers.isUp(voter) || (this.isDialing(voter) && !isReportedDown(voter)));
    this.hasBeenReady = awaited.length === 0;
    if (this.hasBeenReady) return undefined;
    return `waiting for ${awaited.join(', ')} to connect to this node, for at most ${delayMsMax / 1_000} s after its start`;
  }

  private get isDelaying(): boolean {
    return !this.hasBeenReady && this.startedMs !== undefined && this.clock.nowMs() - this.startedMs < delayMsMax;
  }

  private isDialing(voter: NodeId): boolean {
    return this.clock.nowMs() < (this.graceEndMsByPeer.get(voter) ?? (this.startedMs ?? 0) + dialGraceMs);
  }
}

// Node n1 with peer links that the test controls.

import { expect } from 'vitest';
import type { LinkId, Network } from '../../../src/base/env.js';
import {
  checkAcceptorProof,
  buildAcceptorProof,
  buildHandshakeContext,
  buildHello,
  buildProof,
  type MemberIdentity,
  type LocalPeerIdentity,
} from '../../../src/server/peers/local-identity.js';
import type { AuthenticatedPeer } from '../../../src/server/peers/local-identity.js';
import { Peers } from '../../../src/server/peers/peers.js';
import { ClusterSecret } from '../../../src/server/peers/secret.js';
import { encodeBootstrap } from '../../../src/wire/commands/entry-codec.js';
import { decodePeerFrames, encodePeerFrames } from '../../../src/wire/peers/codec.js';
import type { PeerBootstrap, PeerFrame, PeerHello, PeerRejection } from '../../../src/wire/peers/frames.js';
import type { SnapshotCursor, SnapshotFrame } from '../../../src/wire/snapshots/frames.js';
import { localVersions } from '../../../src/wire/versions.js';
import { VirtualTime } from '../../fake-time.js';
export const cursor: SnapshotCursor = { kind: 'snapshotCursor', sendingId: 7, revision: 5, sub: 1 };
export const secret = new ClusterSecret(new Uint8Array(32).fill(9));
export const bootstrap = {
  clusterId: 'c'.repeat(32),
  members: ['n1', 'n2', 'n3'].map((nodeId) => ({
    nodeId,
    instanceId: nodeId.slice(1).repeat(32),
    address: `${nodeId}:1`,
  })),
  formatLevel: 1,
};

export function memberSide(nodeId: string, change: Partial<AuthenticatedPeer> = {}, known = secret): MemberIdentity {
  const { formatLevelMax = localVersions.formatLevelMax, ...others } = change;
  const claim = { incarnation: 'b'.repeat(32), formatLevel: 1, currentTerm: 5, catchingUp: false, ...others };
  return { kind: 'member', nodeId, formatLevelMax, bootstrap, secret: known, claim };
}

export function emptySide(nodeId: string): LocalPeerIdentity {
  const instanceId = nodeId.slice(1).repeat(32);
  const { formatLevelMax } = localVersions;
  return { kind: 'empty', nodeId, formatLevelMax, instanceId, memberIds: ['n1', 'n2', 'n3'] };
}

export const nonceOf = (number: number): Uint8Array => new Uint8Array(32).fill(number);

export class Bench {
  readonly sent: { readonly link: LinkId; readonly frame: PeerFrame }[] = [];
  readonly closed: LinkId[] = [];
  readonly reasons: string[] = [];
  side: LocalPeerIdentity = memberSide('n1', { incarnation: 'a'.repeat(32) });
  helloVerdict: PeerRejection | undefined;
  verdict: PeerRejection | undefined;
  readonly messages: string[] = [];
  readonly received: { readonly peer: string; readonly frame: SnapshotFrame }[] = [];
  readonly authentications: { readonly peer: string; readonly hasLost: boolean }[] = [];
  readonly empties: string[] = [];
  readonly rejectedPeers: string[] = [];
  readonly reported: PeerBootstrap[] = [];
  removals = 0;
  readonly events: string[] = [];
  readonly up: string[] = [];
  readonly unreached: string[] = [];
  currentTerm = 5;
  takesMore = true;
  bufferedBytes = 0;
  /** Whether each message adds to `bufferedBytes`. */
  buffersSentBytes = false;
  onSnapshot: () => void = () => undefined;
  readonly peers: Peers;
  readonly time = new VirtualTime();
  private drawn = 0;

  constructor() {
    const { time } = this;
    const nothing = (): void => undefined;
    const network: Network = {
      dial: nothing,
      stopDialing: nothing,
      send: (link, message) => {
        if (!this.takesMore) return false;
        if (this.buffersSentBytes) this.bufferedBytes += message.length;
        for (const frame of decodePeerFrames(message)) this.sent.push({ link, frame });
        return true;
      },
      admit: () => undefined,
      getIdentity: () => undefined,
      getOrigin: (link) => ({ address: `10.0.0.${link}`, isLocal: false }),
      bufferedBytes: () => this.bufferedBytes,
      pause: nothing,
      resume: nothing,
      close: (link, reason) => {
        this.closed.push(link);
        this.reasons.push(reason);
      },
    };
    this.peers = new Peers({
      network,
      report: ({ kind }) => void this.events.push(kind),
      clock: time.clock,
      timers: time.timers,
      certificateClusterName: undefined,
      entropy: { bytes: () => nonceOf(++this.drawn) },
      localIdentity: () => this.side,
      checkHello: () => this.helloVerdict,
      checkPeer: () => this.verdict,
      onAuthenticated: ({ nodeId }, hasLost) => void this.authentications.push({ peer: nodeId, hasLost }),
      onEmptyPeer: ({ nodeId }) => void this.empties.push(nodeId),
      onEmptyPeerDisconnected: (peer) => void this.empties.splice(this.empties.indexOf(peer), 1),
      onRemovedFromCluster: () => void this.removals++,
      onRejected: ({ code }) => void this.rejectedPeers.push(code),
      onBootstrapFrame: (_peer, frame) => void this.reported.push(frame),
      bootstrapFrameFor: (_peer, _instanceId, echoes) => ({
        kind: 'bootstrap',
        bootstrap: encodeBootstrap(bootstrap),
        secret: secret.toWireBytes(),
        formatLevel: 1,
        echoes,
      }),
      onPeerUp: (peer) => void this.up.push(peer),
      onPeerDown: nothing,
      onRejectedAsDuplicate: nothing,
      onRelayFrame: nothing,
      onLinkLost: nothing,
      onPeerUnreachable: (peer) => void this.unreached.push(peer),
      currentTerm: () => this.currentTerm,
      onRaftMessage: (message) => void this.messages.push(message.kind),
      onSnapshotFrame: (peer, frame) => {
        this.received.push({ peer, frame });
        this.onSnapshot();
      },
      onStateHash: nothing,
      onCondition: nothing,
      onStoreProbe: nothing,
      onPriority: nothing,
      onSpaceReport: nothing,
      onWriteLimit: nothing,
      onOutage: nothing,
      scheduleFlush: nothing,
    });
  }

  receive(link: LinkId, ...frames: PeerFrame[]): void {
    this.peers.receive(link, encodePeerFrames(frames));
  }

  /** The frames that this node has sent on the link since the last call. */
  take(link: LinkId): PeerFrame[] {
    const frames = this.sent.filter((sent) => sent.link === link).map(({ frame }) => frame);
    for (let i = this.sent.length - 1; i >= 0; i--) if (this.sent[i]?.link === link) this.sent.splice(i, 1);
    return frames;
  }

  hello(link: LinkId): PeerHello {
    const found = this.take(link).find((frame) => frame.kind === 'hello');
    return found?.kind === 'hello' ? found : expect.unreachable();
  }

  /** Runs a member's handshake on an inbound link, through its proof. */
  proveOn(link: LinkId, side = memberSide('n2')): void {
    const hello = buildHello(side, 'n1', nonceOf(100 + link));
    this.receive(link, hello);
    const handshake = buildHandshakeContext(side, hello, this.hello(link));
    checkAcceptorProof(side, handshake);
    this.receive(link, buildProof(side, 'dialer', handshake));
  }

  accept(link: LinkId, side = memberSide('n2')): void {
    this.peers.onLinkAccepted(link);
    this.proveOn(link, side);
  }

  /** Runs a member's handshake on an outbound link. */
  dial(link: LinkId, side = memberSide('n2'), change: Partial<PeerHello> = {}): void {
    this.peers.onLinkDialed(link, side.nodeId);
    const dialer = this.hello(link);
    const acceptor = { ...buildHello(side, 'n1', nonceOf(100 + link)), ...change };
    const hello = buildHandshakeContext(side, dialer, acceptor);
    this.receive(link, { ...acceptor, proof: buildAcceptorProof(side, hello) });
    const proof = this.take(link).at(-1);
    expect(proof?.kind).toBe('proof');
    this.receive(link, buildProof(side, 'acceptor', hello));
  }
}

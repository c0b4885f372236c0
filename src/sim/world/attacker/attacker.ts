// A simulated attacker that can reach every node's address. It impersonates nodes, both by dialing their
// peers and by accepting connections for a node that is unreachable. It sees only the messages sent to it.

import type { LinkId, Network, NetworkHandler } from '../../../base/env.js';
import { decodePeerFrames, encodePeerFrames } from '../../../wire/peers/codec.js';
import type { PeerFrame } from '../../../wire/peers/frames.js';
import { deriveStreamId } from '../hash-rng.js';
import { VirtualProcess } from '../machine/process.js';
import type { VirtualNetwork } from '../network/network.js';
import { forgeOpeningMessages, reflectHandshake, type ForgedIdentity, type Forgery } from './forgeries.js';

/** The attacker's host name, which no machine or client uses. */
export const attackerName = 'stranger';
const ownAddress = `${attackerName}.sim:1`;
/** The attacker's process ordinal. No other process has it: machines count from 1, and clients from 100. */
const attackerProcessOrdinal = 99;
/** How long the attacker keeps a link open. */
const lingerMs = 700;

interface AttackerConnection {
  readonly forgedIdentity: ForgedIdentity;
  readonly forgery: Forgery;
  /** Whether it has already replayed the node's proof. */
  hasReplayedProof: boolean;
}

export class Attacker {
  private readonly virtualNetwork: VirtualNetwork;
  private readonly process: VirtualProcess;
  private readonly network: Network;
  private readonly connectionByDialId = new Map<string, AttackerConnection>();
  private readonly connectionByLink = new Map<LinkId, AttackerConnection | undefined>();
  /** By the name of the impersonated node. */
  private readonly impersonationByNode = new Map<string, { readonly address: string; readonly forgery: Forgery }>();
  private attemptCount = 0;

  constructor(virtualNetwork: VirtualNetwork, seed: number) {
    this.virtualNetwork = virtualNetwork;
    const clock = { clockRate: 1, clockStartMs: 0, wallOffsetMs: 0, eventCostUs: 0, clockReadCostUs: 0 };
    const own = { name: attackerName, ordinal: attackerProcessOrdinal, seed: seed ^ deriveStreamId(attackerName) };
    this.process = new VirtualProcess(virtualNetwork.scheduler, { ...own, ...clock });
    const handler = this.createHandler();
    this.network = virtualNetwork.attachNode(
      this.process,
      ownAddress,
      () => handler,
      () => undefined,
    );
  }

  /** Connects to node `to` at `address`, impersonating `from`. */
  dialAs(from: string, to: string, address: string, forgery: Forgery): void {
    const visit = `visit ${++this.attemptCount}`;
    this.connectionByDialId.set(visit, {
      forgedIdentity: this.forgeIdentity(from, to),
      forgery,
      hasReplayedProof: false,
    });
    this.network.dial(visit, address);
  }

  /** Starts accepting connections at the address whenever node `name` is unreachable. */
  impersonate(name: string, address: string, forgery: Forgery): void {
    this.impersonationByNode.set(name, { address, forgery });
    this.virtualNetwork.impersonate(address, ownAddress);
  }

  stopImpersonating(name: string): void {
    const impersonation = this.impersonationByNode.get(name);
    if (impersonation !== undefined) this.virtualNetwork.impersonate(impersonation.address, undefined);
    this.impersonationByNode.delete(name);
  }

  /** Stops all impersonation and closes all links. */
  disconnect(): void {
    for (const name of [...this.impersonationByNode.keys()]) this.stopImpersonating(name);
    for (const link of [...this.connectionByLink.keys()]) this.close(link);
  }

  private createHandler(): NetworkHandler {
    return {
      onPeerDialed: (link, visit) => {
        const connection = this.connectionByDialId.get(visit);
        this.endDial(visit);
        if (connection === undefined) return;
        this.trackConnection(link, connection);
        this.send(link, forgeOpeningMessages(connection.forgery, connection.forgedIdentity));
      },
      onPeerUnreachable: (visit) => this.endDial(visit),
      onPeerAccepted: (link) => this.trackConnection(link, undefined),
      onClientAccepted: (link) => this.network.close(link, ''),
      onClientDrained: () => undefined,
      onMessage: (link, message) => this.receive(link, decodePeerFrames(message)),
      onClosed: (link) => void this.connectionByLink.delete(link),
    };
  }

  private trackConnection(link: LinkId, connection: AttackerConnection | undefined): void {
    this.connectionByLink.set(link, connection);
    this.process.timers.set(lingerMs, () => this.close(link));
  }

  private receive(link: LinkId, frames: readonly PeerFrame[]): void {
    const connection = this.connectionByLink.get(link) ?? this.respond(link, frames);
    if (connection?.forgery !== 'reflectedProof' || connection.hasReplayedProof) return;
    const reflected = reflectHandshake(frames, connection.forgedIdentity);
    connection.hasReplayedProof = reflected.length > 0;
    this.send(link, reflected);
  }

  /** Responds to a node that dialed an impersonated address. Its hello names the intended peer. */
  private respond(link: LinkId, frames: readonly PeerFrame[]): AttackerConnection | undefined {
    const hello = frames.find((frame) => frame.kind === 'hello');
    const forgery = this.impersonationByNode.get(hello?.to ?? '')?.forgery;
    if (hello === undefined || forgery === undefined) return undefined;
    const connection = { forgedIdentity: this.forgeIdentity(hello.to, hello.nodeId), forgery, hasReplayedProof: false };
    this.connectionByLink.set(link, connection);
    this.send(link, forgeOpeningMessages(forgery, connection.forgedIdentity));
    return connection;
  }

  private forgeIdentity(from: string, to: string): ForgedIdentity {
    return { from, to, term: 1_000 + this.attemptCount, firstFrameIndex: this.attemptCount++ };
  }

  private send(link: LinkId, messages: readonly (readonly PeerFrame[])[]): void {
    for (const frames of messages) this.network.send(link, encodePeerFrames(frames));
  }

  private endDial(visit: string): void {
    this.connectionByDialId.delete(visit);
    this.network.stopDialing(visit);
  }

  private close(link: LinkId): void {
    if (this.connectionByLink.delete(link)) this.network.close(link, '');
  }
}

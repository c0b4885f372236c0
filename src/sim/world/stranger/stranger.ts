// A simulated attacker that can reach every node's address. It impersonates nodes, both by dialing their
// peers and by accepting connections for a node that is unreachable. It sees only the messages sent to it.

import type { LinkId, Network, NetworkHandler } from '../../../base/env.js';
import { decodePeerFrames, encodePeerFrames } from '../../../wire/peers/codec.js';
import type { PeerFrame } from '../../../wire/peers/frames.js';
import { streamOf } from '../dice.js';
import { VirtualProcess } from '../machine/process.js';
import type { VirtualNetwork } from '../network/network.js';
import { forge, reflect, type Disguise, type Forgery } from './forgeries.js';

/** The attacker's host name, which no machine or client uses. */
export const strangerName = 'stranger';
const ownAddress = `${strangerName}.sim:1`;
/** Machines count from 1, clients from 100. */
const ordinal = 99;
/** How long the attacker keeps a link open. */
const staysMs = 700;

interface Talk {
  readonly disguise: Disguise;
  readonly says: Forgery;
  /** Whether it has already replayed the node's proof. */
  hasReflected: boolean;
}

export class Stranger {
  private readonly world: VirtualNetwork;
  private readonly process: VirtualProcess;
  private readonly network: Network;
  private readonly visits = new Map<string, Talk>();
  private readonly talks = new Map<LinkId, Talk | undefined>();
  /** By the name of the impersonated node. */
  private readonly posts = new Map<string, { readonly address: string; readonly says: Forgery }>();
  private count = 0;

  constructor(world: VirtualNetwork, seed: number) {
    this.world = world;
    const clock = { clockRate: 1, clockStartMs: 0, wallOffsetMs: 0, eventCostUs: 0, clockReadCostUs: 0 };
    const own = { name: strangerName, ordinal, seed: seed ^ streamOf(strangerName) };
    this.process = new VirtualProcess(world.scheduler, { ...own, ...clock });
    const handler = this.createHandler();
    this.network = world.attachNode(
      this.process,
      ownAddress,
      () => handler,
      () => undefined,
    );
  }

  /** Connects to node `to` at `address`, impersonating `from`. */
  visit(from: string, to: string, address: string, says: Forgery): void {
    const visit = `visit ${++this.count}`;
    this.visits.set(visit, { disguise: this.disguiseOf(from, to), says, hasReflected: false });
    this.network.dial(visit, address);
  }

  /** Starts accepting connections at the address whenever node `name` is unreachable. */
  answerFor(name: string, address: string, says: Forgery): void {
    this.posts.set(name, { address, says });
    this.world.impersonate(address, ownAddress);
  }

  stopAnswering(name: string): void {
    const post = this.posts.get(name);
    if (post !== undefined) this.world.impersonate(post.address, undefined);
    this.posts.delete(name);
  }

  /** Stops all impersonation and closes all links. */
  leave(): void {
    for (const name of [...this.posts.keys()]) this.stopAnswering(name);
    for (const link of [...this.talks.keys()]) this.close(link);
  }

  private createHandler(): NetworkHandler {
    return {
      onPeerDialed: (link, visit) => {
        const talk = this.visits.get(visit);
        this.endVisit(visit);
        if (talk === undefined) return;
        this.begin(link, talk);
        this.say(link, forge(talk.says, talk.disguise));
      },
      onPeerUnreachable: (visit) => this.endVisit(visit),
      onPeerAccepted: (link) => this.begin(link, undefined),
      onClientAccepted: (link) => this.network.close(link, ''),
      onClientDrained: () => undefined,
      onMessage: (link, message) => this.hear(link, decodePeerFrames(message)),
      onClosed: (link) => void this.talks.delete(link),
    };
  }

  private begin(link: LinkId, talk: Talk | undefined): void {
    this.talks.set(link, talk);
    this.process.timers.set(staysMs, () => this.close(link));
  }

  private hear(link: LinkId, frames: readonly PeerFrame[]): void {
    const talk = this.talks.get(link) ?? this.answer(link, frames);
    if (talk?.says !== 'reflectedProof' || talk.hasReflected) return;
    const reflected = reflect(frames, talk.disguise);
    talk.hasReflected = reflected.length > 0;
    this.say(link, reflected);
  }

  /** Responds to a node that dialed an impersonated address. Its hello names the intended peer. */
  private answer(link: LinkId, frames: readonly PeerFrame[]): Talk | undefined {
    const hello = frames.find((frame) => frame.kind === 'hello');
    const says = this.posts.get(hello?.to ?? '')?.says;
    if (hello === undefined || says === undefined) return undefined;
    const talk = { disguise: this.disguiseOf(hello.to, hello.nodeId), says, hasReflected: false };
    this.talks.set(link, talk);
    this.say(link, forge(says, talk.disguise));
    return talk;
  }

  private disguiseOf(from: string, to: string): Disguise {
    return { from, to, term: 1_000 + this.count, turn: this.count++ };
  }

  private say(link: LinkId, messages: readonly (readonly PeerFrame[])[]): void {
    for (const frames of messages) this.network.send(link, encodePeerFrames(frames));
  }

  private endVisit(visit: string): void {
    this.visits.delete(visit);
    this.network.stopDialing(visit);
  }

  private close(link: LinkId): void {
    if (this.talks.delete(link)) this.network.close(link, '');
  }
}

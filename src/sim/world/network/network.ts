// The simulated network: its listeners, its blocked routes, and the `Network` implementation that lets a node
// dial and accept links. A partition is a set of directed host pairs, so any topology is possible, including
// one-way cuts.

import { exponentialBackoffMs } from '../../../base/backoff.js';
import type { Identity, LinkId, Network, NetworkHandler, NodeId, RemoteOrigin } from '../../../base/env.js';
import { HashRng, deriveStreamId } from '../hash-rng.js';
import { LinkTable } from './link-table.js';
import type { Scheduler } from '../scheduler.js';
import { Connection, type Endpoint, type LinkMode } from './connection.js';
import type { VirtualProcess } from '../machine/process.js';
import { type NetworkConditions, Routes, type RouteState } from './routes.js';

/** Sees every message between nodes at the moment it is sent. */
export type PeerTap = (fromHost: string, toHost: string, message: Uint8Array) => void;

/** Sees every message of a client at the moment it is sent. */
export type ClientTap = (fromHost: string, message: Uint8Array) => void;

/** Observes which host receives from which in an event, and which peer links are closed and why. */
export interface LinkObserver {
  onReceived(fromHost: string, byHost: string): void;
  onLinkClosed(byHost: string, toHost: string, reason: string): void;
}

type HostPair = readonly [from: string, to: string];

interface Listener {
  readonly hostName: string;
  readonly process: VirtualProcess;
  readonly handler: () => NetworkHandler;
  readonly network: NodeNetwork;
}

/** How long a node or client waits for an address that does not respond. */
export const connectTimeoutUs = 500_000;
const redialMsMin = 20;
const redialMsMax = 500;

/** The name of the cluster in its certificates. */
export const virtualClusterName = 'sim';

export class VirtualNetwork {
  readonly scheduler: Scheduler;
  readonly seed: number;
  readonly peerMode: LinkMode;
  readonly conditions: NetworkConditions;
  readonly rng: HashRng;
  /** Set by the world's checkers. */
  peerTap: PeerTap = () => undefined;
  linkObserver: LinkObserver | undefined;
  /** Set by the session hijacker. */
  clientTap: ClientTap | undefined;
  /** The certificate identity of each host. Unlisted hosts are unauthenticated. */
  readonly identityByHost = new Map<string, Identity>();
  /** The bearer token that each client host presents. */
  readonly tokenByHost = new Map<string, string>();
  private readonly listenerByAddress = new Map<string, Listener>();
  /** Addresses of machines without power, where connections time out instead of being refused. */
  private readonly poweredOffAddresses = new Set<string>();
  /** Old addresses that peers can no longer reach. */
  private readonly formerAddresses = new Set<string>();
  /** Maps a node's address to the attacker's, which takes its connections while the node is unreachable. */
  private readonly attackerAddressByVictim = new Map<string, string>();
  private readonly routes = new Routes();
  private readonly connections = new Set<Connection>();
  private readonly connectionCountByHostPair = new Map<string, number>();

  constructor(scheduler: Scheduler, seed: number, peerMode: LinkMode, conditions: NetworkConditions) {
    this.scheduler = scheduler;
    this.seed = seed ^ deriveStreamId('network');
    this.peerMode = peerMode;
    this.conditions = conditions;
    this.rng = new HashRng(this.seed, 'dialing');
  }

  /**
   * Starts listening at `address` for a node's process. `handler` is resolved lazily, once the node exists.
   */
  attachNode(process: VirtualProcess, address: string, handler: () => NetworkHandler, onEffect: () => void): Network {
    const network = new NodeNetwork(this, process, handler, onEffect);
    this.listenerByAddress.set(address, { hostName: process.name, process, handler, network });
    this.poweredOffAddresses.delete(address);
    return network;
  }

  /** Makes the listener at `address` reachable at `other` too. */
  addAlias(address: string, other: string): void {
    const listener = this.listenerByAddress.get(address);
    if (listener !== undefined) this.listenerByAddress.set(other, listener);
  }

  /** Stops listening at the address. Existing links stay open. */
  stopListening(address: string): void {
    this.listenerByAddress.delete(address);
    this.poweredOffAddresses.delete(address);
  }

  /**
   * Closes the address to peers. Clients can still use it, because a client that was partitioned while the
   * node changed its address would otherwise never find the cluster again.
   */
  closeToPeers(address: string): void {
    this.formerAddresses.add(address);
  }

  /** Removes a dead process. After a power loss its peers are not notified, and find out by timeout. */
  detach(process: VirtualProcess, address: string, kind: 'kill' | 'power'): void {
    this.listenerByAddress.delete(address);
    if (kind === 'power') this.poweredOffAddresses.add(address);
    for (const connection of [...this.connections]) {
      const end = connection.endpoints.find((candidate) => candidate.process === process);
      if (end === undefined) continue;
      const other = connection.endpoints[0] === end ? connection.endpoints[1] : connection.endpoints[0];
      const silent = kind === 'power' || this.isBlocked(end.hostName, other.hostName);
      connection.onProcessDied(end, silent ? 200_000 + this.rng.fraction() * 3_000_000 : this.latencyUs());
    }
  }

  routeBetween(fromHost: string, toHost: string): RouteState {
    return this.routes.getOrCreate(fromHost, toHost);
  }

  /** Removes all per-route condition overrides. */
  clearConditionOverrides(): void {
    this.routes.clearConditionOverrides();
  }

  /** Cuts the routes. With `refuses`, connections that use them break immediately. */
  block(pairs: readonly HostPair[], refuses = false): void {
    for (const route of this.resolveRoutes(pairs)) route.cutCount++;
    for (const connection of this.connectionsOver(pairs)) connection.onRouteCut(refuses);
  }

  unblock(pairs: readonly HostPair[]): void {
    for (const route of this.resolveRoutes(pairs)) route.cutCount = Math.max(0, route.cutCount - 1);
    for (const connection of this.connectionsOver(pairs)) connection.onRouteRestored();
  }

  /** Holds messages on the routes until `unclog`. */
  clog(pairs: readonly HostPair[]): void {
    for (const route of this.resolveRoutes(pairs)) route.clogCount++;
  }

  unclog(pairs: readonly HostPair[]): void {
    for (const route of this.resolveRoutes(pairs)) route.clogCount = Math.max(0, route.clogCount - 1);
    for (const connection of this.connectionsOver(pairs)) connection.onRouteRestored();
  }

  /**
   * Makes existing connections on the routes half-open, and returns them. The caller must reset them later.
   */
  makeHalfOpen(pairs: readonly HostPair[]): Connection[] {
    const silenced = this.connectionsOver(pairs);
    for (const connection of silenced) for (const route of this.resolveRoutes(pairs)) connection.makeHalfOpen(route);
    return silenced;
  }

  /** Breaks the connections on the routes immediately. */
  reset(pairs: readonly HostPair[]): void {
    for (const connection of this.connectionsOver(pairs)) connection.reset();
  }

  /** Flips this bit in the next term sent on each route. */
  flipTermBit(pairs: readonly HostPair[], bit: number): void {
    for (const route of this.resolveRoutes(pairs)) route.termBitToFlip = bit;
  }

  /** Limits the routes' bandwidth and buffer size; `undefined` removes the limit. */
  throttle(pairs: readonly HostPair[], to: { bytesPerSecond: number; bufferBytesMax: number } | undefined): void {
    for (const route of this.resolveRoutes(pairs)) this.routes.throttle(route, to);
  }

  isBlocked(fromHost: string, toHost: string): boolean {
    return this.routes.getOrCreate(fromHost, toHost).cutCount > 0;
  }

  removeConnection(connection: Connection): void {
    this.connections.delete(connection);
  }

  /** A random one-way latency, for connection events. */
  latencyUs(): number {
    const { latencyUsMin, latencyUsMean } = this.conditions;
    return latencyUsMin + Math.min(1_000_000, -Math.log(1 - this.rng.fraction()) * latencyUsMean);
  }

  /**
   * Redirects peers to the listener at `by` while the node at `address` is unreachable; `undefined` stops
   * that.
   */
  impersonate(address: string, by: string | undefined): void {
    if (by === undefined) this.attackerAddressByVictim.delete(address);
    else this.attackerAddressByVictim.set(address, by);
  }

  /** The result of a node dialing a peer's address now. */
  probePeer(fromHost: string, address: string): Listener | 'refused' | 'silent' {
    if (this.formerAddresses.has(address)) return 'refused';
    const found = this.probe(fromHost, address);
    const impostor = this.attackerAddressByVictim.size === 0 ? undefined : this.attackerAddressByVictim.get(address);
    if (typeof found !== 'string' || impostor === undefined) return found;
    const impostorListener = this.listenerByAddress.get(impostor);
    return impostorListener === undefined || impostorListener.hostName === fromHost ? found : impostorListener;
  }

  onReceived(fromHost: string, byHost: string): void {
    this.linkObserver?.onReceived(fromHost, byHost);
  }

  /** The result of connecting to `address` now. */
  probe(fromHost: string, address: string): Listener | 'refused' | 'silent' {
    const listener = this.listenerByAddress.get(address);
    if (listener === undefined) return this.poweredOffAddresses.has(address) ? 'silent' : 'refused';
    const { hostName, process } = listener;
    const cut = this.isBlocked(fromHost, hostName) || this.isBlocked(hostName, fromHost);
    return cut || process.state !== 'running' ? 'silent' : listener;
  }

  /** Creates the connection. The listener is notified after one network latency. */
  connect(mode: LinkMode, dialer: Endpoint, listener: Listener, accept: 'peer' | 'client'): Connection {
    const pair = `${dialer.hostName}>${listener.hostName}`;
    const ordinal = (this.connectionCountByHostPair.get(pair) ?? 0) + 1;
    this.connectionCountByHostPair.set(pair, ordinal);
    const { handler, network, process } = listener;
    const acceptor = network.newEndpoint(listener.hostName, accept === 'client');
    const connection = new Connection(this, mode, `${pair} ${ordinal}`, dialer, acceptor);
    this.connections.add(connection);
    network.registerLink(acceptor, connection, accept === 'peer');
    const acceptUs = Math.ceil(this.scheduler.nowUs + this.latencyUs());
    connection.acceptAt(acceptUs);
    this.scheduler.scheduleAt(acceptUs, 'link', process, () => {
      if (!acceptor.isOpen) return;
      if (accept === 'peer') handler().onPeerAccepted(acceptor.link);
      else handler().onClientAccepted(acceptor.link);
    });
    return connection;
  }

  private resolveRoutes(pairs: readonly HostPair[]): RouteState[] {
    return pairs.map(([from, to]) => this.routes.getOrCreate(from, to));
  }

  /** The connections that use one of the routes in either direction, in creation order. */
  private connectionsOver(pairs: readonly HostPair[]): Connection[] {
    const routes = new Set(pairs.map(([from, to]) => `${from}>${to}`));
    return [...this.connections].filter(({ endpoints: [a, b] }) => {
      return routes.has(`${a.hostName}>${b.hostName}`) || routes.has(`${b.hostName}>${a.hostName}`);
    });
  }
}

interface DialState {
  readonly address: string;
  /** The number of failed attempts since the last successful connection. */
  failureCount: number;
  link: LinkId | undefined;
  isStopped: boolean;
}

class NodeNetwork implements Network {
  private readonly virtualNetwork: VirtualNetwork;
  private readonly process: VirtualProcess;
  private readonly handler: () => NetworkHandler;
  private readonly beforeSideEffect: () => void;
  private readonly linkTable = new LinkTable();
  private readonly dialStateByPeer = new Map<NodeId, DialState>();

  constructor(
    virtualNetwork: VirtualNetwork,
    process: VirtualProcess,
    handler: () => NetworkHandler,
    beforeSideEffect: () => void,
  ) {
    this.virtualNetwork = virtualNetwork;
    this.process = process;
    this.handler = handler;
    this.beforeSideEffect = beforeSideEffect;
  }

  dial(peerId: NodeId, address: string): void {
    const before = this.dialStateByPeer.get(peerId);
    if (before?.address === address) return;
    this.stopDialing(peerId);
    if (before?.link !== undefined) this.close(before.link, 'the peer is not at this address');
    const dialing: DialState = { address, failureCount: 0, link: undefined, isStopped: false };
    this.dialStateByPeer.set(peerId, dialing);
    this.tryToConnect(peerId, dialing, 0);
  }

  stopDialing(peerId: NodeId): void {
    const dialing = this.dialStateByPeer.get(peerId);
    if (dialing === undefined) return;
    dialing.isStopped = true;
    this.dialStateByPeer.delete(peerId);
  }

  send(link: LinkId, message: Uint8Array): boolean {
    this.beforeSideEffect();
    const entry = this.linkTable.get(link);
    if (entry === undefined) return false;
    if (!this.process.canCauseSideEffects) return true;
    const { endpoint, connection, isPeerLink } = entry;
    const accepted = connection.send(endpoint, message);
    if (accepted && isPeerLink)
      this.virtualNetwork.peerTap(this.process.name, otherEnd(connection, endpoint).hostName, message);
    return accepted;
  }

  bufferedBytes(link: LinkId): number {
    const entry = this.linkTable.get(link);
    return entry === undefined ? 0 : entry.connection.bufferedBytes(entry.endpoint);
  }

  /** The simulated network admits every connection. */
  admit(): undefined {
    return undefined;
  }

  pause(): void {
    // Simulated clients never send enough to need backpressure.
  }

  resume(): void {
    // Nothing to do, because `pause` has no effect.
  }

  getOrigin(link: LinkId): RemoteOrigin | undefined {
    const entry = this.linkTable.get(link);
    if (entry === undefined) return undefined;
    return { address: otherEnd(entry.connection, entry.endpoint).hostName, isLocal: false };
  }

  getIdentity(link: LinkId): Identity | undefined {
    const entry = this.linkTable.get(link);
    return entry && this.virtualNetwork.identityByHost.get(otherEnd(entry.connection, entry.endpoint).hostName);
  }

  takeToken(link: LinkId): string | undefined {
    const entry = this.linkTable.get(link);
    return entry && this.virtualNetwork.tokenByHost.get(otherEnd(entry.connection, entry.endpoint).hostName);
  }

  close(link: LinkId, reason: string): void {
    const entry = this.linkTable.get(link);
    if (entry === undefined || !this.process.canCauseSideEffects) return;
    const { connection, endpoint, isPeerLink } = entry;
    if (isPeerLink)
      this.virtualNetwork.linkObserver?.onLinkClosed(
        this.process.name,
        otherEnd(connection, endpoint).hostName,
        reason,
      );
    this.linkTable.remove(link);
    entry.connection.close(entry.endpoint);
    this.redial(link);
  }

  newEndpoint(hostName: string, isClient = false): Endpoint {
    const link = this.linkTable.allocateLinkId();
    return {
      hostName,
      process: this.process,
      link,
      isOpen: true,
      onMessage: (message) => this.handler().onMessage(link, message),
      onClosed: () => {
        this.linkTable.remove(link);
        this.redial(link);
        this.handler().onClosed(link);
      },
      ...(isClient ? { onDrained: () => this.handler().onClientDrained(link) } : {}),
    };
  }

  registerLink(endpoint: Endpoint, connection: Connection, toPeer: boolean): void {
    this.linkTable.add(endpoint, connection, toPeer);
  }

  private tryToConnect(peerId: NodeId, dialing: DialState, delayUs: number): void {
    const { scheduler } = this.virtualNetwork;
    const { process } = this;
    scheduler.schedule(delayUs + 2 * this.virtualNetwork.latencyUs(), 'link', process, () => {
      if (dialing.isStopped) return;
      const found = this.virtualNetwork.probePeer(process.name, dialing.address);
      if (found === 'silent') {
        scheduler.schedule(connectTimeoutUs, 'link', process, () => this.onDialFailed(peerId, dialing));
      } else if (found === 'refused') {
        this.onDialFailed(peerId, dialing);
      } else {
        const endpoint = this.newEndpoint(process.name);
        dialing.link = endpoint.link;
        dialing.failureCount = 0;
        this.registerLink(
          endpoint,
          this.virtualNetwork.connect(this.virtualNetwork.peerMode, endpoint, found, 'peer'),
          true,
        );
        this.handler().onPeerDialed(endpoint.link, peerId);
      }
    });
  }

  private onDialFailed(peerId: NodeId, dialing: DialState): void {
    if (dialing.isStopped) return;
    dialing.failureCount++;
    this.tryToConnect(peerId, dialing, this.backOffUs(dialing));
    this.handler().onPeerUnreachable(peerId);
  }

  private redial(link: LinkId): void {
    for (const [peerId, dialing] of this.dialStateByPeer) {
      if (dialing.link !== link) continue;
      dialing.link = undefined;
      this.tryToConnect(peerId, dialing, this.backOffUs(dialing));
    }
  }

  /** Doubles with each failure up to a bound; half of it is jitter. */
  private backOffUs(dialing: DialState): number {
    const longestUs = 1_000 * exponentialBackoffMs(dialing.failureCount, redialMsMin, redialMsMax);
    return longestUs / 2 + (this.virtualNetwork.rng.fraction() * longestUs) / 2;
  }
}

function otherEnd(connection: Connection, end: Endpoint): Endpoint {
  return connection.endpoints[0] === end ? connection.endpoints[1] : connection.endpoints[0];
}

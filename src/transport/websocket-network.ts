// The production `Network`, built on WebSockets at the node's HTTP address. It owns all links and dialers and
// assigns link ids. For each link the handler sees one open event, the messages in order, and at most one
// close event. Messages may be lost when a link breaks, and remote misbehavior never throws into the node.

import type { TLSSocket } from 'node:tls';
import type { WebSocket } from 'ws';
import type { BindOptions } from './bind.js';
import { assert, assertDefined } from '../base/assert.js';
import type {
  Identity,
  LinkId,
  Network,
  NetworkHandler,
  NodeId,
  RemoteOrigin,
  EventReporter,
  ConnectionSlotUsage,
} from '../base/env.js';
import { Dialer, type DialerEvents } from './dialer.js';
import type { KvorumError } from '../base/errors.js';
import type { ApiHandler } from '../base/http.js';
import { toOrigin, type ClientSlots, type SlotKind } from './admission.js';
import type { ApiConnection } from './api-mounts.js';
import type { TransportEvent } from './events.js';
import type { HttpRoutes } from './http.js';
import type { Http2Socket } from './http2-socket.js';
import { defaultTransportLimits, type TransportLimits } from './limits.js';
import { BudgetCheckPacer, OutputReservations, selectEvictions } from './buffer-budget.js';
import { Link, type Connection, type LinkEvents, type LinkOptions } from './link.js';
import { Listener } from './listener.js';
import { PeerHttpClient } from './page-fetcher.js';
import { TlsAuthenticator, type ClientCertificateTracker, type TlsPolicy } from './tls-policy.js';

export interface WebSocketNetworkOptions extends BindOptions {
  /** The plain HTTP routes. Called by `listen`. */
  readonly routes: () => HttpRoutes;
  /** Overrides of `defaultTransportLimits`. */
  readonly limits?: Partial<TransportLimits>;
  /** Default: no TLS and no certificate authentication. */
  readonly tls?: TlsPolicy | undefined;
  readonly trackClientCertificate?: ClientCertificateTracker | undefined;
}

/** The delay between link replacements, so that each link is up again before the next is replaced. */
const linkReplacementGapMs = 1_000;

/**
 * Liveness checks go round-robin over this many groups, so that pinging thousands of links never blocks the
 * event loop.
 */
const livenessCheckBucketCount = 32;

export class WebSocketNetwork implements Network {
  private readonly report: EventReporter<TransportEvent>;
  private readonly limits: TransportLimits;
  private readonly authenticator: TlsAuthenticator | undefined;
  private readonly listener: Listener;
  private readonly peerHttpClient: PeerHttpClient;
  private readonly linkEvents: LinkEvents;
  private readonly dialerEvents: DialerEvents;
  private handler: NetworkHandler | undefined;
  private nextLinkId: LinkId = 1;
  /** Links that the handler may use: open, and not closed by either side as far as this node knows. */
  private readonly links = new Map<LinkId, Link>();
  /** The same links by `id % livenessCheckBucketCount`. */
  private readonly livenessCheckBuckets: Set<Link>[] = Array.from(
    { length: livenessCheckBucketCount },
    () => new Set<Link>(),
  );
  private readonly dialers = new Map<NodeId, Dialer>();
  /** The dialer of a dialed link that is open. */
  private readonly dialersByLink = new Map<LinkId, Dialer>();
  /** Every WebSocket that is not fully closed yet, including those whose link has already ended. */
  private readonly webSockets = new Set<WebSocket>();
  private readonly reservations: OutputReservations;
  private readonly budgetChecks: BudgetCheckPacer;
  private readonly livenessTimer: NodeJS.Timeout;
  private livenessCheckBucketIndex = 0;
  private isIsolated = false;
  private stopPromise: Promise<void> | undefined;

  constructor(options: WebSocketNetworkOptions) {
    this.report = options.report;
    this.limits = { ...defaultTransportLimits, ...options.limits };
    this.authenticator = options.tls && new TlsAuthenticator(options.tls, options.trackClientCertificate);
    this.peerHttpClient = new PeerHttpClient(this.authenticator, this.limits.dialTimeoutMs);
    this.listener = new Listener({
      host: options.host,
      port: options.port,
      report: options.report,
      routes: options.routes,
      limits: this.limits,
      authenticator: this.authenticator,
      onAccepted: (kind, connection) => this.onAccepted(kind, connection),
    });
    this.linkEvents = {
      onMessage: (link, message) => this.currentHandler().onMessage(link.id, message),
      onDrained: (link) => this.onLinkDrained(link),
      onClosed: (link, reason) => this.onLinkClosed(link, reason),
    };
    this.dialerEvents = {
      onOpen: (dialer, connection) => this.onDialed(dialer, connection),
      onFailed: (dialer, reason, isRejected) => this.onDialFailed(dialer, reason, isRejected),
    };
    this.reservations = new OutputReservations(() => this.bufferHolders(), this.limits.bufferedBytesMax);
    this.budgetChecks = new BudgetCheckPacer(this.limits.bufferedBytesMax);
    this.livenessTimer = setInterval(() => this.checkLiveness(), this.limits.pingIntervalMs / livenessCheckBucketCount);
    // The ping timer must not keep the process alive.
    this.livenessTimer.unref();
  }

  /** Sets the receiver of link events and messages. Call it before `listen` and `dial`. */
  setHandler(handler: NetworkHandler): void {
    this.handler = handler;
  }

  /** Serves an HTTP API at `prefix`, such as `/v1`, and at every path under it. */
  mount(prefix: string, handler: ApiHandler): void {
    this.listener.apiMounts.mount(prefix, handler);
  }

  /** Passes every connection that begins with the HTTP/2 preface to `accept`. */
  serveHttp2(accept: (connection: Http2Socket) => void): void {
    this.listener.protocolSwitch.onHttp2 = accept;
  }

  /** Accepts connections at another address too. Rejects like `listen`. */
  addListenAddress(host: string, port: number): Promise<{ port: number }> {
    return this.listener.addListenAddress(host, port);
  }

  /**
   * Starts accepting. Rejects with `CONFIG`, naming the host, the port and a remedy, if the address cannot be
   * bound.
   */
  listen(): Promise<{ port: number }> {
    this.currentHandler();
    return this.listener.listen();
  }

  /** Stops accepting, calls `onClosed`, and waits a limited time for the requests of the APIs. Links stay open. */
  drain(onClosed: () => void): Promise<void> {
    return this.listener.drain(onClosed);
  }

  /**
   * Closes all links and the listener, and resolves when they are closed. The handler is not called
   * afterwards.
   */
  stop(): Promise<void> {
    this.stopPromise ??= this.closeAll();
    return this.stopPromise;
  }

  /**
   * Starts dialing the peer. A second call with the same address changes nothing; a call with another address
   * replaces the link.
   */
  dial(peerId: NodeId, address: string): void {
    this.currentHandler();
    if (this.stopPromise !== undefined || this.dialers.get(peerId)?.address === address) return;
    this.stopDialing(peerId);
    const { limits, authenticator, dialerEvents: events } = this;
    // A member that reaches this node is alive. During a storm here it may not get in, and probably has a storm too.
    const mayPeerBeBusy = (): boolean => this.listener.memberCount > this.dialersByLink.size || this.listener.isInStorm;
    const dialer = new Dialer({ peerId, address, limits, authenticator, events, mayPeerBeBusy });
    this.dialers.set(peerId, dialer);
    dialer.start();
  }

  /** Fetches a page from the node at `address`. Resolves with `undefined` unless it responds with status 200. */
  async fetchFromPeer(address: string, path: string): Promise<string | undefined> {
    return this.stopPromise !== undefined || this.isIsolated
      ? undefined
      : await this.peerHttpClient.fetch(address, path);
  }

  /** Also closes the open link to the peer, as `close` does. */
  stopDialing(peerId: NodeId): void {
    const dialer = this.dialers.get(peerId);
    if (dialer === undefined) return;
    this.dialers.delete(peerId);
    dialer.stop();
    for (const [id, owner] of this.dialersByLink) {
      if (owner === dialer) this.close(id, 'the connection is no longer needed');
    }
  }

  send(link: LinkId, message: Uint8Array): boolean {
    return this.links.get(link)?.send(message) ?? false;
  }

  sendParts(link: LinkId, parts: readonly Uint8Array[]): boolean {
    return this.links.get(link)?.sendParts(parts) ?? false;
  }

  reserveOutput(bytes: number): boolean {
    return this.reservations.reserve(bytes);
  }

  bufferedBytes(link: LinkId): number {
    return this.links.get(link)?.bufferedBytes ?? 0;
  }

  /** An outbound link is redialed afterwards, unless `stopDialing` is called. */
  close(link: LinkId, reason: string): void {
    const open = this.links.get(link);
    if (open === undefined) return;
    const dialer = this.removeLink(open);
    open.close(reason);
    if (open.inboundKind !== undefined) this.listener.release(open.socket);
    dialer?.onLinkClosed();
  }

  admit(link: LinkId, usage?: () => ConnectionSlotUsage): KvorumError | undefined {
    const open = this.links.get(link);
    if (open?.inboundKind === undefined) return undefined;
    const error = this.listener.admit(open.socket, open.inboundKind, usage);
    open.isMember = open.inboundKind === 'member';
    return error;
  }

  pause(link: LinkId, waitingBytes: number): void {
    this.links.get(link)?.pause(waitingBytes);
  }

  resume(link: LinkId): void {
    this.links.get(link)?.resume();
  }

  get clientSlots(): ClientSlots {
    return this.listener.clientSlots;
  }

  getOrigin(link: LinkId): RemoteOrigin | undefined {
    const remoteAddress = this.links.get(link)?.socket.remoteAddress;
    return remoteAddress === undefined ? undefined : toOrigin(remoteAddress);
  }

  getIdentity(link: LinkId): Identity | undefined {
    return this.links.get(link)?.identity;
  }

  takeToken(id: LinkId): string | undefined {
    const link = this.links.get(id);
    const token = link?.token;
    if (link !== undefined) link.token = undefined;
    return token;
  }

  /**
   * Replaces the TLS policy, and closes the inbound connections that it rejects. If the credentials changed,
   * outbound links are replaced one at a time. Requires a network with TLS.
   */
  applyTlsPolicy(policy: TlsPolicy): void {
    const security = assertDefined(this.authenticator, 'the TLS policy to renew');
    const isSame = security.replacePolicy(policy);
    this.listener.applyTlsPolicy();
    let delayMs = 0;
    for (const dialer of isSame ? [] : this.dialers.values()) {
      setTimeout(() => dialer.dialReplacement(), (delayMs += linkReplacementGapMs)).unref();
    }
    // This timer fires after every reachable peer has been redialed, so only links that could not be replaced
    // are dropped.
    setTimeout(() => this.dropUntrusted(security), delayMs + this.limits.dialTimeoutMs).unref();
  }

  /** Cuts or restores all links to other members, for the partitions of `kvorum dev`. Clients stay connected. */
  setIsolated(isIsolated: boolean): void {
    this.isIsolated = isIsolated;
    if (!isIsolated) return;
    for (const link of [...this.links.values()]) {
      if (link.inboundKind !== 'client') link.drop('kvorum dev has partitioned this node');
    }
  }

  /** Closes some unauthenticated connections when file descriptors run low. */
  freeDescriptors(): void {
    this.listener.freeDescriptors();
  }

  /** The number of unauthenticated connections, including plain HTTP. */
  get unauthenticatedCount(): number {
    return this.listener.unauthenticatedCount;
  }

  /** Drops the outbound links whose peer is no longer trusted. */
  private dropUntrusted(security: TlsAuthenticator): void {
    for (const id of [...this.dialersByLink.keys()]) {
      const link = this.links.get(id);
      if (link === undefined || security.isStillTrusted(link.socket as TLSSocket)) continue;
      link.drop('its certificate is not trusted any more');
    }
  }

  private onAccepted(kind: SlotKind, connection: Connection): void {
    const { webSocket, socket } = connection;
    if (this.stopPromise !== undefined || (this.isIsolated && kind === 'member')) return discardWebSocket(webSocket);
    const { clientBufferedBytesMax, peerBufferedBytesMax } = this.limits;
    const isClient = kind === 'client';
    const bufferedBytesMax = isClient ? clientBufferedBytesMax : peerBufferedBytesMax;
    const link = this.open({ ...connection, inboundKind: kind, bufferedBytesMax });
    if (isClient) {
      // A socket emits `drain` after exceeding its high-water mark, which is far below `linkBacklogBytes`.
      socket.on('drain', () => this.onLinkDrained(link));
      this.currentHandler().onClientAccepted(link.id);
    } else this.currentHandler().onPeerAccepted(link.id);
  }

  private onLinkDrained(link: Link): void {
    if (this.links.has(link.id)) this.currentHandler().onClientDrained(link.id);
  }

  private onDialed(dialer: Dialer, connection: Connection): void {
    if (this.isIsolated) {
      discardWebSocket(connection.webSocket);
      return dialer.onLinkClosed();
    }
    const { peerBufferedBytesMax: bufferedBytesMax } = this.limits;
    const link = this.open({ ...connection, inboundKind: undefined, bufferedBytesMax });
    const older = [...this.dialersByLink].find(([, owner]) => owner === dialer)?.[0];
    this.dialersByLink.set(link.id, dialer);
    this.currentHandler().onPeerDialed(link.id, dialer.peerId);
    if (older !== undefined) this.closeReplaced(older);
  }

  /** Closes a link that a newer one to the same peer has replaced. */
  private closeReplaced(id: LinkId): void {
    const link = this.links.get(id);
    if (link === undefined) return;
    this.removeLink(link);
    link.close('replaced by a newer connection');
    this.currentHandler().onClosed(id);
  }

  private onDialFailed(dialer: Dialer, reason: string, isRejected: boolean): void {
    const { peerId, address } = dialer;
    if (isRejected) this.report({ kind: 'peerRefused', peerId, address, reason });
    else if (dialer.takeOutageLogPermit()) this.report({ kind: 'peerUnreachable', peerId, address, reason });
    this.currentHandler().onPeerUnreachable(peerId);
  }

  private open(options: Omit<LinkOptions, 'id' | 'events'>): Link {
    const { webSocket } = options;
    const id = this.nextLinkId++;
    const link = new Link({ ...options, id, events: this.linkEvents });
    this.links.set(id, link);
    this.livenessCheckBucketForLink(id).add(link);
    this.webSockets.add(webSocket);
    webSocket.once('close', () => this.webSockets.delete(webSocket));
    return link;
  }

  private onLinkClosed(link: Link, reason: string): void {
    const dialer = this.removeLink(link);
    this.report({ kind: 'linkGone', link: link.id, reason });
    this.currentHandler().onClosed(link.id);
    dialer?.onLinkClosed();
  }

  /** Removes the link from all tables. Returns its dialer, if any. */
  private removeLink(link: Link): Dialer | undefined {
    const dialer = this.dialersByLink.get(link.id);
    this.links.delete(link.id);
    this.livenessCheckBucketForLink(link.id).delete(link);
    this.dialersByLink.delete(link.id);
    return dialer;
  }

  private checkLiveness(): void {
    this.livenessCheckBucketIndex = (this.livenessCheckBucketIndex + 1) % livenessCheckBucketCount;
    const silentChecksMax = Math.ceil(this.limits.deadAfterMs / this.limits.pingIntervalMs);
    for (const link of this.livenessCheckBucketForLink(this.livenessCheckBucketIndex))
      link.checkLiveness(silentChecksMax);
    this.enforceBufferBudget();
    this.reservations.allowRemeasure();
  }

  /**
   * Enforces the shared buffer budget. The links are scanned only when the process uses much memory.
   */
  private enforceBufferBudget(): void {
    const { bufferedBytesMax: bytesMax } = this.limits;
    if (!this.budgetChecks.isDue(usedMemoryBytes(), this.listener.clientCount)) return;
    const eviction = selectEvictions(this.bufferHolders(), bytesMax);
    if (eviction === undefined) return;
    const { totalBytes, holders } = eviction;
    for (const holder of holders)
      holder.drop('the shared buffer limit was exceeded, and this connection was among the largest');
    this.report({ kind: 'buffersFull', heldBytes: totalBytes, bytesMax, closed: holders.length });
  }

  private *bufferHolders(): Iterable<Link | ApiConnection | Http2Socket> {
    yield* this.listener.protocolSwitch.connections;
    yield* this.listener.apiMounts.connections;
    for (const link of this.links.values()) {
      if (link.inboundKind !== undefined && !link.isMember) yield link;
    }
  }

  private livenessCheckBucketForLink(id: number): Set<Link> {
    return assertDefined(this.livenessCheckBuckets[id % livenessCheckBucketCount], 'group of links');
  }

  private currentHandler(): NetworkHandler {
    assert(this.handler !== undefined, 'the network needs its handler before it is used');
    return this.handler;
  }

  private async closeAll(): Promise<void> {
    clearInterval(this.livenessTimer);
    for (const dialer of this.dialers.values()) dialer.stop();
    this.dialers.clear();
    this.peerHttpClient.stop();
    const closed = this.listener.close();
    for (const id of [...this.links.keys()]) this.close(id, 'the node is stopping');
    const timer = setTimeout(() => {
      for (const webSocket of this.webSockets) webSocket.terminate();
      this.listener.destroyConnections();
    }, this.limits.stopTimeoutMs);
    await closed;
    await Promise.all(
      [...this.webSockets].map((webSocket) => new Promise<void>((resolve) => webSocket.once('close', () => resolve()))),
    );
    clearTimeout(timer);
  }
}

function discardWebSocket(webSocket: WebSocket): void {
  webSocket.on('error', () => undefined);
  webSocket.terminate();
}

/** The memory in buffers and on the heap, or `Infinity` if it is unknown: on Linux, measuring needs a free file descriptor. */
function usedMemoryBytes(): number {
  try {
    // The keys of a response that is formatted as it is read are on the heap.
    const { arrayBuffers, heapUsed } = process.memoryUsage();
    return arrayBuffers + heapUsed;
  } catch {
    return Infinity;
  }
}

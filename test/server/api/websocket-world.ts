// Client connections over a fake network, which encodes requests, decodes responses and lets the test control
// send buffers. Also a caller without a connection.

import type { Identity, LinkId, Network } from '../../../src/base/env.js';
import type { KvorumError } from '../../../src/base/errors.js';
import { anonymousPrincipal, type ResponseFrame, type Caller, type Principal } from '../../../src/server/api/caller.js';
import type { NodeEvent } from '../../../src/server/events.js';
import { ClientConnections, type ClientConnectionsOptions } from '../../../src/server/api/client-connections.js';
import type { RequestFrame } from '../../../src/server/api/dispatcher.js';
import { Streams } from '../../../src/server/api/streams.js';
import { decodeServerFrames } from '../../../src/wire/clients/response-codec.js';
import { encodeClientFrames } from '../../../src/wire/clients/request-codec.js';
import type { ClientFrame } from '../../../src/wire/clients/requests.js';
import type { ServerFrame, ServerHello } from '../../../src/wire/clients/responses.js';
import { localVersions } from '../../../src/wire/versions.js';
import { VirtualTime } from '../../fake-time.js';
import { Held, Numbers } from './stream-topics.js';
import { unexpected } from './open-access.js';

/** Records its responses. */
export class FakeCaller implements Caller {
  principal: Principal = anonymousPrincipal;
  readonly limits = { requestsMax: 1_000, streamsMax: 10 };
  address = '';
  supportsSlots = false;
  isGone = false;
  writableBytes = 65_536;
  readonly cancelled = new Set<number>();
  readonly responses: ResponseFrame[] = [];

  isCancelled(requestId: number): boolean {
    return this.cancelled.has(requestId);
  }

  respond(frame: ResponseFrame): void {
    this.responses.push(frame);
  }
}

export const clientHello: ClientFrame = { kind: 'hello', ...localVersions, clusterId: undefined };

const serverHello: ServerHello = {
  kind: 'hello',
  ...localVersions,
  formatLevel: 1,
  clusterId: 'c',
  nodeId: 'n1',
  members: [{ nodeId: 'n1', address: 'n1:1' }],
  leaderId: 'n1',
  term: 1,
  clusterTimeMs: 0,
};

interface WorldLimits {
  readonly requestsMax: number;
  readonly streamsMax: number;
  readonly nodeStreamsMax: number;
}

const defaultLimits: WorldLimits = { requestsMax: 1_000, streamsMax: 1_000, nodeStreamsMax: 10_000 };

export class ClientsWorld {
  readonly time = new VirtualTime();
  readonly sent = new Map<LinkId, ServerFrame[]>();
  readonly closed = new Map<LinkId, string>();
  /** Links that reject sends. */
  readonly full = new Set<LinkId>();
  /** Links that never drain: sent bytes accumulate in `buffered`. */
  readonly stuck = new Set<LinkId>();
  readonly buffered = new Map<LinkId, number>();
  /** Links that the node has paused. */
  readonly paused = new Set<LinkId>();
  /** The authenticated identity of each link. */
  readonly identities = new Map<LinkId, Identity>();
  /** The network's admission error for a client that has sent its hello. */
  admit: (link: LinkId) => KvorumError | undefined = () => undefined;
  readonly events: NodeEvent[] = [];
  readonly requests: { readonly caller: Caller; readonly frame: RequestFrame }[] = [];
  hello: ServerHello | undefined = serverHello;
  readonly numbers = new Numbers();
  readonly held = new Held();
  readonly streams: Streams;
  readonly clients: ClientConnections;
  /** A flush was requested for the end of the tick. */
  isWoken = false;
  private readonly nextTick: (() => void)[] = [];

  constructor(limits: Partial<WorldLimits> = {}, request?: ClientConnectionsOptions['handleRequest']) {
    const { requestsMax, streamsMax, nodeStreamsMax } = { ...defaultLimits, ...limits };
    this.streams = new Streams({
      topics: { numbers: this.numbers, held: this.held },
      clock: this.time.clock,
      report: (event) => this.events.push(event),
      streamsMax: nodeStreamsMax,
      sliceMs: 2,
      scheduleFlush: () => (this.isWoken = true),
      defer: (callback) => this.nextTick.push(callback),
    });
    this.clients = new ClientConnections({
      tokens: { authenticate: unexpected, watchToken: unexpected },
      network: this.network(),
      report: (event) => this.events.push(event),
      timers: this.time.timers,
      limits: { requestsMax, streamsMax },
      openStream: (caller, frame) => this.streams.open(caller, frame),
      streams: this.streams,
      onDrained: () => undefined,
      tryRelay: () => false,
      fetchClusterTime: (_caller, done) => done(undefined),
      serverHello: () => this.hello ?? 'this node is not part of a formed cluster yet',
      handleRequest: request ?? ((caller, frame) => this.requests.push({ caller, frame })),
      scheduleFlush: () => (this.isWoken = true),
    });
  }

  /** Opens a connection and completes its handshake. */
  connect(link: LinkId): void {
    this.clients.accept(link);
    this.send(link, clientHello);
    this.tick();
  }

  send(link: LinkId, ...frames: readonly ClientFrame[]): void {
    this.clients.receive(link, encodeClientFrames(frames));
  }

  /** Runs the callbacks deferred so far, but not those that they defer. */
  runDeferred(): void {
    let isOver = false;
    this.time.after(0, () => (isOver = true));
    this.time.run(0, () => isOver);
  }

  /** Ends the tick, if a flush was requested. */
  tick(): void {
    if (!this.isWoken) return;
    this.isWoken = false;
    this.clients.flush();
    this.streams.flush();
    for (const callback of this.nextTick.splice(0)) callback();
  }

  /** Runs ticks until no more are requested. */
  ticks(): void {
    for (let rounds = 0; this.isWoken; rounds++) {
      if (rounds > 100_000) throw new Error('it does not come to rest');
      this.tick();
    }
  }

  /** Empties the link's send buffer. */
  drain(link: LinkId): void {
    this.buffered.delete(link);
    this.clients.onLinkDrained(link);
  }

  /** The frames sent over a link since the last call, without the hello. */
  take(link: LinkId): ServerFrame[] {
    const frames = this.sent.get(link) ?? [];
    this.sent.delete(link);
    return frames.filter(({ kind }) => kind !== 'hello');
  }

  private network(): Network {
    const nothing = (): void => undefined;
    return {
      dial: nothing,
      stopDialing: nothing,
      send: (link, message) => {
        if (this.full.has(link) || this.closed.has(link)) return false;
        if (this.stuck.has(link)) this.buffered.set(link, (this.buffered.get(link) ?? 0) + message.length);
        this.sent.set(link, [...(this.sent.get(link) ?? []), ...decodeServerFrames(message)]);
        return true;
      },
      admit: (link) => this.admit(link),
      getIdentity: (link) => this.identities.get(link),
      getOrigin: () => ({ address: 'a', isLocal: false }),
      bufferedBytes: (link) => this.buffered.get(link) ?? 0,
      pause: (link) => void this.paused.add(link),
      resume: (link) => void this.paused.delete(link),
      close: (link, reason) => void this.closed.set(link, reason),
    };
  }
}

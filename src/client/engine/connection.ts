// The connection to one address: dialing with back-off, handshake, and answers matched to requests. It
// decides nothing about requests: what is answered, unsent or lost goes to `ConnectionEvents`. Requests leave
// it exactly once, by one of these three or because the engine takes them back.

import { AscendingMap } from '../../base/ascending-map.js';
import { assertNever } from '../../base/assert.js';
import { KvorumError } from '../../base/errors.js';
import { decodeServerFrames } from '../../wire/clients/answer-codec.js';
import type { ErrorAnswer, LeaderNotice, ServerFrame, ServerHello } from '../../wire/clients/answers.js';
import { mismatchInCloseReason, ownVersions } from '../../wire/versions.js';
import { ClusterTime } from './cluster-time.js';
import type { EngineContext, LinkOwner } from './context.js';
import type { LinkId } from './env.js';
import { Liveness } from './liveness.js';
import { Outbox } from './outbox.js';
import type { PendingRequest, RequestCarrier, SentRequest } from './pending-request.js';
import { ReadStanding } from './read-standing.js';
import type { EngineResult } from './requests.js';
import { StreamTable, type StreamHandle, type StreamReader, type StreamRequest } from './streams.js';
import { Alarm } from './timer-queue.js';

/**
 * `down`: waits to dial again; `parked`: leads to a node that has a connection already, waits until that one
 * is lost; `dialing`: no hello yet; `ready`: requests may be sent; `stopped`: for good.
 */
export type ConnectionState = 'down' | 'parked' | 'dialing' | 'ready' | 'stopped';

export interface ConnectionEvents {
  /** Returns why the node must not be talked to, or `duplicate`, or `undefined` to accept it. */
  onHello(connection: Connection, hello: ServerHello): KvorumError | 'duplicate' | undefined;
  /** The cluster is another one, made of a backup: nothing that was asked before can be known any more. */
  onRestored(): void;
  /** A node greets again: the members are others than before. */
  onMembers(hello: ServerHello): void;
  onReady(connection: Connection): void;
  onLeaderNotice(connection: Connection, notice: LeaderNotice): void;
  onAnswer(connection: Connection, request: SentRequest, answer: EngineResult | ErrorAnswer): void;
  /** A response to a request that was given up or sent to another node. */
  onLateAnswer(answer: EngineResult | ErrorAnswer): void;
  /** These were not sent: nothing of them has left. */
  onUnsent(requests: readonly SentRequest[]): void;
  /** The connection is gone, or a dial failed. These were sent and not answered. */
  onLost(connection: Connection, requests: readonly SentRequest[]): void;
  /** Frames of streams wait to be flushed. */
  onGathered(): void;
  /** Its cluster time was refreshed, or could not be. */
  onClusterTime(): void;
  /** The node is silent although an answer of it is waited for. */
  onSuspect(connection: Connection): void;
  /** Nobody is connected who leads and answers: whoever can tell of another leader is missed. */
  readonly isLeaderMissing: boolean;
}

/** How long a connection that took nothing is left alone. */
const blockedMs = 5;
/** A connection that lived this long is dialed again without back-off. */
const stableMs = 1_000;

export class Connection implements LinkOwner, RequestCarrier {
  readonly address: string;
  state: ConnectionState = 'down';
  /** Who answered at this address last. */
  nodeId: string | undefined = undefined;
  /** The highest format level that this node knows. */
  formatLevelMax = 0;
  /** Who leads as this node says, while ready. */
  leaderId: string | undefined = undefined;
  leaderTerm = 0;
  /** Why nobody leads, as this node says; empty when somebody does. */
  noLeaderWords = '';
  /** It refused to act as leader; until then it is not taken for one. */
  deniedUntilMs = -Infinity;
  /** Milliseconds from question to answer; smoothed when it rises. */
  latencyMs = Infinity;
  readsOutstanding = 0;
  readonly reads: ReadStanding;
  readonly clusterTime: ClusterTime;
  /** Why it was lost or could not be reached, and when. */
  lastError: KvorumError | undefined = undefined;
  failedAtMs = -Infinity;
  private readonly context: EngineContext;
  private readonly events: ConnectionEvents;
  private link: LinkId | undefined;
  /** Sent and not answered, by request number. */
  private readonly outstanding = new AscendingMap<SentRequest>();
  private readonly streams: StreamTable;
  private readonly outbox: Outbox;
  private readonly liveness: Liveness;
  /** Of the last ping. The pong of an earlier one, which stood behind many answers, measures nothing. */
  private pingId = 0;
  private blockedUntilMs = -Infinity;
  /** The link took nothing when it was given something last: its buffer is full, or it is closing. */
  private isRefusing = false;
  private openedAtMs = 0;
  private readyAtMs = 0;
  private failures = 0;
  private readonly dialAlarm: Alarm;

  constructor(context: EngineContext, address: string, events: ConnectionEvents) {
    this.context = context;
    this.address = address;
    this.events = events;
    this.reads = new ReadStanding(context);
    this.clusterTime = new ClusterTime(context, address, () => events.onClusterTime());
    this.outbox = new Outbox({
      send: (message) => this.send(message),
      left: (request, nowMs) => this.left(request, nowMs),
    });
    this.streams = new StreamTable({
      nextRequestId: () => context.nextRequestId(),
      send: (frame) => {
        // What is said while the streams of a lost link are ending has nobody to go to.
        if (this.state !== 'ready') return;
        this.outbox.add(frame, undefined, frame.kind === 'openStream' ? frame.argument.length : 0);
        events.onGathered();
      },
    });
    this.liveness = this.watch();
    this.dialAlarm = new Alarm(context.alarms, () => this.onDialAlarm());
  }

  private watch(): Liveness {
    const isWaiting = (): boolean => this.outstanding.size > 0 || this.isRefusing;
    const isListening = (): boolean => this.streams.size > 0 || this.events.isLeaderMissing;
    return new Liveness(this.context, {
      get isWaiting() {
        return isWaiting();
      },
      get isListening() {
        return isListening();
      },
      ping: (nowMs) => {
        this.ping(nowMs);
        if (this.isSuspect) this.events.onSuspect(this);
      },
      silent: (silentMs) =>
        this.fail(new KvorumError('UNAVAILABLE', `silent for ${Math.round(silentMs)} ms`)),
    });
  }

  /** Silent although it was pinged. */
  get isSuspect(): boolean {
    return this.liveness.isSuspect;
  }

  hasHeardSince(sinceMs: number): boolean {
    return this.liveness.hasHeardSince(sinceMs);
  }

  /** Dials now if it waits to dial. */
  dial(): void {
    if (this.state !== 'down' && this.state !== 'parked') return;
    this.state = 'dialing';
    this.openedAtMs = this.context.env.clock.nowMs();
    this.dialAlarm.set(this.openedAtMs + this.context.limits.dialTimeoutMs);
    this.link = this.context.open(this.address, this);
  }

  /** For good; its requests are not reported. */
  stop(reason: string): void {
    this.flush(this.context.env.clock.nowMs());
    this.reset();
    this.closeLink(reason);
    this.state = 'stopped';
  }

  /** What is at the other end is not wanted any more. */
  leave(reason: string): void {
    if (this.state !== 'ready') return;
    this.fail(new KvorumError('UNAVAILABLE', reason));
    this.dial();
  }

  /** The machine was suspended while the connection was up: it is closed, and dialed again at once. */
  suspended(unseenMs: number): void {
    this.leave(`this machine was suspended for about ${Math.round(unseenMs / 1_000)} s`);
  }

  // ---- requests

  /** Whether a further request may be added now. */
  hasRoom(nowMs: number): boolean {
    if (this.state !== 'ready' || this.isCongested(nowMs)) return false;
    return this.outstanding.size + this.outbox.count < this.context.limits.connectionRequestsMax;
  }

  /** Its buffers are full; nobody says when they are not any more. */
  isCongested(nowMs: number): boolean {
    if (this.state !== 'ready' || this.link === undefined) return false;
    const { limits, env } = this.context;
    const bufferedBytes = this.outbox.bytes + env.network.bufferedBytes(this.link);
    return nowMs < this.blockedUntilMs || bufferedBytes >= limits.connectionBufferBytesMax;
  }

  /** Something waits here to be sent. */
  get hasUnsent(): boolean {
    return this.outbox.count > 0;
  }

  /** Takes a request for the next message. The caller flushes in the same turn. */
  add(request: PendingRequest, nowMs: number): void {
    const requestId = this.context.nextRequestId();
    request.send(this, requestId);
    if (!request.isWrite) this.readsOutstanding++;
    this.outbox.add(request.frame(requestId, nowMs), request, request.bytes);
  }

  forget(request: SentRequest, quietly: boolean): void {
    const isOutstanding = this.outstanding.delete(request.requestId);
    if (!request.isWrite) this.readsOutstanding--;
    if (!isOutstanding || quietly) return;
    this.outbox.add({ kind: 'cancel', requestId: request.requestId }, undefined, 0);
  }

  /** Takes back what was sent and is chosen: it goes elsewhere. */
  takeBack(choose: (request: SentRequest) => boolean): SentRequest[] {
    const taken = this.outstanding.values().filter(choose);
    for (const request of taken) this.forget(request, true);
    return taken;
  }

  /** Finds out now whether the node is still there, and how far away. */
  doubt(nowMs: number): void {
    if (this.state === 'ready') this.liveness.doubt(nowMs);
  }

  /** Sends what was gathered, in messages near the target size. */
  flush(nowMs: number): void {
    if (this.outbox.flush(nowMs)) return;
    this.blockedUntilMs = nowMs + blockedMs;
    this.returnUnsent();
  }

  private send(message: Uint8Array): boolean {
    const { env } = this.context;
    const isTaken = this.link !== undefined && env.network.send(this.link, message);
    // A socket may be closing for long, and tells nobody: what cannot be sent is waited for as an answer is.
    if (!isTaken && !this.isRefusing && this.outstanding.size === 0) this.liveness.waits(env.clock.nowMs());
    this.isRefusing = !isTaken;
    return isTaken;
  }

  private left(request: SentRequest, nowMs: number): void {
    request.left(nowMs);
    if (this.outstanding.size === 0) this.liveness.waits(nowMs);
    this.outstanding.set(request.requestId, request);
  }

  private returnUnsent(): void {
    const unsent = this.outbox.takeRequests();
    for (const request of unsent) if (!request.isWrite) this.readsOutstanding--;
    if (unsent.length > 0) this.events.onUnsent(unsent);
  }

  // ---- streams

  /** Whether a further stream may be opened now, as far as this side is concerned. */
  get hasRoomForStream(): boolean {
    return this.streams.hasRoom && this.outbox.count < this.context.limits.connectionRequestsMax;
  }

  /** Opens a stream on a connection that is ready and has room for it. */
  openStream(request: StreamRequest, reader: StreamReader): StreamHandle {
    const isFirst = this.outstanding.size === 0 && this.streams.size === 0;
    if (isFirst) this.liveness.waits(this.context.env.clock.nowMs());
    return this.streams.add(request, reader, this.nodeId);
  }

  /** Nobody reads them any more. */
  endStreams(error: KvorumError): void {
    this.streams.endAll(error);
  }

  // ---- the link

  linkOpened(): void {
    // A node of a later restore does not know this one, and would refuse it: its hello is judged here.
    const clusterId = this.context.lineage.isRestored ? undefined : this.context.clusterId;
    this.outbox.add({ kind: 'hello', ...ownVersions, clusterId }, undefined, 0);
    this.flush(this.context.env.clock.nowMs());
  }

  linkMessage(message: Uint8Array): void {
    const { link } = this;
    const nowMs = this.context.env.clock.nowMs();
    this.liveness.heard(nowMs);
    try {
      for (const frame of decodeServerFrames(message)) {
        // A frame before this one may have been the last of the connection.
        if (this.link !== link) return;
        if (this.state === 'dialing') this.receiveFirst(frame, nowMs);
        else this.receive(frame, nowMs);
      }
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
      const isStranger = error.code === 'PROTOCOL' && this.state === 'dialing';
      const message = `not a kvorum node, or one of another version: ${error.message}`;
      this.fail(
        isStranger ? new KvorumError('PROTOCOL', message, { cause: error, details: error.details }) : error,
      );
    }
  }

  linkClosed(reason: string, isDenied: boolean): void {
    this.link = undefined;
    this.lost(mismatchInCloseReason(reason) ?? new KvorumError(isDenied ? 'DENIED' : 'UNAVAILABLE', reason));
  }

  private receiveFirst(frame: ServerFrame, nowMs: number): void {
    switch (frame.kind) {
      case 'hello':
        this.greet(frame, nowMs);
        return;
      case 'error':
        this.fail(new KvorumError('UNAVAILABLE', `${frame.code}: ${frame.message}`));
        return;
      case 'leader':
      case 'pong':
      case 'written':
      case 'got':
      case 'page':
      case 'counted':
      case 'status':
      case 'formatRaised':
      case 'transacted':
      case 'changed':
      case 'dated':
      case 'leases':
      case 'leaseKeys':
      case 'members':
      case 'memberChanged':
      case 'joined':
      case 'streamData':
      case 'streamEnd':
        throw new KvorumError('PROTOCOL', `the node sent ${frame.kind} before its hello`);
      default:
        assertNever(frame);
    }
  }

  private receive(frame: ServerFrame, nowMs: number): void {
    switch (frame.kind) {
      case 'hello':
        if (frame.nodeId !== this.nodeId || frame.clusterId !== this.context.clusterId) {
          throw new KvorumError('PROTOCOL', 'the node greets a second time, as another one');
        }
        this.events.onMembers(frame);
        return;
      case 'leader':
        this.heardOfLeader(frame);
        this.events.onLeaderNotice(this, frame);
        return;
      case 'pong': {
        const roundTripMs = this.liveness.roundTripMs(nowMs);
        if (roundTripMs !== undefined && frame.requestId === this.pingId) this.measured(roundTripMs);
        return;
      }
      case 'error':
      case 'written':
      case 'got':
      case 'page':
      case 'counted':
      case 'status':
      case 'formatRaised':
      case 'transacted':
      case 'changed':
      case 'dated':
      case 'leases':
      case 'leaseKeys':
      case 'members':
      case 'memberChanged':
      case 'joined':
        this.answered(frame, nowMs);
        return;
      case 'streamData':
      case 'streamEnd':
        this.streams.receive(frame);
        return;
      default:
        assertNever(frame);
    }
  }

  private answered(frame: EngineResult | ErrorAnswer, nowMs: number): void {
    const request = this.outstanding.get(frame.requestId);
    // Not waited for any more: given up, or taken to another node.
    if (request === undefined) {
      this.events.onLateAnswer(frame);
      return;
    }
    if (frame.kind !== 'error' && frame.kind !== request.rule.answer) {
      throw new KvorumError('PROTOCOL', `the node answered a ${request.request.kind} with ${frame.kind}`);
    }
    this.outstanding.delete(frame.requestId);
    if (!request.isWrite) this.readsOutstanding--;
    if (frame.kind === 'got') this.reads.measure(request, nowMs);
    this.events.onAnswer(this, request, frame);
  }

  private greet(hello: ServerHello, nowMs: number): void {
    const refusal = this.events.onHello(this, hello);
    if (refusal instanceof KvorumError) {
      this.fail(refusal);
      return;
    }
    this.nodeId = hello.nodeId;
    this.formatLevelMax = hello.formatLevelMax;
    this.measured(nowMs - this.openedAtMs);
    if (refusal === 'duplicate') {
      this.reset();
      this.closeLink('another connection to this node is in use');
      this.state = 'parked';
      return;
    }
    this.state = 'ready';
    this.readyAtMs = nowMs;
    this.lastError = undefined;
    this.dialAlarm.clear();
    this.liveness.begin(nowMs);
    this.leaderId = hello.leaderId;
    this.leaderTerm = hello.term;
    this.noLeaderWords = '';
    this.deniedUntilMs = -Infinity;
    this.reads.reset();
    this.clusterTime.learn(hello.nodeId, hello.clusterTimeMs);
    this.events.onReady(this);
  }

  private heardOfLeader(notice: LeaderNotice): void {
    this.leaderId = notice.leaderId;
    this.leaderTerm = notice.term;
    this.noLeaderWords = notice.why;
    if (notice.leaderId === undefined || notice.leaderId !== this.nodeId) return;
    this.deniedUntilMs = -Infinity;
    this.clusterTime.learn(notice.leaderId, notice.clusterTimeMs);
  }

  /** Whoever is busy makes a way look longer, and nothing makes it look shorter: less counts at once. */
  private measured(latencyMs: number): void {
    this.latencyMs = Math.min(latencyMs, 0.8 * this.latencyMs + 0.2 * latencyMs);
  }

  private ping(nowMs: number): void {
    this.pingId = this.context.nextRequestId();
    this.outbox.add({ kind: 'ping', requestId: this.pingId }, undefined, 0);
    this.flush(nowMs);
  }

  /** Closes the link because of what was heard on it, or not heard. */
  private fail(error: KvorumError): void {
    this.closeLink(`${error.code}: ${error.message}`.slice(0, 120));
    this.lost(error);
  }

  private closeLink(reason: string): void {
    if (this.link !== undefined) this.context.close(this.link, reason);
    this.link = undefined;
  }

  private lost(error: KvorumError): void {
    const nowMs = this.context.env.clock.nowMs();
    const wasStable = this.state === 'ready' && nowMs - this.readyAtMs >= stableMs;
    const requests = this.outstanding.values();
    this.returnUnsent();
    this.reset();
    this.state = 'down';
    this.lastError = error;
    this.failedAtMs = nowMs;
    this.failures = wasStable ? 0 : this.failures + 1;
    const { reconnectMsMin, reconnectMsMax } = this.context.limits;
    this.dialAlarm.set(nowMs + this.context.backOffMs(this.failures, reconnectMsMin, reconnectMsMax));
    this.events.onLost(this, requests);
    const message = `the stream's connection to ${this.address} is lost: ${error.message}`;
    this.streams.endAll(new KvorumError('UNAVAILABLE', message, { cause: error }));
  }

  private reset(): void {
    this.dialAlarm.clear();
    this.liveness.reset();
    this.clusterTime.reset();
    this.outstanding.clear();
    this.outbox.clear();
    this.readsOutstanding = 0;
    this.blockedUntilMs = -Infinity;
    this.isRefusing = false;
  }

  private onDialAlarm(): void {
    if (this.state === 'down') this.dial();
    else
      this.fail(new KvorumError('UNAVAILABLE', `no answer within ${this.context.limits.dialTimeoutMs} ms`));
  }
}

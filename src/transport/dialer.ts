// Maintains one outbound connection to a peer, redialing until it is stopped. Each failed attempt is reported
// once. A refused connection is reported immediately, because it indicates a dead process and lets an
// election start early. The backoff uses full jitter, so the peers of a restarted node do not all reconnect
// at once.

import { randomFillSync } from 'node:crypto';
import type { createConnection, Socket, TcpNetConnectOpts } from 'node:net';
import type { TLSSocket } from 'node:tls';
import { WebSocket, type ClientOptions } from 'ws';
import { assert } from '../base/assert.js';
import { exponentialBackoffMs } from '../base/backoff.js';
import type { Identity, NodeId } from '../base/env.js';
import { describePendingLookup, lookupHost } from '../base/host-lookup.js';
import { describeSocketError, listSocketErrors } from '../base/socket-errors.js';
import { wireLimits } from '../wire/limits.js';
import { loopbackHeaderName, FrameMasks, isDirectLoopback } from '../wire/masking.js';
import { ConnectRace } from './connect-race.js';
import type { TransportLimits } from './limits.js';
import type { Connection } from './link.js';
import type { TlsAuthenticator } from './tls-policy.js';

export interface DialerEvents {
  onOpen(dialer: Dialer, connection: Connection): void;
  /** `isRejected`: something is listening at the address, but one side rejected the other. */
  onFailed(dialer: Dialer, reason: string, isRejected: boolean): void;
}

export interface DialerOptions {
  readonly peerId: NodeId;
  /** host:port */
  readonly address: string;
  readonly limits: TransportLimits;
  /** `undefined` without TLS: the peer is not authenticated here. */
  readonly authenticator: TlsAuthenticator | undefined;
  readonly events: DialerEvents;
  /** Whether a timeout may mean that the peer's accept queue is full, and not that the peer is down. */
  readonly mayPeerBeBusy: () => boolean;
}

/** How much of an HTTP rejection's body is reported. */
const rejectionBytesMax = 500;
/** An outage is logged once it has lasted longer than a quick restart, and then at intervals. */
const outageLogDelayMs = 2_000;
const outageLogIntervalMs = 60_000;
const busyPeerTimeoutFactor = 3;

export class Dialer {
  readonly peerId: NodeId;
  readonly address: string;
  private readonly limits: TransportLimits;
  private readonly authenticator: TlsAuthenticator | undefined;
  private readonly events: DialerEvents;
  private readonly mayPeerBeBusy: () => boolean;
  /** Whether an attempt has timed out since a link was last open. */
  private hasTimedOut = false;
  /** It precedes `connectingSocket`, and runs only while no link is open. */
  private race: ConnectRace | undefined;
  private isStopped = false;
  /** The attempt in progress; `undefined` while a link is open or during backoff. */
  private connectingSocket: WebSocket | undefined;
  /** The backoff timer, or the timeout of the attempt in progress. */
  private timer: NodeJS.Timeout | undefined;
  /** Attempts since the last stable link. Determines the backoff. */
  private failureCount = 0;
  /** When the open link was opened, in monotonic milliseconds. */
  private openedAtMs: number | undefined;
  private outageLogDueMs = performance.now() + outageLogDelayMs;

  constructor(options: DialerOptions) {
    this.peerId = options.peerId;
    this.address = options.address;
    this.limits = options.limits;
    this.authenticator = options.authenticator;
    this.events = options.events;
    this.mayPeerBeBusy = options.mayPeerBeBusy;
  }

  /** Starts dialing. No event is emitted from inside this call. */
  start(): void {
    assert(this.connectingSocket === undefined && this.openedAtMs === undefined, 'a dialer starts only once');
    this.connect();
  }

  /** Cancels the current attempt or backoff; the owner closes an open link. No events follow. */
  stop(): void {
    this.isStopped = true;
    clearTimeout(this.timer);
    this.race?.cancel();
    this.connectingSocket?.terminate();
    this.connectingSocket = undefined;
  }

  /**
   * Dials a replacement while the current link stays open, and delivers it through `onOpen`. Used after a
   * certificate change, so that both sides verify each other again.
   */
  dialReplacement(): void {
    if (this.isStopped || this.openedAtMs === undefined || this.connectingSocket !== undefined) return;
    clearTimeout(this.timer);
    this.connect();
  }

  /**
   * Redials after the link from `onOpen` has closed: immediately if it was stable, otherwise with backoff.
   */
  onLinkClosed(): void {
    if (this.isStopped || this.openedAtMs === undefined) return;
    if (performance.now() - this.openedAtMs >= this.limits.stableAfterMs) this.failureCount = 0;
    this.openedAtMs = undefined;
    this.outageLogDueMs = performance.now() + outageLogDelayMs;
    // A replacement is already being dialed.
    if (this.connectingSocket !== undefined) return;
    clearTimeout(this.timer);
    if (this.failureCount++ === 0) this.connect();
    else this.scheduleRedial();
  }

  /** Returns whether a failed attempt should be logged now. If so, the next line is due after an interval. */
  takeOutageLogPermit(): boolean {
    if (performance.now() < this.outageLogDueMs) return false;
    this.outageLogDueMs = performance.now() + outageLogIntervalMs;
    return true;
  }

  private connect(): void {
    if (!this.hasTimedOut || this.openedAtMs !== undefined || !this.mayPeerBeBusy()) return this.openWebSocket();
    this.race = new ConnectRace(this.address, (result) => {
      clearTimeout(this.timer);
      if (result instanceof Error) this.fail(describeSocketError(result));
      else this.openWebSocket(result);
    });
    this.timer = setTimeout(() => {
      this.race?.cancel();
      this.fail(this.describeTimeout());
    }, this.limits.dialTimeoutMs);
  }

  private describeTimeout(): string {
    return describePendingLookup(this.address) ?? 'the connection attempt timed out';
  }

  /** `tcpSocket` is the winner of a race. It still has to wait in the accept queue, so it gets more time. */
  private openWebSocket(tcpSocket?: Socket): void {
    const masks = new FrameMasks(randomFillSync);
    let attempt: WebSocket;
    try {
      const scheme = this.authenticator === undefined ? 'ws' : 'wss';
      attempt = new WebSocket(`${scheme}://${this.address}/raft`, this.socketOptions(masks, tcpSocket));
    } catch (error) {
      tcpSocket?.destroy();
      // The address is invalid. Report it as a failed attempt, but not from inside `start`.
      this.timer = setTimeout(() => this.fail((error as Error).message), 0);
      return;
    }
    this.connectingSocket = attempt;
    const timeoutMs = this.limits.dialTimeoutMs * (tcpSocket === undefined ? 1 : busyPeerTimeoutFactor);
    this.timer = setTimeout(() => {
      this.hasTimedOut = true;
      attempt.terminate();
      this.failAttempt(attempt, this.describeTimeout());
    }, timeoutMs);
    this.observeAttempt(attempt, masks);
  }

  private observeAttempt(attempt: WebSocket, masks: FrameMasks): void {
    let reason = 'the connection closed before it was established';
    let socket: Socket | undefined;
    attempt.on('upgrade', (response) => {
      socket = response.socket;
      // TLS between members ends at the member itself, so no proxy sees the frames.
      const isEncrypted = this.authenticator !== undefined;
      if (isEncrypted || isDirectLoopback(socket, response.headers[loopbackHeaderName])) masks.disable();
    });
    let isRejected = false;
    attempt.on('error', (error: NodeJS.ErrnoException) => {
      // A system call error means that the peer is unreachable. Any other error comes from the remote
      // program.
      const isSystemError = listSocketErrors(error).some(({ syscall }) => syscall !== undefined);
      isRejected = error.code === 'EPROTO' || (!isSystemError && error.code !== 'ECONNRESET');
      reason =
        error.code === 'EPROTO'
          ? 'the TLS handshake failed; check that both nodes use TLS'
          : describeSocketError(error);
    });
    attempt.on('unexpected-response', (_request, response) => {
      const end = (body: string): void => {
        attempt.terminate();
        this.failAttempt(attempt, `refused with HTTP status ${response.statusCode}: ${body}`, true);
      };
      response.once('data', (body: Buffer) => end(body.toString('utf8', 0, rejectionBytesMax).trim()));
      response.once('end', () => end('no reason given'));
    });
    attempt.once('close', () => this.failAttempt(attempt, reason, isRejected));
    attempt.once('open', () => {
      if (this.connectingSocket !== attempt || socket === undefined) return;
      let identity: Identity | undefined;
      try {
        identity = this.authenticator?.verifyOutbound(socket as TLSSocket, this.peerId);
      } catch (error) {
        attempt.terminate();
        this.failAttempt(attempt, (error as Error).message, true);
        return;
      }
      clearTimeout(this.timer);
      this.connectingSocket = undefined;
      this.hasTimedOut = false;
      this.openedAtMs = performance.now();
      this.events.onOpen(this, { webSocket: attempt, socket, identity });
    });
  }

  /** The type declarations of ws lack the options `closeTimeout` and `lookup`. */
  private socketOptions(
    masks: FrameMasks,
    tcpSocket: Socket | undefined,
  ): ClientOptions & { closeTimeout: number; lookup: typeof lookupHost } {
    const { authenticator, peerId } = this;
    // With a custom `createConnection`, ws uses no agent, so no TLS session is cached for resumption.
    const connect = (options: TcpNetConnectOpts): Socket | undefined =>
      authenticator?.connect(peerId, options.host ?? '', options.port, tcpSocket) ?? tcpSocket;
    return {
      ...((authenticator ?? tcpSocket) === undefined ? {} : { createConnection: connect as typeof createConnection }),
      lookup: lookupHost,
      perMessageDeflate: false,
      maxPayload: wireLimits.messageBytesMax,
      closeTimeout: this.limits.closeTimeoutMs,
      followRedirects: false,
      generateMask: masks.generate,
    };
  }

  /** Ends a failed attempt. Later events of the same attempt are ignored. */
  private failAttempt(attempt: WebSocket, reason: string, isRejected = false): void {
    if (this.connectingSocket !== attempt) return;
    clearTimeout(this.timer);
    this.connectingSocket = undefined;
    this.fail(reason, isRejected);
  }

  private fail(reason: string, isRejected = false): void {
    if (this.isStopped) return;
    this.failureCount++;
    this.scheduleRedial();
    // A failed replacement is not reported while the old link is still open.
    if (this.openedAtMs === undefined) this.events.onFailed(this, reason, isRejected);
  }

  private scheduleRedial(): void {
    const { redialMsMin, redialMsMax } = this.limits;
    const upperMs = exponentialBackoffMs(this.failureCount, redialMsMin, redialMsMax);
    const delayMs = redialMsMin + Math.random() * (upperMs - redialMsMin);
    this.timer = setTimeout(() => this.connect(), delayMs);
  }
}

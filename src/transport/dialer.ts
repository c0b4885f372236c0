// Keeps one outbound connection to a peer: dials, and dials again, until it is stopped. Every failed try is
// reported once; a refused connection at once, because a dead process answers so and the election waits for
// that hint. The wait between tries is random ("full jitter"), so that peers of a restarted node do not
// arrive in step.

import { randomFillSync } from 'node:crypto';
import type { createConnection, Socket, TcpNetConnectOpts } from 'node:net';
import type { TLSSocket } from 'node:tls';
import { WebSocket, type ClientOptions } from 'ws';
import { assert } from '../base/assert.js';
import type { Identity, NodeId } from '../base/env.js';
import { wireLimits } from '../wire/limits.js';
import { connectionHeader, FrameMasks, isDirectLoopback } from '../wire/masking.js';
import type { TransportLimits } from './limits.js';
import type { Connection } from './link.js';
import type { Security } from './security.js';

export interface DialerEvents {
  onOpen(dialer: Dialer, connection: Connection): void;
  /** `isRefused`: somebody answers there, and does not take the link, or is not to have it. */
  onFailed(dialer: Dialer, reason: string, isRefused: boolean): void;
}

export interface DialerOptions {
  readonly peerId: NodeId;
  /** host:port */
  readonly address: string;
  readonly limits: TransportLimits;
  /** `undefined`: whoever answers is taken for the peer. */
  readonly security: Security | undefined;
  readonly events: DialerEvents;
}

/** Of what a node says that refuses this one. */
const refusalBytesMax = 500;

export class Dialer {
  readonly peerId: NodeId;
  readonly address: string;
  private readonly limits: TransportLimits;
  private readonly security: Security | undefined;
  private readonly events: DialerEvents;
  private stopped = false;
  /** The try under way; `undefined` while a link is open or a wait runs. */
  private attempt: WebSocket | undefined;
  /** The wait before the next try, or the time limit of the one under way. */
  private timer: NodeJS.Timeout | undefined;
  /** Tries since the last link that lasted; decides how long the next wait may be. */
  private failures = 0;
  /** When the open link was opened, in monotonic milliseconds. */
  private openedAtMs: number | undefined;

  constructor(options: DialerOptions) {
    this.peerId = options.peerId;
    this.address = options.address;
    this.limits = options.limits;
    this.security = options.security;
    this.events = options.events;
  }

  /** Begins to dial. Events come later, never from inside this call. */
  start(): void {
    assert(this.attempt === undefined && this.openedAtMs === undefined, 'a dialer starts only once');
    this.connect();
  }

  /** Ends the try or wait under way; an open link is the owner's. No event comes after this. */
  stop(): void {
    this.stopped = true;
    clearTimeout(this.timer);
    this.attempt?.terminate();
    this.attempt = undefined;
  }

  /**
   * Dials once more while the link stands, and gives out the new one by `onOpen`: who dials shows another
   * certificate now, or wants to see that of the peer again.
   */
  replace(): void {
    if (this.stopped || this.openedAtMs === undefined || this.attempt !== undefined) return;
    clearTimeout(this.timer);
    this.connect();
  }

  /** The link that `onOpen` gave out is gone: dials again, at once unless the link had not lasted. */
  linkGone(): void {
    if (this.stopped || this.openedAtMs === undefined) return;
    if (performance.now() - this.openedAtMs >= this.limits.stableAfterMs) this.failures = 0;
    this.openedAtMs = undefined;
    // What was to replace it is on its way, or waits for its next try.
    if (this.attempt !== undefined) return;
    clearTimeout(this.timer);
    if (this.failures++ === 0) this.connect();
    else this.wait();
  }

  private connect(): void {
    const masks = new FrameMasks(randomFillSync);
    let attempt: WebSocket;
    try {
      const scheme = this.security === undefined ? 'ws' : 'wss';
      attempt = new WebSocket(`${scheme}://${this.address}/raft`, this.socketOptions(masks));
    } catch (error) {
      // An address that is none. Reported like a failed try, but not from inside `start`.
      this.timer = setTimeout(() => this.fail((error as Error).message), 0);
      return;
    }
    this.attempt = attempt;
    this.timer = setTimeout(() => {
      attempt.terminate();
      this.settle(attempt, 'no answer in time');
    }, this.limits.dialTimeoutMs);
    let reason = 'closed before it was open';
    let socket: Socket | undefined;
    attempt.on('upgrade', (response) => {
      socket = response.socket;
      // TLS between members ends at the member itself, so no proxy sees the frames.
      const isEncrypted = this.security !== undefined;
      if (isEncrypted || isDirectLoopback(socket, response.headers[connectionHeader])) masks.disable();
    });
    let isRefused = false;
    attempt.on('error', (error: NodeJS.ErrnoException) => {
      // What the system says is about the way there; all else about who answers.
      isRefused = error.code === 'EPROTO' || (error.syscall === undefined && error.code !== 'ECONNRESET');
      reason = error.code === 'EPROTO' ? 'it does not speak TLS as this node does' : error.message;
    });
    attempt.on('unexpected-response', (_request, response) => {
      const end = (words: string): void => {
        attempt.terminate();
        this.settle(attempt, `refused with HTTP status ${response.statusCode}: ${words}`, true);
      };
      response.once('data', (words: Buffer) => end(words.toString('utf8', 0, refusalBytesMax).trim()));
      response.once('end', () => end('it does not say why'));
    });
    attempt.once('close', () => this.settle(attempt, reason, isRefused));
    attempt.once('open', () => {
      if (this.attempt !== attempt || socket === undefined) return;
      let identity: Identity | undefined;
      try {
        identity = this.security?.judgeDialed(socket as TLSSocket, this.peerId);
      } catch (error) {
        attempt.terminate();
        this.settle(attempt, (error as Error).message, true);
        return;
      }
      clearTimeout(this.timer);
      this.attempt = undefined;
      this.openedAtMs = performance.now();
      this.events.onOpen(this, { webSocket: attempt, socket, identity });
    });
  }

  /** `closeTimeout` is an option of ws that its type declarations do not have yet. */
  private socketOptions(masks: FrameMasks): ClientOptions & { closeTimeout: number } {
    const { security, peerId } = this;
    // With a function of its own ws takes no agent: none keeps a session that could be resumed.
    const connect = (options: TcpNetConnectOpts): Socket | undefined =>
      security?.connect(peerId, options.host ?? '', options.port);
    return {
      ...(security === undefined ? {} : { createConnection: connect as typeof createConnection }),
      perMessageDeflate: false,
      maxPayload: wireLimits.messageBytesMax,
      closeTimeout: this.limits.closeTimeoutMs,
      followRedirects: false,
      generateMask: masks.generate,
    };
  }

  /** Ends a try that did not open. Later events of the same try change nothing. */
  private settle(attempt: WebSocket, reason: string, isRefused = false): void {
    if (this.attempt !== attempt) return;
    clearTimeout(this.timer);
    this.attempt = undefined;
    this.fail(reason, isRefused);
  }

  private fail(reason: string, isRefused = false): void {
    if (this.stopped) return;
    this.failures++;
    this.wait();
    // The peer is reached as long as the link stands that was to be replaced.
    if (this.openedAtMs === undefined) this.events.onFailed(this, reason, isRefused);
  }

  private wait(): void {
    const { redialMsMin, redialMsMax } = this.limits;
    const upper = Math.min(redialMsMax, redialMsMin * 2 ** Math.min(this.failures, 30));
    const delayMs = redialMsMin + Math.random() * (upper - redialMsMin);
    this.timer = setTimeout(() => this.connect(), delayMs);
  }
}

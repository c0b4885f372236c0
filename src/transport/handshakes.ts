// Paces inbound TLS handshakes. Each one blocks the event loop for a few milliseconds, so starts are spaced
// out and concurrency is limited: a connection flood must not delay established connections.
//
// Connections from members' addresses alternate with other connections. They get no more than half of the
// handshakes while others wait, because an address does not prove membership. Among the other connections, the address
// with the fewest pending handshakes goes first, so one address cannot starve the rest. Within an address the
// newest connection goes first: under overload, admission control (admission.ts) evicts the oldest, so their
// handshakes would be wasted.

import type { Socket } from 'node:net';
import { toOrigin } from './admission.js';
import { listenBacklog } from './bind.js';

export interface HandshakeQueueOptions {
  readonly startHandshake: (socket: Socket) => void;
  readonly concurrentHandshakesMax: number;
  /** Whether a member is connected from the same address. */
  readonly isFromMember: (socket: Socket) => boolean;
}

/** The gap between two starts. A handshake takes 2 ms of CPU time, and the event loop has other work. */
const gapBetweenStartsMs = 3;
/**
 * If long ticks have stretched a pause, one handshake starts for each such interval of it. With one start per tick,
 * a busy node would complete fewer handshakes than arrive.
 */
const catchUpIntervalMs = 4;
const catchUpStartsMax = 16;
/**
 * A pause is extended by up to this long while connections keep arriving. Node accepts one connection per
 * event-loop tick. With a handshake in every tick, a flood would wait in the kernel's FIFO accept queue until
 * every client had timed out.
 */
const pauseExtensionMsMax = 20;
/**
 * A handshake that takes longer than this is waiting for the remote side. Waiting costs no CPU time, so the
 * handshake stops counting as running.
 */
const handshakeSlotTimeoutMs = 100;
/** During a reconnect storm, at least this many start together, so that accepting takes the smaller part of the time. */
const stormStartsMin = 8;

export class HandshakeQueue {
  private readonly options: HandshakeQueueOptions;
  /** The two wait queues, split by whether a member was connected from the same address on arrival. */
  private readonly memberQueue = new Set<Socket>();
  private readonly nonMemberQueue = new Set<Socket>();
  /** The address of each connection with an unfinished handshake. A stalled one counts until it closes. */
  private readonly unfinishedSockets = new Map<Socket, string>();
  private readonly unfinishedCountByAddress = new Map<string, number>();
  private readonly socketsHoldingSlots = new Set<Socket>();
  private isPausing = false;
  private hasNewConnection = false;
  private servedMemberLast = false;
  private isStorm = false;
  /** How many connections from before the storm may still be in the kernel's queue. Their clients have probably left. */
  private staleConnectionsMax = 0;

  constructor(options: HandshakeQueueOptions) {
    this.options = options;
  }

  /** Notes that a connection was accepted, so more may be in the accept queue. */
  onConnectionAccepted(): void {
    this.hasNewConnection = true;
    if (this.staleConnectionsMax > 0) this.staleConnectionsMax--;
  }

  /** During a reconnect storm the kernel's queue is short, so handshakes no longer wait for it to be empty. */
  setStorm(isStorm: boolean): void {
    this.isStorm = isStorm;
    this.staleConnectionsMax = listenBacklog;
  }

  /** Queues a connection for its handshake. The caller must call `onHandshakeEnded` when it closes. */
  accept(socket: Socket, claimsToBeMember = false): void {
    const { address } = toOrigin(socket.remoteAddress);
    this.unfinishedSockets.set(socket, address);
    this.unfinishedCountByAddress.set(address, this.countUnfinishedFrom(socket) + 1);
    // After a restart, no member is connected yet.
    const isMember = this.options.isFromMember(socket) || (this.isStorm && claimsToBeMember);
    const waiting = isMember ? this.memberQueue : this.nonMemberQueue;
    waiting.add(socket);
    this.startHandshakes();
  }

  /** Removes a connection whose handshake has finished or that has closed. */
  onHandshakeEnded(socket: Socket): void {
    this.removeSocket(socket);
    const count = this.countUnfinishedFrom(socket) - 1;
    const address = this.unfinishedSockets.get(socket);
    if (address !== undefined) {
      if (count > 0) this.unfinishedCountByAddress.set(address, count);
      else this.unfinishedCountByAddress.delete(address);
      this.unfinishedSockets.delete(socket);
    }
    this.releaseSlot(socket);
  }

  /** The unfinished handshakes from the socket's address, including its own. */
  private countUnfinishedFrom(socket: Socket): number {
    return this.unfinishedCountByAddress.get(this.unfinishedSockets.get(socket) ?? '') ?? 0;
  }

  private releaseSlot(socket: Socket): void {
    if (this.socketsHoldingSlots.delete(socket)) this.startHandshakes();
  }

  private startHandshakes(countMax = 1): void {
    if (this.isPausing) return;
    const { concurrentHandshakesMax, startHandshake } = this.options;
    for (let count = 0; count < countMax && this.socketsHoldingSlots.size < concurrentHandshakesMax; count++) {
      const next = this.selectNextSocket();
      if (next === undefined) return;
      this.servedMemberLast = this.memberQueue.has(next);
      this.removeSocket(next);
      this.socketsHoldingSlots.add(next);
      setTimeout(() => this.releaseSlot(next), handshakeSlotTimeoutMs);
      if (count === 0) this.beginPause();
      startHandshake(next);
    }
  }

  private beginPause(): void {
    this.isPausing = true;
    const startMs = performance.now();
    setTimeout(() => {
      const nowMs = performance.now();
      const dueCount = Math.floor((nowMs - startMs) / catchUpIntervalMs);
      this.endPause(nowMs + pauseExtensionMsMax, Math.min(catchUpStartsMax, Math.max(1, dueCount)));
    }, gapBetweenStartsMs);
  }

  private endPause(latestMs: number, startCount: number): void {
    if (!this.hasNewConnection) this.staleConnectionsMax = 0;
    const prefersHandshakes = this.isStorm && this.staleConnectionsMax === 0;
    if (!prefersHandshakes && this.hasNewConnection && performance.now() < latestMs) {
      this.hasNewConnection = false;
      setImmediate(() => this.endPause(latestMs, startCount));
      return;
    }
    this.isPausing = false;
    this.startHandshakes(prefersHandshakes ? Math.max(stormStartsMin, startCount) : startCount);
  }

  private selectNextSocket(): Socket | undefined {
    const [member] = this.memberQueue;
    if (member !== undefined && !this.servedMemberLast) return member;
    let next: Socket | undefined;
    let fewest = Infinity;
    for (const socket of this.nonMemberQueue) {
      const count = this.countUnfinishedFrom(socket);
      if (count > fewest) continue;
      fewest = count;
      next = socket;
    }
    return next ?? member;
  }

  private removeSocket(socket: Socket): void {
    this.memberQueue.delete(socket);
    this.nonMemberQueue.delete(socket);
  }
}

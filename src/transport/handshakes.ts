// When TLS handshakes at a node's address begin. Each takes some milliseconds of the loop, so there is a
// pause between two beginnings, and only some run at once: a crowd must not hold up those who are in.
// Connections from addresses of members have every second turn, and no more while others wait: an address
// proves nothing. Of the others those go first whose address has the fewest which are not through: who opens
// many of them keeps nobody else out. Of one address the newest goes first: when there are too many, the
// doors close those that have waited longest (doors.ts), and their handshakes would be work for nothing.

import type { Socket } from 'node:net';
import { originOf } from './doors.js';

export interface HandshakesOptions {
  readonly begin: (socket: Socket) => void;
  readonly runningMax: number;
  /** Whether a member is connected from the same address. */
  readonly isFromMember: (socket: Socket) => boolean;
}

/** Between two beginnings. A handshake takes 2 ms of a processor, and the loop has other work. */
const pauseMs = 3;
/**
 * A pause goes on for up to this long while connections arrive. Node accepts one in a turn:
 * with a handshake in each, a crowd would wait in the system's queue, where the oldest goes first, and
 * everybody would have given up before his turn.
 */
const arrivalsMsMax = 20;
/** One that takes longer waits for the other side. That costs nothing, and must keep nobody out. */
const busyMsMax = 100;

export class Handshakes {
  private readonly options: HandshakesOptions;
  /** By whether a member was connected from the same address when they came. */
  private readonly members = new Set<Socket>();
  private readonly others = new Set<Socket>();
  /** The address of each connection that is not through: those that fall silent are not until they close. */
  private readonly coming = new Map<Socket, string>();
  private readonly comingOf = new Map<string, number>();
  private readonly running = new Set<Socket>();
  private isPausing = false;
  private hasArrived = false;
  private wasMemberLast = false;

  constructor(options: HandshakesOptions) {
    this.options = options;
  }

  /** A connection was accepted: more may wait for that. */
  accepted(): void {
    this.hasArrived = true;
  }

  /** A connection wants a handshake. Must be told when it is gone: `end`. */
  arrive(socket: Socket): void {
    const { address } = originOf(socket.remoteAddress);
    this.coming.set(socket, address);
    this.comingOf.set(address, this.countOf(socket) + 1);
    const waiting = this.options.isFromMember(socket) ? this.members : this.others;
    waiting.add(socket);
    this.schedule();
  }

  /** Its handshake is over, or the connection is. */
  end(socket: Socket): void {
    this.forget(socket);
    const count = this.countOf(socket) - 1;
    const address = this.coming.get(socket);
    if (address !== undefined) {
      if (count > 0) this.comingOf.set(address, count);
      else this.comingOf.delete(address);
      this.coming.delete(socket);
    }
    this.makeRoom(socket);
  }

  /** Of its address, with itself. */
  private countOf(socket: Socket): number {
    return this.comingOf.get(this.coming.get(socket) ?? '') ?? 0;
  }

  private makeRoom(socket: Socket): void {
    if (this.running.delete(socket)) this.schedule();
  }

  private schedule(): void {
    if (this.isPausing) return;
    const next = this.running.size < this.options.runningMax ? this.next() : undefined;
    if (next === undefined) return;
    this.wasMemberLast = this.members.has(next);
    this.forget(next);
    this.running.add(next);
    setTimeout(() => this.makeRoom(next), busyMsMax);
    this.isPausing = true;
    setTimeout(() => this.endPause(performance.now() + arrivalsMsMax), pauseMs);
    this.options.begin(next);
  }

  private endPause(latestMs: number): void {
    if (this.hasArrived && performance.now() < latestMs) {
      this.hasArrived = false;
      setImmediate(() => this.endPause(latestMs));
      return;
    }
    this.isPausing = false;
    this.schedule();
  }

  private next(): Socket | undefined {
    const [member] = this.members;
    if (member !== undefined && !this.wasMemberLast) return member;
    let next: Socket | undefined;
    let fewest = Infinity;
    for (const socket of this.others) {
      const count = this.countOf(socket);
      if (count > fewest) continue;
      fewest = count;
      next = socket;
    }
    return next ?? member;
  }

  private forget(socket: Socket): void {
    this.members.delete(socket);
    this.others.delete(socket);
  }
}

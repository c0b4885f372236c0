// Spreads the input of a crowd over several event-loop ticks. libuv reports all ready sockets in one tick, and Node then
// handles each disconnect at once, so a fleet that leaves would block the loop for longer than an election timeout.

import type { Socket } from 'node:net';

/** A chunk costs 1. */
export const inputCostPerTickMax = 512;
/** A disconnect also closes the socket and ends its streams. */
export const disconnectCost = 4;
/** A larger chunk is never held, because no buffer budget would count it. */
const heldChunkBytesMax = 4_096;
/** Below this cost the count runs on across ticks, which saves a callback in most of them. */
const uncountedTickCost = 64;

interface HeldInput {
  chunk?: Buffer | undefined;
  isEnded?: boolean;
  error?: Error;
}

export class InputSlicer {
  /** The function that delivers each socket's held input, oldest first. */
  private readonly deliveries = new Set<() => void>();
  private usedCost = 0;
  private isScheduled = false;

  /**
   * Node passes a socket's data and its end to `push`, and a reset to `destroy`. This wraps both, because the HTTP
   * server and ws react to the resulting events before any other listener could.
   */
  attach(socket: Socket): void {
    const [push, destroy] = [socket.push.bind(socket), socket.destroy.bind(socket)];
    let held: HeldInput | undefined;
    const deliver = (): void => {
      const { chunk, isEnded = false, error } = held ?? {};
      held = undefined;
      this.deliveries.delete(deliver);
      if (socket.destroyed) return;
      this.usedCost += isEnded || error !== undefined ? disconnectCost : 1;
      if (chunk !== undefined) push(chunk);
      if (isEnded) {
        push(null);
        // A paused socket reports its end only after a read.
        socket.read(0);
      }
      if (error !== undefined) destroy(error);
    };
    const hold = (input: HeldInput): true => {
      held = { ...held, ...input };
      this.deliveries.add(deliver);
      return true;
    };
    socket.push = (chunk: Buffer | null): boolean => {
      if (chunk === null)
        return held === undefined && this.tryCharge(disconnectCost) ? push(null) : hold({ isEnded: true });
      if (held !== undefined) deliver();
      else if (chunk.length <= heldChunkBytesMax && !this.tryCharge(1)) return hold({ chunk });
      return push(chunk);
    };
    socket.destroy = (error?: NodeJS.ErrnoException): Socket => {
      if (error?.syscall !== 'read' || (held === undefined && this.tryCharge(disconnectCost))) return destroy(error);
      hold({ error });
      return socket;
    };
  }

  private tryCharge(cost: number): boolean {
    if (this.usedCost >= uncountedTickCost) this.scheduleSlice();
    if (this.usedCost >= inputCostPerTickMax) return false;
    this.usedCost += cost;
    return true;
  }

  private scheduleSlice(): void {
    if (this.isScheduled) return;
    this.isScheduled = true;
    setImmediate(() => this.runSlice());
  }

  /** Held input gets half of the next tick, so that clients outside the crowd do not wait behind all of it. */
  private runSlice(): void {
    this.isScheduled = false;
    this.usedCost = 0;
    for (const deliver of this.deliveries) {
      if (this.usedCost >= inputCostPerTickMax / 2) return this.scheduleSlice();
      deliver();
    }
  }
}

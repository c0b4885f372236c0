// A TCP proxy that stands for the network between one dialer (a client or node) and one node. It can add a
// fixed distance, and on top of that faults: it holds, delays, throttles or drops bytes, resets connections or
// refuses new ones. It never alters or reorders a byte, and a connection that dropped bytes never delivers later ones.

import { connect, createServer, type Server, type Socket } from 'node:net';
import type { Prng } from '../base/prng.js';
import { noDistance, OneWayPath, type Distance } from './distance.js';

/** What happens to the bytes that flow in one direction of a link. */
export interface TrafficShape {
  /** `hold` silently buffers the bytes. `drop` discards them. */
  readonly mode: 'pass' | 'hold' | 'drop';
  /** The delay of each chunk, plus random jitter of up to the same amount. */
  readonly delayMs: number;
  /**
   * The probability, 0 to 1, that a chunk counts as lost. It and all later chunks then wait `retransmitMs`.
   */
  readonly lossProbability: number;
  /** Infinity: not throttled. */
  readonly bytesPerSecond: number;
}

export const unimpairedTraffic: TrafficShape = {
  mode: 'pass',
  delayMs: 0,
  lossProbability: 0,
  bytesPerSecond: Number.POSITIVE_INFINITY,
};

function isSameTrafficShape(a: TrafficShape, b: TrafficShape): boolean {
  const isSamePace = a.delayMs === b.delayMs && a.bytesPerSecond === b.bytesPerSecond;
  return isSamePace && a.mode === b.mode && a.lossProbability === b.lossProbability;
}

/** The delay of a lost chunk: the minimum retransmission timeout of Linux. */
const retransmitMs = 200;
/**
 * How much may queue in one direction of a connection, beside the bytes in flight. At the limit the proxy stops
 * reading from the sender.
 */
const queuedBytesMax = 1_048_576;

export interface ProxyTarget {
  readonly host: string;
  readonly port: number;
}

/** The two directions of a proxy. Its connections share them, and so their bandwidth. */
interface Paths {
  readonly forward: OneWayPath;
  readonly backward: OneWayPath;
}

function createPaths(distance: Distance): Paths {
  return { forward: new OneWayPath(distance), backward: new OneWayPath(distance) };
}

export class Proxy {
  /** All connections so far, including refused ones. */
  dialCount = 0;
  private readonly target: ProxyTarget;
  private readonly prng: Prng;
  private paths: Paths;
  private readonly server: Server;
  private readonly connections = new Set<ProxiedConnection>();
  private isRefusing = false;
  /** `forward` is from the dialer to the node. */
  private forwardShape = unimpairedTraffic;
  private backwardShape = unimpairedTraffic;

  constructor(target: ProxyTarget, prng: Prng, distance: Distance = noDistance) {
    this.target = target;
    this.prng = prng;
    this.paths = createPaths(distance);
    this.server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => this.accept(socket));
  }

  /** Changes the distance of connections that are opened from now on. */
  setDistance(distance: Distance): void {
    this.paths = createPaths(distance);
  }

  /** Listens on loopback and resolves with the port. Rejects with the system error. */
  listen(): Promise<number> {
    return new Promise((resolve, reject) => {
      this.server.once('error', reject);
      this.server.listen(0, '127.0.0.1', () => {
        const address = this.server.address();
        if (address === null || typeof address === 'string') reject(new Error('the proxy could not bind a port'));
        else resolve(address.port);
      });
    });
  }

  get openConnectionCount(): number {
    return this.connections.size;
  }

  /** Whether bytes are held or delayed. `forward` is from the dialer to the node. */
  hasQueuedBytes(direction: 'forward' | 'backward'): boolean {
    return [...this.connections].some((connection) => connection.hasQueuedBytes(direction));
  }

  setTrafficShapes(forward: TrafficShape, backward: TrafficShape): void {
    this.forwardShape = forward;
    this.backwardShape = backward;
    for (const connection of this.connections) connection.setTrafficShapes(forward, backward);
  }

  /** While refusing, new connections are reset and open ones are kept. */
  setRefusing(refusing: boolean): void {
    this.isRefusing = refusing;
  }

  /** Resets all connections, as a crashed machine or a middlebox does. */
  resetAll(): void {
    for (const connection of [...this.connections]) connection.reset();
  }

  /** Stops listening and resets all connections. Idempotent. */
  close(): void {
    this.server.close();
    this.resetAll();
  }

  private accept(dialer: Socket): void {
    this.dialCount += 1;
    if (this.isRefusing) {
      dialer.on('error', () => undefined);
      resetSocket(dialer);
      return;
    }
    const node = connect({ ...this.target, allowHalfOpen: true, noDelay: true });
    const connection = new ProxiedConnection(dialer, node, this.paths, this.prng, () =>
      this.connections.delete(connection),
    );
    this.connections.add(connection);
    connection.setTrafficShapes(this.forwardShape, this.backwardShape);
  }
}

/** An incoming connection and the matching connection to the node. */
class ProxiedConnection {
  private readonly forwardPipe: Pipe;
  private readonly backwardPipe: Pipe;
  private readonly onClosed: () => void;
  private isClosed = false;

  constructor(dialer: Socket, node: Socket, paths: Paths, prng: Prng, onClosed: () => void) {
    this.onClosed = onClosed;
    const reset = (): void => this.reset();
    // The dialer's `connect` has succeeded at once, so the TCP handshake is charged to the first bytes: the node
    // can respond once the SYN has arrived, and the dialer can send once the SYN-ACK has.
    const synArrivesAtMs = performance.now() + paths.forward.delayMs;
    const synAckArrivesAtMs = synArrivesAtMs + paths.backward.delayMs;
    this.forwardPipe = new Pipe(dialer, node, paths.forward, synAckArrivesAtMs, prng, reset);
    this.backwardPipe = new Pipe(node, dialer, paths.backward, synArrivesAtMs, prng, reset);
    const closed = (): void => {
      if (dialer.destroyed && node.destroyed) this.markClosed();
    };
    dialer.once('close', closed);
    node.once('close', closed);
  }

  hasQueuedBytes(direction: 'forward' | 'backward'): boolean {
    return (direction === 'forward' ? this.forwardPipe : this.backwardPipe).hasBufferedBytes;
  }

  setTrafficShapes(forward: TrafficShape, backward: TrafficShape): void {
    this.forwardPipe.setTrafficShape(forward);
    this.backwardPipe.setTrafficShape(backward);
  }

  reset(): void {
    this.forwardPipe.destroy();
    this.backwardPipe.destroy();
    this.markClosed();
  }

  private markClosed(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.onClosed();
  }
}

interface Chunk {
  /** `end`: the source half-closed the connection. `reset`: the source failed. */
  readonly content: Buffer | 'end' | 'reset';
  /** When the chunk is due without faults. */
  readonly arrivesAtMs: number;
  deliverAtMs: number;
}

/**
 * One direction of a connection. Data, `end` and `reset` share one queue, so a delayed item delays all later
 * ones.
 */
class Pipe {
  private readonly source: Socket;
  private readonly sink: Socket;
  private readonly path: OneWayPath;
  /** Nothing leaves the source before this time. */
  private readonly opensAtMs: number;
  private readonly prng: Prng;
  private readonly onBroken: () => void;
  private trafficShape = unimpairedTraffic;
  private readonly chunks: Chunk[] = [];
  private bufferedBytes = 0;
  /** The due time of the last queued chunk. No later chunk is due earlier, which preserves the order. */
  private lastDeliverAtMs = 0;
  private timer: NodeJS.Timeout | undefined;
  private isWaitingForDrain = false;
  /** True once this connection has dropped bytes. */
  private hasDroppedBytes = false;

  constructor(source: Socket, sink: Socket, path: OneWayPath, opensAtMs: number, prng: Prng, onBroken: () => void) {
    this.source = source;
    this.sink = sink;
    this.path = path;
    this.opensAtMs = opensAtMs;
    this.prng = prng;
    this.onBroken = onBroken;
    source.on('data', (bytes: Buffer) => this.onData(bytes));
    source.once('end', () => this.push('end'));
    // A socket always closes after an error, so forward a reset in place of the error.
    source.on('error', () => this.push('reset'));
    sink.on('drain', () => {
      this.isWaitingForDrain = false;
      this.writeDueChunks();
    });
    sink.once('close', () => this.discardChunks());
  }

  get hasBufferedBytes(): boolean {
    return this.bufferedBytes > 0;
  }

  setTrafficShape(flow: TrafficShape): void {
    if (this.trafficShape.mode === 'drop' && flow.mode !== 'drop' && this.hasDroppedBytes) {
      this.onBroken();
      return;
    }
    if (isSameTrafficShape(flow, this.trafficShape)) return;
    this.trafficShape = flow;
    // The delays of queued chunks came from the previous flow and no longer apply.
    this.lastDeliverAtMs = 0;
    for (const chunk of this.chunks) chunk.deliverAtMs = chunk.arrivesAtMs;
    clearTimeout(this.timer);
    this.timer = undefined;
    this.writeDueChunks();
  }

  destroy(): void {
    this.discardChunks();
    resetSocket(this.source);
  }

  private discardChunks(): void {
    clearTimeout(this.timer);
    this.timer = undefined;
    this.chunks.length = 0;
    this.bufferedBytes = 0;
    this.source.resume();
  }

  private onData(bytes: Buffer): void {
    if (this.sink.destroyed) return;
    if (this.trafficShape.mode !== 'drop') this.bufferedBytes += bytes.length;
    const { burstBytes } = this.path;
    for (let start = 0; start < bytes.length; start += burstBytes) this.push(bytes.subarray(start, start + burstBytes));
    if (this.queuedBytes >= queuedBytesMax) this.source.pause();
  }

  /** The buffered bytes beyond those that may be in flight. A link that is cut or throttled has no such allowance. */
  private get queuedBytes(): number {
    const { mode, bytesPerSecond } = this.trafficShape;
    const isFlowing = mode === 'pass' && bytesPerSecond === Number.POSITIVE_INFINITY;
    return this.bufferedBytes - (isFlowing ? this.path.inFlightBytesMax : 0);
  }

  private push(content: Chunk['content']): void {
    if (this.sink.destroyed) return;
    if (this.trafficShape.mode === 'drop') {
      this.hasDroppedBytes = true;
      return;
    }
    const { delayMs, lossProbability, bytesPerSecond } = this.trafficShape;
    const length = typeof content === 'string' ? 0 : content.length;
    const arrivesAtMs = this.path.send(length, performance.now(), this.opensAtMs);
    const lost = lossProbability > 0 && this.prng.chance(lossProbability) ? retransmitMs : 0;
    const randomMs = delayMs === 0 ? 0 : delayMs * this.prng.fraction();
    const earliestMs = Math.max(arrivesAtMs + delayMs + randomMs + lost, this.lastDeliverAtMs);
    this.lastDeliverAtMs = earliestMs + (length / bytesPerSecond) * 1_000;
    this.chunks.push({ content, arrivesAtMs, deliverAtMs: this.lastDeliverAtMs });
    this.writeDueChunks();
  }

  private writeDueChunks(): void {
    if (this.trafficShape.mode === 'hold' || this.isWaitingForDrain) return;
    for (let chunk = this.chunks[0]; chunk !== undefined; chunk = this.chunks[0]) {
      const waitMs = chunk.deliverAtMs - performance.now();
      if (waitMs > 0) {
        this.scheduleWrite(waitMs);
        return;
      }
      this.chunks.shift();
      if (chunk.content === 'end') {
        this.sink.end();
      } else if (chunk.content === 'reset') {
        resetSocket(this.sink);
      } else {
        this.bufferedBytes -= chunk.content.length;
        if (this.queuedBytes < queuedBytesMax / 2) this.source.resume();
        if (!this.sink.write(chunk.content)) {
          this.isWaitingForDrain = true;
          return;
        }
      }
    }
  }

  private scheduleWrite(delayMs: number): void {
    if (this.timer !== undefined) return;
    this.timer = setTimeout(() => {
      this.timer = undefined;
      this.writeDueChunks();
    }, delayMs);
  }
}

/**
 * Resets a socket, or destroys it if a reset is not possible. After `end()` libuv refuses the reset, and the
 * handle would leak.
 */
function resetSocket(socket: Socket): void {
  if (socket.connecting || socket.writableEnded || socket.writableLength > 0) socket.destroy();
  else socket.resetAndDestroy();
}

// The response of a streaming call to the JSON gateway, between the handler that sends messages and the
// connection that takes them as it can. Each chunk is one message, because etcd3gw parses chunk by chunk.

import { totalByteLength } from '../proto/slices.js';
import type { ResponseStream } from '../service.js';

const unsentBytesMax = 262_144;
const resultStart = Buffer.from('{"result":');
const resultEnd = Buffer.from('}\n');
/** Without a newline, it becomes leading whitespace of the next message. lua-resty-etcd would fail on an empty line. */
const space = Buffer.from(' ');

/** What a quiet watch gets. A function sends no bytes, but a TCP probe. */
export type JsonHeartbeat = 'space' | 'progress' | (() => void);

/**
 * Linux resets a connection after ten unanswered probes in a row, however far apart they are. At this interval, an outage
 * of four minutes swallows at most nine, and a firewall still sees a packet every half minute.
 */
const tcpProbeIntervalMs = 28_000;

/** The buffers of one message. */
type Chunk = readonly Uint8Array[];
type ResponseFormatter<Response> = (response: Response, shared: readonly Response[]) => Chunk;

export class ChunkStream<Response> implements ResponseStream<Response>, AsyncIterable<Chunk> {
  /**
   * End the response when its last watch is cancelled. Patroni ignores `canceled`, and would keep a stale
   * cache if the response stayed open.
   */
  readonly endsWhenIdle = true;
  private readonly heartbeat: JsonHeartbeat;
  private readonly format: ResponseFormatter<Response>;
  private chunks: Chunk[] = [];
  private unsentBytes = 0;
  private isEnded = false;
  private wakeReader: (() => void) | undefined;
  private readonly drainWaiters: (() => void)[] = [];

  constructor(format: ResponseFormatter<Response>, heartbeat: JsonHeartbeat) {
    this.format = format;
    this.heartbeat = heartbeat;
  }

  get isEmpty(): boolean {
    return this.unsentBytes === 0;
  }

  get isWritable(): boolean {
    return this.isEnded || this.unsentBytes < unsentBytesMax;
  }

  send(response: Response, shared: readonly Response[] = []): void {
    if (!this.isEnded) this.push([resultStart, ...this.format(response, shared), resultEnd]);
  }

  get heartbeatAfterMs(): number | undefined {
    return typeof this.heartbeat === 'function' ? tcpProbeIntervalMs : undefined;
  }

  sendHeartbeat(sendProgress: () => void): void {
    if (this.isEnded) return;
    if (this.heartbeat === 'progress') sendProgress();
    else if (this.heartbeat === 'space') this.push([space]);
    else this.heartbeat();
  }

  waitForDrain(): Promise<void> {
    if (this.isWritable) return Promise.resolve();
    return new Promise((resolve) => this.drainWaiters.push(resolve));
  }

  /** Ends the stream after its unsent chunks, and after `last` if it is given. */
  end(last?: unknown): void {
    if (last !== undefined && !this.isEnded) this.push([Buffer.from(`${JSON.stringify(last)}\n`)]);
    this.isEnded = true;
    this.wakeReader?.();
    this.wakeWriters();
  }

  /** Resolves when there is a chunk, or the stream has ended. */
  waitForReadable(): Promise<void> {
    if (this.chunks.length > 0 || this.isEnded) return Promise.resolve();
    return new Promise((resolve) => (this.wakeReader = resolve));
  }

  async *[Symbol.asyncIterator](): AsyncIterator<Chunk> {
    while (this.chunks.length > 0 || !this.isEnded) {
      await this.waitForReadable();
      const { chunks } = this;
      this.chunks = [];
      for (const chunk of chunks) {
        yield chunk;
        this.unsentBytes -= totalByteLength(chunk);
      }
      if (this.isWritable) this.wakeWriters();
    }
  }

  private push(chunk: Chunk): void {
    this.chunks.push(chunk);
    this.unsentBytes += totalByteLength(chunk);
    this.wakeReader?.();
  }

  private wakeWriters(): void {
    for (const wake of this.drainWaiters.splice(0)) wake();
  }
}

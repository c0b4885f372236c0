// The output of one connection, for messages with parts that many connections share.
//
// TLS copies whatever it is given, and keeps the copy until the reader takes it. A shared part is therefore
// written a slice at a time, each after the previous one has left. Other output keeps its order, and does not
// wait unless it follows a shared part.

import type { Socket } from 'node:net';
import { joinSmallParts, sharedEncodingBytesMin } from '../base/sharing.js';
import type { SharedSendBuffer } from './buffer-budget.js';

export interface SendSink {
  /** `isLast`: the chunk ends a message. `done` is called later, and possibly never if the sink closes. */
  write(chunk: Uint8Array, isLast: boolean, done?: (error?: Error | null) => void): void;
  /** The size of the next slice of a shared part. */
  sliceBytes(): number;
  /** Called when the queue has become empty after it had to wait. */
  onEmptied(): void;
}

interface QueuedPart extends SharedSendBuffer {
  readonly isShared: boolean;
  readonly isLast: boolean;
}

const tlsSliceBytes = 32_768;

/** A plain socket writes from the shared buffer itself, so it needs no slices. */
export function sliceBytesForSocket(socket: Socket): number {
  return 'encrypted' in socket ? tlsSliceBytes : Infinity;
}

export class SendQueue {
  /** The bytes that the sink has not been given yet. */
  queuedBytes = 0;
  private readonly sink: SendSink;
  private queuedParts: QueuedPart[] = [];
  /** The part of `queuedBytes` that is not shared. */
  private unsharedBytes = 0;
  /** How much of the first item the sink has been given, and the size of the slice that it is writing. */
  private offset = 0;
  private inFlightBytes = 0;

  constructor(sink: SendSink) {
    this.sink = sink;
  }

  get isEmpty(): boolean {
    return this.queuedParts.length === 0;
  }

  get sharedBuffers(): readonly SharedSendBuffer[] {
    return this.queuedParts.filter(({ isShared }) => isShared);
  }

  /** The memory that this queue and its sink hold apart from `sharedBuffers`, given the sink's unsent bytes. */
  retainedBytes(sinkBytes: number): number {
    return this.unsharedBytes + Math.max(0, sinkBytes - this.inFlightBytes);
  }

  /** Sends a message that no other connection holds. */
  send(message: Uint8Array): void {
    if (this.isEmpty) this.sink.write(message, true);
    else this.add({ bytes: message, queuedAtMs: 0, isShared: false, isLast: true });
  }

  /** Sends the parts as one message. Large parts are not copied, and must never be modified. */
  sendParts(parts: readonly Uint8Array[]): void {
    const joined = joinSmallParts(parts);
    for (const [at, bytes] of joined.entries()) {
      const isShared = bytes.length >= sharedEncodingBytesMin;
      this.add({
        bytes,
        queuedAtMs: isShared ? performance.now() : 0,
        isShared,
        isLast: at === joined.length - 1,
      });
    }
    this.advance();
  }

  /** Gives the sink everything at once, before it is closed. */
  flush(): void {
    const { queuedParts, offset } = this;
    this.clear();
    for (const [at, { bytes, isLast }] of queuedParts.entries()) {
      const rest = bytes.subarray(at === 0 ? offset : 0);
      if (rest.length > 0) this.sink.write(rest, isLast);
    }
  }

  /** Discards what the sink has not been given. */
  clear(): void {
    this.queuedParts = [];
    this.queuedBytes = this.unsharedBytes = this.offset = this.inFlightBytes = 0;
  }

  private add(item: QueuedPart): void {
    this.queuedParts.push(item);
    this.queuedBytes += item.bytes.length;
    if (!item.isShared) this.unsharedBytes += item.bytes.length;
  }

  private advance(): void {
    for (let item = this.queuedParts[0]; item !== undefined && this.inFlightBytes === 0; item = this.queuedParts[0]) {
      if (item.isShared) return this.writeSlice(item);
      this.queuedParts.shift();
      this.queuedBytes -= item.bytes.length;
      this.unsharedBytes -= item.bytes.length;
      this.sink.write(item.bytes, item.isLast);
    }
  }

  private writeSlice(item: QueuedPart): void {
    const { bytes, isLast } = item;
    const end = Math.min(bytes.length, this.offset + this.sink.sliceBytes());
    const slice = bytes.subarray(this.offset, end);
    this.offset = end;
    this.inFlightBytes = slice.length;
    this.queuedBytes -= slice.length;
    this.sink.write(slice, isLast && end === bytes.length, (error) => {
      // After an error the queue stays blocked, so that nothing follows a part of a message.
      if (this.queuedParts[0] !== item || error) return;
      this.inFlightBytes = 0;
      if (end === bytes.length) {
        this.queuedParts.shift();
        this.offset = 0;
      }
      this.advance();
      if (this.isEmpty) this.sink.onEmptied();
    });
  }
}

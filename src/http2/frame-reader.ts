// Splits a connection's input into frames, and checks all that does not depend on the state of a stream: the preface,
// sizes, padding and the order of the frames of a header block (RFC 9113 §3.4, §4 and §6).

import { allocatePooled } from '../base/bytes.js';
import { ByteQueue } from './byte-queue.js';
import { headerBlockBytesMax, headerBlockFramesMax, stepBytes } from './limits.js';
import {
  clientPreface,
  ConnectionError,
  frameFlags,
  frameHeaderBytes,
  framePayloadBytesMax,
  frameTypes,
  settingIds,
  streamIdMax,
  windowBytesMax,
} from './protocol.js';

/** The settings of one frame that matter to this server. */
export interface ClientSettings {
  readonly count: number;
  readonly setsHeaderTableSize: boolean;
  /** The values of SETTINGS_INITIAL_WINDOW_SIZE, in their order. */
  readonly initialWindows: readonly number[];
}

/** Each method may throw a `ConnectionError`. */
export interface FrameHandler {
  /** `data` is a copy. `frameBytes` includes the padding. */
  onData(streamId: number, data: Buffer, frameBytes: number, endsStream: boolean): void;
  /** A complete header block, which is the part of `input` from `start` to `end`. */
  onHeaders(streamId: number, input: Buffer, start: number, end: number, endsStream: boolean): void;
  onReset(streamId: number): void;
  onSettings(settings: ClientSettings): void;
  onPing(payload: Buffer, isAck: boolean): void;
  onWindowUpdate(streamId: number, bytes: number): void;
  /** A valid frame that has no effect. */
  onIgnoredFrame(): void;
}

interface PartialBlock {
  readonly streamId: number;
  readonly endsStream: boolean;
  readonly bytes: ByteQueue;
  frameCount: number;
}

const priorityBytes = 5;
const settingBytes = 6;

const protocolError = (message: string): ConnectionError => new ConnectionError('PROTOCOL_ERROR', message);

export class FrameReader {
  private readonly handler: FrameHandler;
  private readonly input = new ByteQueue();
  private expected: 'preface' | 'settings' | 'any' = 'preface';
  private partialBlock: PartialBlock | undefined;
  // The current frame. Its payload is the part of `buffer` from `start` to `end`.
  private buffer = this.input.buffer;
  private start = 0;
  private end = 0;
  private flags = 0;
  private streamId = 0;

  constructor(handler: FrameHandler) {
    this.handler = handler;
  }

  get queuedBytes(): number {
    return this.input.length;
  }

  get retainedBytes(): number {
    return this.input.retainedBytes + (this.partialBlock?.bytes.retainedBytes ?? 0);
  }

  /** Whether `read` would make progress. An oversized frame is an error as soon as its header has arrived. */
  get hasFrame(): boolean {
    const { buffer, start, length } = this.input;
    if (this.expected === 'preface') return length >= clientPreface.length;
    if (length < frameHeaderBytes) return false;
    const payloadBytes = readLength(buffer, start);
    return length >= frameHeaderBytes + payloadBytes || payloadBytes > framePayloadBytesMax;
  }

  push(chunk: Buffer): void {
    this.input.push(chunk);
  }

  clear(): void {
    this.input.clear();
    this.partialBlock = undefined;
    this.buffer = this.input.buffer;
  }

  /** Passes about `stepBytes` of frames to the handler, and returns their size. Throws a `ConnectionError`. */
  read(): number {
    let bytes = 0;
    while (bytes < stepBytes && this.hasFrame) {
      bytes += this.expected === 'preface' ? this.readPreface() : this.readFrame();
    }
    // An idle connection must not keep its last chunk alive.
    this.buffer = this.input.buffer;
    return bytes;
  }

  private readPreface(): number {
    if (!this.input.take(clientPreface.length).equals(clientPreface)) throw protocolError('the preface is invalid');
    this.expected = 'settings';
    return clientPreface.length;
  }

  private readFrame(): number {
    const { buffer, start } = this.input;
    const length = readLength(buffer, start);
    if (length > framePayloadBytesMax) {
      const message = `a frame of ${length} bytes exceeds the limit of ${framePayloadBytesMax}`;
      throw new ConnectionError('FRAME_SIZE_ERROR', message);
    }
    const type = buffer[start + 3] as number;
    this.buffer = buffer;
    this.flags = buffer[start + 4] as number;
    this.streamId = buffer.readInt32BE(start + 5) & streamIdMax;
    this.start = start + frameHeaderBytes;
    this.end = this.start + length;
    this.input.skip(frameHeaderBytes + length);
    if (this.expected === 'settings') {
      if (type !== frameTypes.settings || this.has(frameFlags.ack)) throw protocolError('the preface lacks SETTINGS');
      this.expected = 'any';
    }
    if (this.partialBlock === undefined) this.dispatch(type, length);
    else this.continueBlock(this.partialBlock, type);
    return frameHeaderBytes + length;
  }

  private dispatch(type: number, length: number): void {
    const { handler, streamId, buffer, start } = this;
    switch (type) {
      case frameTypes.data:
        return this.readData(length);
      case frameTypes.headers:
        return this.readHeaders();
      case frameTypes.priority:
        this.check('PRIORITY', streamId !== 0, length === priorityBytes);
        this.skipPriority();
        return handler.onIgnoredFrame();
      case frameTypes.reset:
        this.check('RST_STREAM', streamId !== 0, length === 4);
        return handler.onReset(streamId);
      case frameTypes.settings:
        this.check('SETTINGS', streamId === 0, this.has(frameFlags.ack) ? length === 0 : length % settingBytes === 0);
        return this.has(frameFlags.ack) ? handler.onIgnoredFrame() : handler.onSettings(this.readSettings());
      case frameTypes.pushPromise:
        throw protocolError('a client must not send PUSH_PROMISE');
      case frameTypes.ping:
        this.check('PING', streamId === 0, length === 8);
        return handler.onPing(this.copyPayload(), this.has(frameFlags.ack));
      case frameTypes.goAway:
        // It only forbids streams that the server would open. The client closes the connection itself.
        this.check('GOAWAY', streamId === 0, length >= 8);
        return handler.onIgnoredFrame();
      case frameTypes.windowUpdate:
        this.check('WINDOW_UPDATE', true, length === 4);
        return handler.onWindowUpdate(streamId, buffer.readInt32BE(start) & windowBytesMax);
      case frameTypes.continuation:
        throw protocolError('CONTINUATION does not follow an incomplete header block');
      default:
        return handler.onIgnoredFrame();
    }
  }

  private readData(length: number): void {
    this.check('DATA', this.streamId !== 0, length >= (this.has(frameFlags.padded) ? 1 : 0));
    this.removePadding(0);
    this.handler.onData(this.streamId, this.copyPayload(), length, this.has(frameFlags.endStream));
  }

  private readHeaders(): void {
    const { streamId } = this;
    const fixedBytes = this.has(frameFlags.priority) ? priorityBytes : 0;
    const lengthMin = fixedBytes + (this.has(frameFlags.padded) ? 1 : 0);
    this.check('HEADERS', streamId % 2 === 1, this.end - this.start >= lengthMin);
    this.removePadding(fixedBytes);
    if (fixedBytes > 0) this.skipPriority();
    const endsStream = this.has(frameFlags.endStream);
    if (this.has(frameFlags.endHeaders)) {
      return this.handler.onHeaders(streamId, this.buffer, this.start, this.end, endsStream);
    }
    this.partialBlock = { streamId, endsStream, bytes: new ByteQueue(), frameCount: 1 };
    this.partialBlock.bytes.push(this.copyPayload());
  }

  private continueBlock(block: PartialBlock, type: number): void {
    const { streamId, bytes, endsStream } = block;
    if (type !== frameTypes.continuation || this.streamId !== streamId) {
      throw protocolError(`another frame interrupts the header block of stream ${streamId}`);
    }
    bytes.push(this.copyPayload());
    if (++block.frameCount > headerBlockFramesMax || bytes.length > headerBlockBytesMax) {
      const message = `a header block exceeds the limit of ${headerBlockBytesMax} bytes or ${headerBlockFramesMax} frames`;
      throw new ConnectionError('ENHANCE_YOUR_CALM', message);
    }
    if (!this.has(frameFlags.endHeaders)) return;
    this.partialBlock = undefined;
    this.handler.onHeaders(streamId, bytes.buffer, bytes.start, bytes.end, endsStream);
  }

  private readSettings(): ClientSettings {
    const { buffer, start, end } = this;
    const initialWindows: number[] = [];
    let setsHeaderTableSize = false;
    for (let at = start; at < end; at += settingBytes) {
      const id = buffer.readUInt16BE(at);
      const value = buffer.readUInt32BE(at + 2);
      if (id === settingIds.headerTableSize) setsHeaderTableSize = true;
      if (id === settingIds.enablePush && value > 1) throw protocolError(`SETTINGS_ENABLE_PUSH cannot be ${value}`);
      if (id === settingIds.maxFrameSize && (value < framePayloadBytesMax || value >= 2 ** 24)) {
        throw protocolError(`SETTINGS_MAX_FRAME_SIZE cannot be ${value}`);
      }
      if (id !== settingIds.initialWindowSize) continue;
      if (value > windowBytesMax) {
        throw new ConnectionError('FLOW_CONTROL_ERROR', `SETTINGS_INITIAL_WINDOW_SIZE cannot be ${value}`);
      }
      initialWindows.push(value);
    }
    return { count: (end - start) / settingBytes, setsHeaderTableSize, initialWindows };
  }

  private removePadding(fixedBytes: number): void {
    if (!this.has(frameFlags.padded)) return;
    this.end -= this.buffer[this.start++] as number;
    if (this.end - this.start < fixedBytes) throw protocolError('the padding is longer than its frame');
  }

  private skipPriority(): void {
    const parentId = this.buffer.readInt32BE(this.start) & streamIdMax;
    if (parentId === this.streamId) throw protocolError(`stream ${parentId} depends on itself`);
    this.start += priorityBytes;
  }

  /** A view would keep the socket's whole chunk alive, which no budget counts. */
  private copyPayload(): Buffer {
    const copy = allocatePooled(this.end - this.start);
    this.buffer.copy(copy, 0, this.start, this.end);
    return copy;
  }

  private has(flag: number): boolean {
    return (this.flags & flag) !== 0;
  }

  private check(name: string, isStreamValid: boolean, isSizeValid: boolean): void {
    if (!isStreamValid) throw protocolError(`${name} is not allowed on stream ${this.streamId}`);
    if (isSizeValid) return;
    throw new ConnectionError('FRAME_SIZE_ERROR', `${name} cannot have ${this.end - this.start} bytes`);
  }
}

function readLength(buffer: Buffer, at: number): number {
  return ((buffer[at] as number) << 16) | ((buffer[at + 1] as number) << 8) | (buffer[at + 2] as number);
}

// The send buffer of one client connection: collects frames during an event-loop tick and packs them into
// messages near the target size. A request that ends (by timeout or abort) before it is sent is dropped,
// because it was reported as having no effect. Frames without a request stay until they can be sent.
// The connection's request limit bounds the buffer.

import { encodeOutgoingFrames, type OutgoingFrame } from '../../wire/clients/request-codec.js';
import { wireLimits } from '../../wire/limits.js';
import type { PendingRequest, SentRequest } from './pending-request.js';

/**
 * The maximum number of encoded values in one frame, counting the frame itself. See `wireLimits.elementsMax`.
 */
const encodedElementsPerFrameMax = 16;
const framesPerMessageMax = Math.floor(wireLimits.elementsMax / encodedElementsPerFrameMax) - 1;
/** The size of a frame apart from keys and values. */
const frameOverheadBytes = 128;

export interface OutboxCallbacks {
  /** Returns false if the link rejected the message. */
  send(message: Uint8Array): boolean;
  /** The link accepted the request's message. */
  markTransmitted(request: SentRequest, nowMs: number): void;
}

export class Outbox {
  private readonly callbacks: OutboxCallbacks;
  // Parallel arrays, with one element per frame.
  private frames: OutgoingFrame[] = [];
  private requests: (PendingRequest | undefined)[] = [];
  private frameSizes: number[] = [];
  private totalBytes = 0;

  constructor(callbacks: OutboxCallbacks) {
    this.callbacks = callbacks;
  }

  get count(): number {
    return this.frames.length;
  }

  get bytes(): number {
    return this.totalBytes;
  }

  /** `bytes` counts keys and values. `request` is the request that the frame carries, if any. */
  add(frame: OutgoingFrame, request: PendingRequest | undefined, bytes: number): void {
    const size = bytes + frameOverheadBytes;
    this.frames.push(frame);
    this.requests.push(request);
    this.frameSizes.push(size);
    this.totalBytes += size;
  }

  /** Sends all frames. Returns false if the link rejects a message; unsent frames stay buffered. */
  flush(nowMs: number): boolean {
    if (this.frames.length === 0) return true;
    this.retainWhere(shouldStillSend);
    const { frames, requests, frameSizes } = this;
    let first = 0;
    let bytes = 0;
    for (let i = 0; i <= frames.length; i++) {
      const next = frameSizes[i] ?? Infinity;
      const full = bytes + next > wireLimits.messageBytesTarget || i - first >= framesPerMessageMax;
      if (full && i > first) {
        const batch = first === 0 && i === frames.length ? frames : frames.slice(first, i);
        if (!this.callbacks.send(encodeOutgoingFrames(batch))) {
          this.dropFirst(first);
          return false;
        }
        for (let sent = first; sent < i; sent++) {
          const request = requests[sent];
          if (request?.state === 'sent') this.callbacks.markTransmitted(request, nowMs);
        }
        first = i;
        bytes = 0;
      }
      bytes += next;
    }
    this.clear();
    return true;
  }

  /** Removes and returns the unsent requests. */
  takeRequests(): SentRequest[] {
    const taken: SentRequest[] = [];
    for (const request of this.requests) if (request?.state === 'sent') taken.push(request);
    this.retainWhere((request) => request === undefined);
    return taken;
  }

  clear(): void {
    this.frames = [];
    this.requests = [];
    this.frameSizes = [];
    this.totalBytes = 0;
  }

  private dropFirst(count: number): void {
    this.frames.splice(0, count);
    this.requests.splice(0, count);
    for (const size of this.frameSizes.splice(0, count)) this.totalBytes -= size;
  }

  private retainWhere(keeps: (request: PendingRequest | undefined) => boolean): void {
    if (this.requests.every(keeps)) return;
    const { frames, requests, frameSizes } = this;
    this.clear();
    for (const [index, request] of requests.entries()) {
      const size = frameSizes[index] ?? 0;
      if (!keeps(request)) continue;
      this.frames.push(frames[index] as OutgoingFrame);
      this.requests.push(request);
      this.frameSizes.push(size);
      this.totalBytes += size;
    }
  }
}

function shouldStillSend(request: PendingRequest | undefined): boolean {
  return request === undefined || request.state === 'sent';
}

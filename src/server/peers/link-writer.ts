// Shares one outbound link between replication, relayed frames and small messages. A socket sends in order, so a frame
// waits for all that the socket already holds. Appends and relayed frames therefore each have their own limit of unsent
// bytes: neither can keep the other out of the socket, and other messages wait for neither's backlog.

import type { LinkId, Network, Timers } from '../../base/env.js';
import { ScheduledCall } from '../../base/scheduled-call.js';
import { OutstandingBatches } from '../../raft/byte-window.js';
import { encodePeerFrames, encodePeerMessages } from '../../wire/peers/codec.js';
import type { PeerFrame } from '../../wire/peers/frames.js';
import type { RelayFrame } from '../../wire/peers/relay-frames.js';

/** Appends pause at this many unsent bytes. Bytes that are travelling do not count, so distance costs no throughput. */
export const unsentAppendBytesMax = 524_288;
/**
 * Further appends are dropped, which Raft tolerates. Its window normally keeps the queue shorter than this, but starts
 * empty whenever the leader probes the follower again.
 */
export const pausedAppendBytesMax: number = 16 * 1_048_576;
/** No event signals that a peer's link has drained, so paused appends poll. */
const pollIntervalMs = 2;

type WriterNetwork = Pick<Network, 'send' | 'bufferedBytes'>;

export class LinkWriter {
  /** The size of `pausedAppends`. */
  pausedBytes = 0;
  private pausedAppends: Uint8Array[] = [];
  /** All bytes that the link has accepted. The unsent messages are indexed by the value after each of them. */
  private acceptedBytes = 0;
  private readonly unsentAppends = new OutstandingBatches();
  private readonly unsentRelayed = new OutstandingBatches();
  private readonly pollCall = new ScheduledCall(() => this.resumeAppends());
  private readonly link: LinkId;
  private readonly network: WriterNetwork;
  private readonly timers: Timers;

  constructor(link: LinkId, network: WriterNetwork, timers: Timers) {
    this.link = link;
    this.network = network;
    this.timers = timers;
  }

  /** Sends the frames of one tick. Appends keep their order, but the other frames overtake those that are paused. */
  sendBatch(frames: readonly PeerFrame[]): void {
    this.resumeAppends();
    const isPaused = this.pausedBytes > 0 || this.unsentAppends.bytes >= unsentAppendBytesMax;
    // On a link that keeps up, all frames share their messages.
    if (!isPaused && frames.some(isAppend)) return this.queueAppends(frames);
    for (const message of encodePeerMessages(frames.filter((frame) => !isAppend(frame)))) this.write(message);
    if (isPaused) this.queueAppends(frames.filter(isAppend));
  }

  /** Returns false and drops the frame if the link is closed or full. */
  sendNow(frame: PeerFrame): boolean {
    return this.write(encodePeerFrames([frame]));
  }

  /** Like `sendNow`, but also returns false while `unsentBytesMax` of relayed frames are unsent. */
  sendRelayed(frame: RelayFrame, unsentBytesMax: number): boolean {
    this.releaseSent();
    return this.unsentRelayed.bytes < unsentBytesMax && this.write(encodePeerFrames([frame]), this.unsentRelayed);
  }

  /** Drops the paused appends, because the link has closed. */
  discard(): void {
    this.pausedAppends = [];
    this.pausedBytes = 0;
  }

  private queueAppends(frames: readonly PeerFrame[]): void {
    for (const message of encodePeerMessages(frames)) {
      if (this.pausedBytes + message.length > pausedAppendBytesMax) break;
      this.pausedAppends.push(message);
      this.pausedBytes += message.length;
    }
    this.resumeAppends();
  }

  private resumeAppends(): void {
    for (this.releaseSent(); this.unsentAppends.bytes < unsentAppendBytesMax; this.releaseSent()) {
      const message = this.pausedAppends.shift();
      if (message === undefined) return;
      this.pausedBytes -= message.length;
      this.write(message, this.unsentAppends);
    }
    if (this.pausedBytes > 0) this.pollCall.after(this.timers, pollIntervalMs);
  }

  private write(message: Uint8Array, unsent?: OutstandingBatches): boolean {
    if (!this.network.send(this.link, message)) return false;
    this.acceptedBytes += message.length;
    unsent?.push(this.acceptedBytes, message.length);
    return true;
  }

  private releaseSent(): void {
    const sentBytes = this.acceptedBytes - this.network.bufferedBytes(this.link);
    this.unsentAppends.releaseThrough(sentBytes);
    this.unsentRelayed.releaseThrough(sentBytes);
  }
}

function isAppend(frame: PeerFrame): boolean {
  return frame.kind === 'raft' && frame.message.kind === 'appendEntries';
}

// Queues the requests and responses that this node relays to one peer. They share the peer's link with Raft
// messages, so they are sent only while the link buffers few of them: a burst of relayed writes or responses
// must not delay heartbeats.

import type { NodeId, Timers } from '../../base/env.js';
import type { RelayFrame } from '../../wire/peers/relay-frames.js';
import type { RelayLinks } from '../peers/links.js';

const linkBufferBytesMax = 1_048_576;
/** No event signals that a peer's link has drained, so a blocked outbox polls. */
const pollIntervalMs = 2;
/** After this many polls without progress the queue is dropped. Its requests then end at their deadlines. */
const stalledPollsMax = 2_500;

export class RelayOutbox {
  /** The size of the queued messages. */
  queuedBytes = 0;
  private frames: RelayFrame[] = [];
  private stalledPollCount = 0;
  private isPolling = false;
  private readonly peer: NodeId;
  private readonly links: RelayLinks;
  private readonly timers: Timers;
  private readonly onDrained: () => void;

  /** `onDrained` is called when a queue that was blocked has become shorter. */
  constructor(peer: NodeId, links: RelayLinks, timers: Timers, onDrained: () => void = () => undefined) {
    this.peer = peer;
    this.links = links;
    this.timers = timers;
    this.onDrained = onDrained;
  }

  send(frame: RelayFrame): void {
    this.frames.push(frame);
    this.queuedBytes += frame.message.length;
    if (!this.isPolling) this.sendQueued();
  }

  clear(): void {
    this.frames = [];
    this.queuedBytes = 0;
    this.stalledPollCount = 0;
  }

  private sendQueued(): void {
    let sent = 0;
    for (const frame of this.frames) {
      if (!this.links.sendRelay(this.peer, frame, linkBufferBytesMax)) break;
      this.queuedBytes -= frame.message.length;
      sent++;
    }
    this.frames.splice(0, sent);
    this.stalledPollCount = sent > 0 ? 0 : this.stalledPollCount + 1;
    if (this.stalledPollCount > stalledPollsMax) this.clear();
    this.isPolling = this.frames.length > 0;
    if (!this.isPolling) return;
    this.timers.set(pollIntervalMs, () => {
      const before = this.queuedBytes;
      this.sendQueued();
      if (this.queuedBytes < before) this.onDrained();
    });
  }
}

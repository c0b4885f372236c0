// Schedules incoming client frames in slices. One message can hold tens of thousands of requests, and
// handling them all at once would block the event loop. Frames beyond a tick's budget are queued and served
// round-robin by connection. A connection with a long queue is paused, which applies backpressure to the
// client. Frames of one connection stay in order, and none is handled after it has closed.

import { assert } from '../../base/assert.js';
import type { Timers } from '../../base/env.js';
import { ScheduledCall } from '../../base/scheduled-call.js';
import type { ClientFrame } from '../../wire/clients/requests.js';
import { decodeClientMessageLazily } from '../../wire/clients/request-codec.js';
import type { LazyMessage } from '../../wire/messages.js';

/** Frames handled per tick: one or two milliseconds of work on an idle machine. */
export const framesPerTickMax = 1_024;
/** Frames handled for one connection before moving on to the next. */
const framesPerConnectionRound = 128;
/** Decoding this many frames is charged to the tick's budget like handling one frame. */
const decodedFramesPerBudgetUnit = 8;
/** A message up to this size is handled in one go. It cannot hold more frames than a tick's budget. */
const smallMessageBytesMax = 4_096;
/**
 * The limit on large messages that are decoded but only partly handled. A decoded message takes many times
 * its wire size in memory.
 */
const partialMessagesMax = 16;
/** A connection with more queued bytes than this is paused. */
const waitingBytesMax = 16_384;

export interface ScheduledConnection {
  /** The connection has closed, so its remaining frames are dropped. */
  readonly isGone: boolean;
}

export interface RequestSchedulerOptions<Connection extends ScheduledConnection> {
  readonly timers: Timers;
  handleFrame(from: Connection, frame: ClientFrame): void;
  /** A message was malformed or its handler threw. Closes the connection, or stops the node. */
  onError(from: Connection, error: unknown): void;
  /** Stops reading from the connection until `resume`. `waitingBytes` is the size of its queue. */
  pause(from: Connection, waitingBytes: number): void;
  resume(from: Connection): void;
}

/** The messages received on one connection and not handled yet. */
interface Inbox {
  readonly messages: Uint8Array[];
  bytes: number;
  isPaused: boolean;
  /** The decoded frames of the first message, once it has been started. */
  frames: LazyMessage<ClientFrame> | undefined;
  nextFrameIndex: number;
}

export class RequestScheduler<Connection extends ScheduledConnection> {
  private readonly options: RequestSchedulerOptions<Connection>;
  /** The remaining frame budget of this tick. */
  private frameBudget = framesPerTickMax;
  /** The inbox of each connection, in round-robin order. */
  private readonly inboxes = new Map<Connection, Inbox>();
  private partialMessageCount = 0;
  private readonly sliceCall = new ScheduledCall(() => {
    this.frameBudget = framesPerTickMax;
    this.runSlice();
    this.scheduleSlice();
  });
  /** Whether the next slice serves small messages before large ones. */
  private servesSmallMessagesNext = true;

  constructor(options: RequestSchedulerOptions<Connection>) {
    this.options = options;
  }

  receive(from: Connection, message: Uint8Array): void {
    const isFirst = this.inboxes.size === 0 || !this.inboxes.has(from);
    if (isFirst && this.frameBudget > 0 && message.length <= smallMessageBytesMax)
      this.handleWholeMessage(from, message);
    else this.enqueue(from, message);
  }

  /** Resets the frame budget. Called when the tick's responses are flushed. */
  onTickEnded(): void {
    this.frameBudget = framesPerTickMax;
  }

  /** Drops the queue of a closed connection. */
  removeConnection(from: Connection): void {
    const inbox = this.inboxes.get(from);
    if (inbox === undefined) return;
    this.inboxes.delete(from);
    if (inbox.frames !== undefined) this.partialMessageCount--;
  }

  private handleWholeMessage(from: Connection, message: Uint8Array): void {
    try {
      const frames = decodeClientMessageLazily(message);
      for (let at = 0; at < frames.length && !from.isGone; at++) {
        this.options.handleFrame(from, frames.frameAt(at));
      }
      this.frameBudget -= frames.length;
    } catch (error) {
      this.options.onError(from, error);
    }
  }

  private enqueue(from: Connection, message: Uint8Array): void {
    let inbox = this.inboxes.get(from);
    if (inbox === undefined) {
      inbox = { messages: [], bytes: 0, isPaused: false, frames: undefined, nextFrameIndex: 0 };
      this.inboxes.set(from, inbox);
    }
    inbox.messages.push(message);
    inbox.bytes += message.length;
    // Start on a large message at once if nothing is queued before it. Most finish within the budget.
    if (inbox.messages.length === 1 && this.frameBudget > 0) this.drainInbox(from, inbox, 0);
    if (!this.inboxes.has(from)) return;
    this.scheduleSlice();
    if (inbox.bytes <= waitingBytesMax) return;
    inbox.isPaused = true;
    this.options.pause(from, inbox.bytes);
  }

  private scheduleSlice(): void {
    if (this.inboxes.size > 0) this.sliceCall.defer(this.options.timers);
  }

  /**
   * Serves small and large messages in separate rounds, so small ones do not wait for large ones. The kind
   * that goes first alternates, because an endless flow of either could use up the whole budget.
   */
  private runSlice(): void {
    const isSmallFirst = this.servesSmallMessagesNext;
    this.servesSmallMessagesNext = !isSmallFirst;
    let before: number;
    do {
      before = this.frameBudget;
      this.serveConnectionsOnce(isSmallFirst);
      this.serveConnectionsOnce(!isSmallFirst);
    } while (this.frameBudget < before);
  }

  /** Gives one share of the budget to each connection whose next message is of the given size class. */
  private serveConnectionsOnce(isSmall: boolean): void {
    for (const [from, inbox] of [...this.inboxes]) {
      if (this.frameBudget <= 0) return;
      if ((inbox.messages[0]?.length ?? 0) <= smallMessageBytesMax !== isSmall) continue;
      this.drainInbox(from, inbox, Math.max(0, this.frameBudget - framesPerConnectionRound));
      // Move this connection to the end of the round-robin order.
      if (this.inboxes.delete(from)) this.inboxes.set(from, inbox);
    }
  }

  /** Handles a connection's queued frames until the budget falls to `budgetFloor`. */
  private drainInbox(from: Connection, inbox: Inbox, budgetFloor: number): void {
    try {
      while (this.frameBudget > budgetFloor && !from.isGone) {
        const message = inbox.messages[0];
        if (message === undefined) return this.removeInbox(from, inbox);
        if (message.length <= smallMessageBytesMax) this.handleWholeMessage(from, message);
        else if (!this.handleWithinBudget(from, inbox, message, budgetFloor)) return;
        inbox.messages.shift();
        inbox.bytes -= message.length;
      }
    } catch (error) {
      this.options.onError(from, error);
    }
  }

  /** Returns whether the message was handled completely. */
  private handleWithinBudget(from: Connection, inbox: Inbox, message: Uint8Array, budgetFloor: number): boolean {
    if (inbox.frames === undefined) {
      if (this.partialMessageCount >= partialMessagesMax) return false;
      inbox.frames = decodeClientMessageLazily(message);
      inbox.nextFrameIndex = 0;
      this.partialMessageCount++;
      this.frameBudget -= Math.floor(inbox.frames.length / decodedFramesPerBudgetUnit);
    }
    const { frames } = inbox;
    while (inbox.nextFrameIndex < frames.length) {
      if (this.frameBudget <= budgetFloor || from.isGone) return false;
      this.frameBudget--;
      this.options.handleFrame(from, frames.frameAt(inbox.nextFrameIndex++));
    }
    // The last frame may have closed the connection, in which case `removeConnection` has already cleaned up.
    if (from.isGone) return false;
    inbox.frames = undefined;
    this.partialMessageCount--;
    return true;
  }

  private removeInbox(from: Connection, inbox: Inbox): void {
    assert(inbox.bytes === 0 && inbox.frames === undefined, 'an empty inbox still counts bytes or a partial message');
    this.inboxes.delete(from);
    if (inbox.isPaused) this.options.resume(from);
  }
}

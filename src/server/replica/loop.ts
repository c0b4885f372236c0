// Drives the Raft core and carries out its output in the order that raft/io.ts requires: step, disk,
// messages, apply, responses. It makes no consensus decisions, and never sends a vote or acknowledgement
// before the state it promises is durable.

import { assert } from '../../base/assert.js';
import type { Clock, NodeId, TimerHandle, Timers } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import type { ConfirmedRead, LogDivergence, Input, Output, ReadEntriesRequest } from '../../raft/io.js';
import type { Message } from '../../raft/messages.js';
import type { Raft } from '../../raft/raft.js';
import type { Configuration, LogEntry, LogIndex, Term } from '../../raft/types.js';
import type { Wal } from '../../storage/wal/wal.js';

type WithoutTimestamp<T> = T extends unknown ? Omit<T, 'nowMs'> : never;

/** An input for the core, without the time, which the loop adds. */
export type LoopInput = WithoutTimestamp<Input>;

/** The current leader, as the core sees it. */
export interface Leadership {
  readonly leaderId: NodeId | undefined;
  readonly term: Term;
  readonly isLeader: boolean;
}

/** Receives the core's output. None of these methods may call `step` synchronously. */
export interface RaftOutputHandler {
  onAppended(entries: readonly LogEntry[]): void;
  onCommitted(entries: readonly LogEntry[]): void;
  confirmReads(reads: readonly ConfirmedRead[]): void;
  failReads(requestIds: readonly number[]): void;
  /** These peers need entries that are no longer in the log. */
  sendSnapshots(peers: readonly NodeId[]): void;
  /** The log is corrupt, and the node must stop. */
  onLogCorrupted(error: Error): void;
  /**
   * A member's committed entry is missing from its leader's log. If it is this member, the node must stop.
   */
  onLogDiverged(divergence: LogDivergence): void;
  onLeadershipChanged(now: Leadership, before: Leadership): void;
  /** The configuration has changed. Called before any message that results from it is sent. */
  onConfigurationChanged(now: Configuration): void;
  /** No WAL write is in flight any more. */
  onLogIdle(): void;
}

export interface LoopOptions {
  readonly raft: Raft;
  readonly wal: Wal;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly outputHandler: RaftOutputHandler;
  /** Sends messages to other members, and drops them if there is no link. */
  readonly peers: { send(message: Message): void };
  /** If a timer fires later than this, pending network input is processed before the timeout. */
  readonly timerLateThresholdMs: number;
}

export class RaftLoop {
  readonly raft: Raft;
  private readonly wal: Wal;
  private readonly clock: Clock;
  private readonly timers: Timers;
  private readonly outputHandler: RaftOutputHandler;
  private readonly peers: LoopOptions['peers'];
  private readonly timerLateThresholdMs: number;
  /** For each WAL write in flight, oldest first: the messages to send once it is durable. */
  private readonly messagesByPendingWrite: Message[][] = [];
  private leadership: Leadership;
  /** When this node last lost its leader, or else when it started. */
  private leaderLostAtMs: number;
  private configuration: Configuration;
  private timer: TimerHandle | undefined;
  private timerDueMs = Infinity;
  private isHalted = false;

  constructor(options: LoopOptions) {
    this.raft = options.raft;
    this.wal = options.wal;
    this.clock = options.clock;
    this.timers = options.timers;
    this.outputHandler = options.outputHandler;
    this.peers = options.peers;
    this.timerLateThresholdMs = options.timerLateThresholdMs;
    this.leadership = this.currentLeadership();
    this.leaderLostAtMs = this.clock.nowMs();
    this.configuration = this.raft.configuration;
    this.armTimer(this.raft.deadlineMs);
  }

  /** Whether a WAL write is in flight. A new proposal would have to wait for it anyway. */
  get isLogBusy(): boolean {
    return this.messagesByPendingWrite.length > 0;
  }

  /** How long this node has known no leader; 0 while it knows one. */
  get leaderlessMs(): number {
    return this.leadership.leaderId === undefined ? this.clock.nowMs() - this.leaderLostAtMs : 0;
  }

  /**
   * Feeds one input to the core and carries out the output, which it returns so that callers can read
   * `proposalResult`. Writes the current time into `input`.
   */
  step(input: LoopInput): Output | undefined {
    if (this.isHalted) return undefined;
    // Mutated in place, because copying objects of this many shapes costs as much as the step itself.
    const timed = input as LoopInput & { nowMs: number };
    timed.nowMs = this.clock.nowMs();
    const output = this.raft.step(timed);
    this.processOutput(output);
    return output;
  }

  /** Discards the entries through `index`, which are durable in the store. */
  truncatePrefix(index: LogIndex): void {
    if (this.step({ kind: 'truncatePrefix', index }) === undefined) return;
    this.wal.recordCommitIndex(this.raft.commitIndex);
    this.wal.truncatePrefix(index);
  }

  /** Stops all inputs, messages and timers. Completions of WAL writes in flight are ignored. */
  halt(): void {
    this.isHalted = true;
    if (this.timer !== undefined) this.timers.clear(this.timer);
    this.timer = undefined;
  }

  private processOutput(output: Output): void {
    if (output.divergence !== undefined) this.outputHandler.onLogDiverged(output.divergence);
    if (this.isHalted) return;
    if (this.raft.configuration !== this.configuration) {
      this.configuration = this.raft.configuration;
      this.outputHandler.onConfigurationChanged(this.configuration);
    }
    for (const message of output.messages) this.peers.send(message);
    this.persist(output);
    this.checkLeadershipChange();
    if (output.entries.length > 0) this.outputHandler.onAppended(output.entries);
    if (output.committed.length > 0) this.outputHandler.onCommitted(output.committed);
    for (const request of output.entryReadRequests) this.readEntries(request);
    if (output.confirmedReads.length > 0) this.outputHandler.confirmReads(output.confirmedReads);
    if (output.failedReadIds.length > 0) this.outputHandler.failReads(output.failedReadIds);
    if (output.peersNeedingSnapshot.length > 0) this.outputHandler.sendSnapshots(output.peersNeedingSnapshot);
    this.armTimer(output.deadlineMs);
  }

  private persist(output: Output): void {
    const { walWriteId, messagesAfterPersist } = output;
    if (walWriteId === undefined) {
      // These messages may refer to an earlier WAL write, so they must wait until that one is durable.
      const last = this.messagesByPendingWrite.at(-1);
      if (last === undefined) for (const message of messagesAfterPersist) this.peers.send(message);
      else last.push(...messagesAfterPersist);
      return;
    }
    const messages = [...messagesAfterPersist];
    this.messagesByPendingWrite.push(messages);
    this.wal.recordCommitIndex(this.raft.commitIndex);
    this.wal.append(
      output,
      () => {
        // Otherwise an acknowledgement could be sent while an earlier write is not durable.
        const oldest = this.messagesByPendingWrite.shift();
        assert(oldest === messages, 'WAL writes must complete once each, in order');
        if (this.isHalted) return;
        // Drop votes and acknowledgements from an earlier term: they are useless, and the log may have
        // changed since.
        for (const message of messages) {
          if (message.term >= this.raft.currentTerm) this.peers.send(message);
        }
        const { term, index, sequence } = walWriteId;
        this.step({ kind: 'persisted', term, index, sequence });
        if (this.messagesByPendingWrite.length === 0) this.outputHandler.onLogIdle();
      },
      () => this.step({ kind: 'walWriteDelayed' }),
    );
  }

  private readEntries(request: ReadEntriesRequest): void {
    this.wal.readEntries(request, (error, entries) => {
      if (this.isHalted) return;
      // Unlike a failed write, a failed read is not fatal: the core retries it. Corruption is fatal.
      if (KvorumError.is(error, 'CORRUPT')) {
        this.outputHandler.onLogCorrupted(error);
        return;
      }
      this.step({ kind: 'entriesRead', reader: request.reader, entries: error === undefined ? entries : [] });
    });
  }

  private checkLeadershipChange(): void {
    const before = this.leadership;
    const { leaderId, currentTerm, role } = this.raft;
    const isLeader = role === 'leader';
    if (leaderId === before.leaderId && currentTerm === before.term && isLeader === before.isLeader) return;
    this.leadership = this.currentLeadership();
    if (before.leaderId !== undefined) this.leaderLostAtMs = this.clock.nowMs();
    this.outputHandler.onLeadershipChanged(this.leadership, before);
  }

  private currentLeadership(): Leadership {
    const { leaderId, currentTerm, role } = this.raft;
    return { leaderId, term: currentTerm, isLeader: role === 'leader' };
  }

  /** Keeps one timer that fires no later than the deadline. A timer that fires early re-arms itself. */
  private armTimer(deadlineMs: number): void {
    if (this.isHalted || deadlineMs >= this.timerDueMs) return;
    if (this.timer !== undefined) this.timers.clear(this.timer);
    this.timerDueMs = deadlineMs;
    const delayMs = Math.max(0, deadlineMs - this.clock.nowMs());
    this.timer = this.timers.set(delayMs, () => this.onTimer(deadlineMs));
  }

  private onTimer(dueMs: number): void {
    this.timer = undefined;
    this.timerDueMs = Infinity;
    // After a stall, Node fires timers before it reads sockets, where a heartbeat may be waiting. Start an
    // election only if the input received so far does not move the deadline.
    if (this.clock.nowMs() - dueMs > this.timerLateThresholdMs) {
      const wasLeader = this.raft.role === 'leader';
      // A leader sends its overdue heartbeats immediately, since its followers are already waiting.
      if (wasLeader) this.step({ kind: 'timeout', isLate: true });
      this.timers.defer(() => this.timers.defer(() => this.handleTimeout(wasLeader)));
      return;
    }
    this.handleTimeout(false);
  }

  /** With `isOwed`, runs the timeout step that a late timer postponed, regardless of the next deadline. */
  private handleTimeout(isOwed: boolean): void {
    if (this.isHalted) return;
    if (isOwed || this.clock.nowMs() >= this.raft.deadlineMs) this.step({ kind: 'timeout' });
    else this.armTimer(this.raft.deadlineMs);
  }
}

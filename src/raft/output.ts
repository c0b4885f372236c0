// Collects the output of one step. The caller owns the returned arrays; empty ones share one frozen array, so
// small steps allocate little. Votes and entry acknowledgements always wait for the disk. Other messages are
// sent immediately, but never before their term is durable.

import type { ConfirmedRead, LogDivergence, Output, WalWriteId, ProposalResult, ReadEntriesRequest } from './io.js';
import type { Message } from './messages.js';
import type { HardState, LogEntry, LogIndex, NodeId, Term } from './types.js';
import type { PersistQueue } from './persist-queue.js';

const emptyArray: readonly never[] = Object.freeze([]);

type Mutable<T> = { -readonly [Key in keyof T]: T[Key] };

export class OutputCollector {
  truncateSuffix: LogIndex | undefined;
  proposalResult: ProposalResult | undefined;
  divergence: LogDivergence | undefined;
  private entries: readonly LogEntry[] = emptyArray;
  private messages: Message[] | undefined;
  private messagesAfterPersist: Message[] | undefined;
  private committed: readonly LogEntry[] = emptyArray;
  private entryReadRequests: ReadEntriesRequest[] | undefined;
  private peersNeedingSnapshot: NodeId[] | undefined;
  private confirmedReads: ConfirmedRead[] | undefined;
  private failedReadIds: number[] | undefined;

  /** Whether the log changed in this step, which then needs a WAL write. */
  get hasLogChanges(): boolean {
    return this.entries.length > 0 || this.truncateSuffix !== undefined;
  }

  /** For messages that depend only on state that is already durable. */
  send(message: Message): void {
    (this.messages ??= []).push(message);
  }

  /** For messages that depend on a WAL write of this or an earlier step. */
  sendAfterPersist(message: Message): void {
    (this.messagesAfterPersist ??= []).push(message);
  }

  /** The entries appended in this step. */
  append(entries: readonly LogEntry[]): void {
    this.entries = this.entries.length === 0 ? entries : [...this.entries, ...entries];
  }

  /** Queues entries for the state machine, after those of earlier calls. */
  commit(entries: readonly LogEntry[]): void {
    this.committed = this.committed.length === 0 ? entries : [...this.committed, ...entries];
  }

  requestEntries(request: ReadEntriesRequest): void {
    (this.entryReadRequests ??= []).push(request);
  }

  requestSnapshot(peer: NodeId): void {
    (this.peersNeedingSnapshot ??= []).push(peer);
  }

  confirmRead(read: ConfirmedRead): void {
    (this.confirmedReads ??= []).push(read);
  }

  failRead(requestId: number): void {
    (this.failedReadIds ??= []).push(requestId);
  }

  /** Returns the collected output and resets the collector. */
  take(walWriteId: WalWriteId | undefined, hardState: HardState | undefined, deadlineMs: number): Output {
    const output: Mutable<Output> = {
      entries: this.entries,
      messages: this.messages ?? emptyArray,
      messagesAfterPersist: this.messagesAfterPersist ?? emptyArray,
      committed: this.committed,
      entryReadRequests: this.entryReadRequests ?? emptyArray,
      peersNeedingSnapshot: this.peersNeedingSnapshot ?? emptyArray,
      confirmedReads: this.confirmedReads ?? emptyArray,
      failedReadIds: this.failedReadIds ?? emptyArray,
      deadlineMs,
    };
    if (walWriteId !== undefined) output.walWriteId = walWriteId;
    if (hardState !== undefined) output.hardState = hardState;
    if (this.truncateSuffix !== undefined) output.truncateSuffix = this.truncateSuffix;
    if (this.proposalResult !== undefined) output.proposalResult = this.proposalResult;
    if (this.divergence !== undefined) output.divergence = this.divergence;
    this.reset();
    return output;
  }

  private reset(): void {
    this.truncateSuffix = undefined;
    this.proposalResult = undefined;
    this.divergence = undefined;
    this.entries = emptyArray;
    this.messages = undefined;
    this.messagesAfterPersist = undefined;
    this.committed = emptyArray;
    this.entryReadRequests = undefined;
    this.peersNeedingSnapshot = undefined;
    this.confirmedReads = undefined;
    this.failedReadIds = undefined;
  }
}

/** The part of a member's state that determines when a response may be sent. */
interface ResultSender {
  readonly persistQueue: PersistQueue;
  readonly currentTerm: Term;
  readonly output: OutputCollector;
}

/** Sends a response that depends only on currentTerm being durable. */
export function sendResult(sender: ResultSender, message: Message): void {
  if (sender.persistQueue.durableTerm === sender.currentTerm) sender.output.send(message);
  else sender.output.sendAfterPersist(message);
}

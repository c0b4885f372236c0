// Tracks writes from arrival to apply: collects them during a tick, batches them into log entries, and
// matches results to callers. If another leader overwrites the entry, the write fails with `NOT_LEADER`. The
// client retries with the same session header, so the write is still applied once.

import { AscendingMap } from '../../base/ascending-map.js';
import { assert } from '../../base/assert.js';
import type { LogIndex, Term } from '../../raft/types.js';
import { createClientCommand, type ClientCommand, type CommandResult, type EntryTimes } from '../../kv/commands.js';
import { encodeEntryPayload } from '../../wire/commands/entry-codec.js';
import { principalTagBytes } from '../../wire/commands/principal.js';
import { entryLimits } from '../../wire/limits.js';
import { loggedName, type Caller } from './caller.js';

/** A validated write, both encoded (for the log) and decoded (for this node's own apply). */
export interface PendingWrite {
  readonly caller: Caller;
  readonly requestId: number;
  readonly encodedCommand: Uint8Array;
  /** If access control authorized the write, this has its principal and its authorization, which are logged. */
  readonly command: ClientCommand;
  /** The most that it can add to the data that the store quota limits. Default 0. */
  readonly growthBytes?: number | undefined;
}

/** The writes of one entry. */
export interface ProposalBatch {
  readonly payload: Uint8Array;
  readonly times: EntryTimes;
  readonly writes: readonly PendingWrite[];
}

interface InFlightBatch {
  readonly term: Term;
  readonly batch: ProposalBatch;
}

export interface ProposalLimits {
  readonly pendingCommandsMax: number;
  readonly pendingCommandBytesMax: number;
}

/** Follows the progress of writes, without affecting it. */
export interface ProposalObserver {
  onWriteQueued(bytes: number): void;
  onCommitted(index: LogIndex): void;
}

/** Bytes per proposal. Syncing and replicating it must take much less than an election timeout. */
const proposalBytesMax = 2 * 1_048_576;

export class Proposals {
  private readonly limits: ProposalLimits;
  private readonly principalFormatLevel: number;
  private readonly observer: ProposalObserver | undefined;
  private queuedWrites: PendingWrite[] = [];
  /** Keyed by log index. */
  private readonly inFlightByIndex = new AscendingMap<InFlightBatch>();
  /** Totals over all queued and in-flight writes, checked against the limits. */
  private commandCount = 0;
  private commandBytes = 0;
  private growthBytes = 0;

  /** `principalFormatLevel` is the first format level at which commands carry their principal. */
  constructor(limits: ProposalLimits, principalFormatLevel: number, observer?: ProposalObserver) {
    this.observer = observer;
    this.limits = limits;
    this.principalFormatLevel = principalFormatLevel;
  }

  get pendingCommandCount(): number {
    return this.commandCount;
  }

  get pendingBytes(): number {
    return this.commandBytes;
  }

  get pendingGrowthBytes(): number {
    return this.growthBytes;
  }

  get hasQueuedWrites(): boolean {
    return this.queuedWrites.length > 0;
  }

  /** Returns false, without queuing the write, if a limit is reached. */
  add(write: PendingWrite): boolean {
    if (this.commandCount >= this.limits.pendingCommandsMax) return false;
    if (this.commandCount > 0 && this.commandBytes + write.encodedCommand.length > this.limits.pendingCommandBytesMax)
      return false;
    this.commandCount++;
    this.commandBytes += write.encodedCommand.length;
    this.growthBytes += write.growthBytes ?? 0;
    this.queuedWrites.push(write);
    this.observer?.onWriteQueued(write.encodedCommand.length);
    return true;
  }

  /**
   * Packs up to `proposalBytesMax` of the queued writes into as few entries as possible, encoded for
   * `formatLevel`. The rest stays queued.
   */
  takeBatches(formatLevel: number, stamp: () => EntryTimes): ProposalBatch[] {
    const batches: ProposalBatch[] = [];
    let writes: PendingWrite[] = [];
    let bytes = 0;
    const close = (): void => {
      if (writes.length === 0) return;
      const times = stamp();
      const isAuthorized = writes.some(hasAuthorization);
      const payload = encodeEntryPayload(
        times,
        formatLevel,
        writes.map((write) => write.encodedCommand),
        isAuthorized || writes.some(hasPrincipal) ? writes.map((write) => write.command.principal) : undefined,
        isAuthorized ? writes.map((write) => write.command.authorization) : undefined,
      );
      batches.push({ payload, times, writes });
      writes = [];
      bytes = 0;
    };
    const logsPrincipals = formatLevel >= this.principalFormatLevel;
    let taken = 0;
    let takenBytes = 0;
    for (const queued of this.queuedWrites) {
      const write = logsPrincipals ? withPrincipal(queued) : queued;
      const writeBytes =
        write.encodedCommand.length + principalTagBytes(write.command.principal, write.command.authorization);
      takenBytes += writeBytes;
      if (taken > 0 && takenBytes > proposalBytesMax) break;
      taken++;
      if (writes.length >= entryLimits.commandsMax || bytes + writeBytes > entryLimits.bytesMax) close();
      writes.push(write);
      bytes += writeBytes;
    }
    close();
    this.queuedWrites = this.queuedWrites.slice(taken);
    return batches;
  }

  /** Records that the Raft core appended the batches as consecutive entries from `firstIndex`. */
  onAppended(batches: readonly ProposalBatch[], term: Term, firstIndex: LogIndex): void {
    batches.forEach((batch, offset) => this.inFlightByIndex.set(firstIndex + offset, { term, batch }));
  }

  /** The entries through `index` are committed, and wait to be applied. */
  onCommitted(index: LogIndex): void {
    this.observer?.onCommitted(index);
  }

  /** The batch of an entry that this node proposed, which saves decoding the entry. */
  findBatch(index: LogIndex, term: Term): ProposalBatch | undefined {
    const found = this.inFlightByIndex.get(index);
    return found?.term === term ? found.batch : undefined;
  }

  /**
   * Passes each write of an applied entry its result. The result is `undefined` if another leader's entry
   * replaced it.
   */
  onEntryApplied(
    index: LogIndex,
    term: Term,
    results: readonly CommandResult[],
    respond: (write: PendingWrite, result: CommandResult | undefined) => void,
  ): void {
    const found = this.inFlightByIndex.get(index);
    if (found === undefined) return;
    this.inFlightByIndex.delete(index);
    found.batch.writes.forEach((write, position) => {
      this.release(write);
      respond(write, found.term === term ? results[position] : undefined);
    });
  }

  /** Releases writes that were rejected, or whose outcome this node will not learn. */
  drop(batches: readonly ProposalBatch[], respond: (write: PendingWrite) => void): void {
    for (const batch of batches) {
      for (const write of batch.writes) {
        this.release(write);
        respond(write);
      }
    }
  }

  /** Releases all writes after leadership is lost. `sent` means that the write is already in the log. */
  dropAll(respond: (write: PendingWrite, sent: boolean) => void): void {
    const queued = this.queuedWrites;
    this.queuedWrites = [];
    const batches = this.inFlightByIndex.values().map((entry) => entry.batch);
    this.inFlightByIndex.clear();
    for (const write of queued) {
      this.release(write);
      respond(write, false);
    }
    this.drop(batches, (write) => respond(write, true));
  }

  private release(write: PendingWrite): void {
    this.commandCount--;
    this.commandBytes -= write.encodedCommand.length;
    this.growthBytes -= write.growthBytes ?? 0;
    assert(this.commandCount >= 0, 'a pending write was released twice');
    assert(this.commandCount > 0 || this.commandBytes === 0, 'bytes are counted although no write is pending');
  }
}

/**
 * Attaches the caller's principal, so that the command equals what other members decode from the log. An
 * authorized command has it already, and an anonymous one has none.
 */
function withPrincipal(write: PendingWrite): PendingWrite {
  const { caller, requestId, encodedCommand, command, growthBytes } = write;
  const { session, operation, guard, authorization } = command;
  const principal = loggedName(caller.principal);
  if (principal === undefined || authorization !== undefined) return write;
  return {
    caller,
    requestId,
    encodedCommand,
    command: createClientCommand(session, operation, guard, principal),
    growthBytes,
  };
}

function hasAuthorization({ command }: PendingWrite): boolean {
  return command.authorization !== undefined;
}

function hasPrincipal({ command }: PendingWrite): boolean {
  return command.principal !== undefined;
}

// Applies committed entries in order and reports their results. It works in time slices so that heartbeats
// are not delayed. When a command needs a range that is not in memory, all later commands wait for the fetch
// too, because the state depends on their order. While the store is slow, the keys of the queued entries are
// prefetched together, so that their lookups do not block.
//
//              a command needs a range, or keys are prefetched
//   applying  ------------------------------------------------>  fetching
//             <------------------------------------------------
//       |               the store has responded                      |
//       +--------------------------> halted <------------------------+

import { assert } from '../../base/assert.js';
import type { NodeEnv } from '../../base/env.js';
import { ScheduledCall } from '../../base/scheduled-call.js';
import type { ClientCommand, CommandResult, EntryTimes } from '../../kv/commands.js';
import { catchKvorumError } from '../../kv/records/failure.js';
import type { EntryToApply, Lookup } from '../../kv/state-machine.js';
import type { StoreRange } from '../../kv/store.js';
import type { LogEntry, LogIndex, Term } from '../../raft/types.js';
import { decodeInitialAccess } from '../../wire/commands/access.js';
import { decodeEntryPayload, decodeBootstrap } from '../../wire/commands/entry-codec.js';
import type { NodeConfig } from '../config/node-config.js';
import type { ReplicaContext } from './context.js';

/** An entry that this node proposed and still holds in decoded form. */
interface ProposedEntry {
  readonly times: EntryTimes;
  readonly writes: readonly { readonly command: ClientCommand }[];
}

export interface ProposedEntries {
  findBatch(index: LogIndex, term: Term): ProposedEntry | undefined;
  /** The entries through `index` were handed to the applier. */
  onCommitted?(index: LogIndex): void;
}

/** What the applier needs of its replica. */
export interface ApplierHost {
  readonly proposedEntries: ProposedEntries;
  /** Whether the store is too far behind. Applying continues after `resume`. */
  isStoreBehind(): boolean;
  /** Called after each entry, with the results of its commands in order. */
  onEntryApplied(index: LogIndex, term: Term, results: readonly CommandResult[]): void;
  /** Called after each slice, with everything through `index` applied. */
  onSliceApplied(index: LogIndex): void;
}

export interface ApplierContext extends Pick<ReplicaContext, 'formatSupport' | 'stateMachine' | 'store' | 'fail'> {
  readonly env: Pick<NodeEnv, 'clock' | 'timers'>;
  readonly config: Pick<NodeConfig, 'sliceMs'>;
}

/** One prefetch covers the current entry, and the following ones until either limit is reached. */
const prefetchEntriesMax = 256;
const prefetchPayloadBytesMax = 262_144;

/**
 * - `applying`: a slice runs whenever entries are queued and the store is not behind.
 * - `fetching`: the current entry, and so every later one, waits for a read of the store.
 * - `halted`: nothing more is applied. This stage is final.
 */
type ApplierStage = 'applying' | 'fetching' | 'halted';

export class Applier {
  private readonly context: ApplierContext;
  private readonly host: ApplierHost;
  private stage: ApplierStage = 'applying';
  private committedEntries: LogEntry[] = [];
  private queuePosition = 0;
  private nextIndex: LogIndex;
  private currentEntry: EntryToApply | undefined;
  /** The entries after the current one that were decoded for a prefetch. */
  private readonly predecodedEntries: EntryToApply[] = [];
  private prefetchedThroughIndex: LogIndex = 0;
  /** The durable applied index when those entries were prefetched. It advances with each flush. */
  private durableIndexAtPrefetch: LogIndex = 0;
  /** Close the prefetch for the entries through `prefetchedThroughIndex`, and the one for a command's next keys. */
  private readonly prefetchClosers: Record<'entries' | 'command', (() => void) | undefined> = {
    entries: undefined,
    command: undefined,
  };
  /** The current entry has yielded to the event loop. */
  private hasYielded = false;
  /** A timer will run a slice. It may outlast the stage in which it was set. */
  private readonly sliceCall = new ScheduledCall(() => {
    if (this.stage !== 'halted') this.runSlice();
  });
  private onStopped: (() => void) | undefined;

  constructor(context: ApplierContext, host: ApplierHost) {
    this.context = context;
    this.host = host;
    this.nextIndex = context.stateMachine.appliedIndex + 1;
  }

  /** Entries must be contiguous. The Raft core bounds how many are handed out at once. */
  enqueue(entries: readonly LogEntry[]): void {
    for (const entry of entries) {
      assert(entry.index === this.nextIndex, () => `entry ${entry.index} is handed out in place of ${this.nextIndex}`);
      this.nextIndex++;
      this.committedEntries.push(entry);
    }
    this.host.proposedEntries.onCommitted?.(entries.at(-1)?.index ?? 0);
    this.scheduleSlice();
  }

  resume(): void {
    if (this.queuePosition < this.committedEntries.length) this.scheduleSlice();
  }

  /** Whether an entry is partly applied, so that the state machine is between two valid states. */
  get isMidEntry(): boolean {
    return this.currentEntry !== undefined;
  }

  /**
   * Starts no further entry, and calls `done` once none is partly applied. The rest is applied after a
   * restart.
   */
  stopAfterEntry(done: () => void): void {
    this.onStopped = done;
    if (!this.isMidEntry) this.notifyStopped();
  }

  halt(): void {
    this.stage = 'halted';
  }

  private notifyStopped(): void {
    const done = this.onStopped;
    this.stage = 'halted';
    done?.();
  }

  /** Applies at the end of the current tick. With `isLong`, yields to the event loop first. */
  private scheduleSlice(isLong = false): void {
    if (this.stage !== 'applying') return;
    if (isLong) this.sliceCall.defer(this.context.env.timers);
    else this.sliceCall.atTickEnd(this.context.env.timers);
  }

  private runSlice(): void {
    const { stateMachine, config } = this.context;
    const { clock } = this.context.env;
    const startedMs = clock.nowMs();
    const before = stateMachine.appliedIndex;
    while (
      this.queuePosition < this.committedEntries.length &&
      this.stage === 'applying' &&
      !this.host.isStoreBehind()
    ) {
      if (!this.applyNext()) break;
      if (clock.nowMs() - startedMs >= config.sliceMs) break;
    }
    // A follower that lags never empties its queue, so applied entries are dropped once they make up half of it.
    if (2 * this.queuePosition >= this.committedEntries.length) {
      this.committedEntries = this.committedEntries.slice(this.queuePosition);
      this.queuePosition = 0;
    }
    if (this.stage !== 'halted' && stateMachine.appliedIndex > before)
      this.host.onSliceApplied(stateMachine.appliedIndex);
    if (this.queuePosition < this.committedEntries.length && !this.host.isStoreBehind()) this.scheduleSlice(true);
  }

  /** Returns false if the applier should yield before it continues. */
  private applyNext(): boolean {
    const entry = this.committedEntries[this.queuePosition];
    assert(entry !== undefined, 'an entry to apply is missing from the queue');
    const { stateMachine } = this.context;
    if (entry.index > this.prefetchedThroughIndex && stateMachine.isStoreSlow) this.prefetchEntries();
    if (this.stage === 'fetching') return true;
    this.currentEntry ??= this.predecodedEntries.shift() ?? this.decode(entry);
    const step = stateMachine.applyEntry(this.currentEntry);
    this.endPrefetch('command');
    if (step.kind === 'needs') {
      this.hasYielded = true;
      this.fetchStoreRange(step.range);
      return true;
    }
    if (step.kind === 'more') {
      this.hasYielded = true;
      if (stateMachine.isStoreSlow) this.prefetch('command', stateMachine.upcomingLookups());
      return false;
    }
    // A prefetch pins the memtables that are flushed while it is open, outside the memory budget. So it ends after a
    // flush, and the remaining entries are prefetched again. Memtables that only a read pins are no reason to end it.
    const hasFlushed = stateMachine.durableAppliedIndex !== this.durableIndexAtPrefetch;
    if (hasFlushed || entry.index === this.prefetchedThroughIndex) {
      this.endPrefetch('entries');
      this.prefetchedThroughIndex = 0;
    }
    this.currentEntry = undefined;
    this.queuePosition++;
    this.host.onEntryApplied(entry.index, entry.term, step.results);
    if (this.onStopped !== undefined) this.notifyStopped();
    // Flushes and lease reads run only between entries. If every slice ended within an entry, none would run.
    const mayContinue = !this.hasYielded;
    this.hasYielded = false;
    return mayContinue;
  }

  private prefetchEntries(): void {
    const entries = this.currentEntry === undefined ? [] : [this.currentEntry];
    let bytes = 0;
    const first = this.queuePosition + entries.length;
    for (const [at, entry] of this.committedEntries.slice(first, first + prefetchEntriesMax).entries()) {
      const isDecoded = at < this.predecodedEntries.length;
      // An entry that cannot be decoded stops the node only once the entries before it are applied.
      if (!isDecoded && catchKvorumError(() => this.predecodedEntries.push(this.decode(entry))) !== undefined) break;
      bytes += entry.payload.length;
      if (bytes >= prefetchPayloadBytesMax) break;
    }
    entries.push(...this.predecodedEntries);
    this.prefetchedThroughIndex = entries.at(-1)?.index ?? 0;
    this.durableIndexAtPrefetch = this.context.stateMachine.durableAppliedIndex;
    this.prefetch('entries', this.context.stateMachine.lookupsFor(entries.flatMap(({ commands }) => commands)));
  }

  private prefetch(scope: keyof Applier['prefetchClosers'], lookups: readonly Lookup[]): void {
    if (lookups.length === 0) return;
    this.beginFetch();
    this.prefetchClosers[scope] = this.context.stateMachine.prefetch(lookups, (error) => this.endFetch(error));
  }

  private endPrefetch(scope: keyof Applier['prefetchClosers']): void {
    this.prefetchClosers[scope]?.();
    this.prefetchClosers[scope] = undefined;
  }

  private decode(entry: LogEntry): EntryToApply {
    const { index, term } = entry;
    if (entry.kind !== 'command') {
      const nothing = { index, term, times: undefined, commands: [] };
      if (entry.kind === 'noop') return nothing;
      if (index > 1) return { ...nothing, configuration: entry.payload };
      const { formatLevel, initialAccess: encoded } = decodeBootstrap(entry.payload);
      return {
        ...nothing,
        formatLevel,
        initialAccess: encoded === undefined ? undefined : decodeInitialAccess(encoded),
      };
    }
    const own = this.host.proposedEntries.findBatch(index, term);
    if (own !== undefined) {
      return { index, term, times: own.times, commands: own.writes.map((write) => write.command) };
    }
    const { times, commands } = decodeEntryPayload(entry.payload, this.context.formatSupport);
    return { index, term, times, commands };
  }

  private fetchStoreRange(range: StoreRange): void {
    this.beginFetch();
    this.context.store.fetchRange(range, (error, records) =>
      this.endFetch(error, () => this.context.stateMachine.provideRecords(range, records)),
    );
  }

  private beginFetch(): void {
    if (this.stage !== 'halted') this.stage = 'fetching';
  }

  private endFetch(error: Error | undefined, provideRecords?: () => void): void {
    if (this.stage === 'halted') return;
    this.stage = 'applying';
    if (error !== undefined) return this.context.fail(error);
    provideRecords?.();
    this.scheduleSlice();
  }
}

// Expires sessions, leases and old history, on the leader. When a session or lease is due by cluster time, or
// history is too old or must give way to a full disk, the leader proposes an entry that expires or compacts it. Each replica checks the
// deadlines again when it applies the entry. One such entry is in flight at a time, and an idle cluster
// writes none. These checks run once per heartbeat, except while more leases are due than one entry can expire.

import type { Millis } from '../../base/env.js';
import type { AgeTtlLeasesCommand, CountOutageCommand, LeaderCommand, Revision } from '../../kv/commands.js';
import type { LogIndex } from '../../raft/types.js';
import { encodeCommand } from '../../wire/commands/command-codec.js';
import { encodeEntryPayload } from '../../wire/commands/entry-codec.js';
import type { ClusterClock } from './cluster-clock.js';
import type { ReplicaContext } from './context.js';

export interface ExpiryContext extends Pick<ReplicaContext, 'config' | 'formatSupport' | 'formatLevel'> {
  readonly env: Pick<ReplicaContext['env'], 'timers'>;
  readonly stateMachine: Pick<
    ReplicaContext['stateMachine'],
    'appliedIndex' | 'nextDeadlineMs' | 'nextLeaseDeadlineMs'
  >;
  readonly raft: Pick<ReplicaContext['raft'], 'role' | 'isTransferring'>;
  readonly loop: Pick<ReplicaContext['loop'], 'step'>;
}

/**
 * The limit on how far cluster time may advance without being logged while leases exist: one second, or for
 * long leases a fraction of the time remaining. Unlogged time is lost if the next leader did not hear from
 * this one.
 */
const timestampIntervalMsMax = 1_000;
const unloggedFractionMax = 1 / 60;

/** Returns the revision to compact to, if a compaction is due. */
type CompactionSource = (clusterTimeMs: Millis) => Revision | undefined;

interface ProposedEntry {
  readonly index: LogIndex;
  readonly clusterTimeMs: Millis;
  readonly expiresLeases: boolean;
}

export class ExpiryProposer {
  private readonly context: ExpiryContext;
  private readonly clusterClock: Pick<ClusterClock, 'timeMs' | 'msSinceLoggedTimestamp' | 'nextEntryTimes'>;
  private readonly takeRevisionToCompact: CompactionSource | undefined;
  private entryInFlight: ProposedEntry | undefined;
  /** This leader has logged a timestamp in its term. */
  private hasLoggedTime = false;
  private isHalted = false;

  constructor(
    context: ExpiryContext,
    clusterClock: Pick<ClusterClock, 'timeMs' | 'msSinceLoggedTimestamp' | 'nextEntryTimes'>,
    takeRevisionToCompact?: CompactionSource,
  ) {
    this.takeRevisionToCompact = takeRevisionToCompact;
    this.context = context;
    this.clusterClock = clusterClock;
  }

  /** Resets the state, since the proposed entry may never be applied. */
  onLeadershipEnded(): void {
    this.hasLoggedTime = false;
    this.entryInFlight = undefined;
  }

  halt(): void {
    this.isHalted = true;
  }

  /** Proposes an expiry entry if anything is due. */
  proposeIfDue(): void {
    const { raft, formatLevel } = this.context;
    if (raft.role !== 'leader' || raft.isTransferring || this.entryInFlight !== undefined) return;
    const commands = this.dueExpiryCommands();
    if (commands.length === 0 && !this.needsTimestampEntry()) return;
    const times = this.clusterClock.nextEntryTimes();
    const index = this.propose(encodeEntryPayload(times, formatLevel, commands.map(encodeCommand)));
    if (index === undefined) return;
    // The next entry waits until this one is applied or leadership is lost.
    const expiresLeases = commands.some(({ kind }) => kind === 'expireLeases');
    this.entryInFlight = { index, clusterTimeMs: times.clusterTimeMs, expiresLeases };
    this.hasLoggedTime = true;
    this.awaitApplied(this.entryInFlight);
  }

  /** Returns the index of the entry, or `undefined` if this node cannot propose it now. */
  proposeTtlAging(command: AgeTtlLeasesCommand | CountOutageCommand): LogIndex | undefined {
    const { raft, formatLevel, formatSupport } = this.context;
    if (this.isHalted || raft.role !== 'leader' || formatLevel < formatSupport.commandLevels[command.kind])
      return undefined;
    const commands: LeaderCommand[] = [command, { kind: 'expireLeases' }];
    return this.propose(
      encodeEntryPayload(this.clusterClock.nextEntryTimes(), formatLevel, commands.map(encodeCommand)),
    );
  }

  /**
   * Proposes the next entry in the next tick if the applied one has left leases that were already due at its time. Leases
   * that became due since then wait for the next heartbeat, or a steady flow of them would cost a sync each.
   *
   * Entries are not pipelined. The writes and renewals that arrive while one is applied therefore precede the next
   * in the log, and wait for one entry at most.
   */
  onIndexApplied(index: LogIndex): void {
    const entry = this.entryInFlight;
    if (this.isHalted || entry === undefined || !entry.expiresLeases || index < entry.index) return;
    const deadlineMs = this.context.stateMachine.nextLeaseDeadlineMs(entry.clusterTimeMs) ?? Infinity;
    if (deadlineMs > entry.clusterTimeMs) return;
    // Queued writes are proposed at the end of this tick, but only if the log is idle.
    this.context.env.timers.defer(() => {
      if (this.isHalted) return;
      if (this.entryInFlight === entry) this.entryInFlight = undefined;
      this.proposeIfDue();
    });
  }

  /**
   * Whether to log an entry with no commands, only for its timestamp. The next leader continues cluster time
   * from its own log. Without writes, a successor that has just started or was partitioned would therefore
   * lose the time since the last entry, and leases would expire late. A new leader immediately logs the time
   * that it counted under its predecessor.
   */
  private needsTimestampEntry(): boolean {
    const { timeMs, msSinceLoggedTimestamp } = this.clusterClock;
    if (this.hasLoggedTime && msSinceLoggedTimestamp < timestampIntervalMsMax) return false;
    const deadlineMs = this.context.stateMachine.nextLeaseDeadlineMs(timeMs);
    if (deadlineMs === undefined) return false;
    return !this.hasLoggedTime || msSinceLoggedTimestamp >= (deadlineMs - timeMs) * unloggedFractionMax;
  }

  private dueExpiryCommands(): LeaderCommand[] {
    const { stateMachine, formatSupport, formatLevel } = this.context;
    const { timeMs } = this.clusterClock;
    const commands: LeaderCommand[] = [];
    const { nextDeadlineMs } = stateMachine;
    if (nextDeadlineMs !== undefined && nextDeadlineMs <= timeMs) commands.push({ kind: 'expireTables' });
    if ((stateMachine.nextLeaseDeadlineMs(timeMs) ?? Infinity) <= timeMs) {
      commands.push({ kind: 'expireLeases' });
    }
    const revision = this.takeRevisionToCompact?.(timeMs);
    if (revision !== undefined) commands.push({ kind: 'compactHistory', revision });
    return commands.filter(({ kind }) => formatSupport.commandLevels[kind] <= formatLevel);
  }

  /** Appends one entry. Returns its index, or `undefined` if it was rejected. */
  private propose(payload: Uint8Array): LogIndex | undefined {
    const { loop } = this.context;
    const result = loop.step({ kind: 'propose', proposals: [{ kind: 'command', payload }] })?.proposalResult;
    return result?.accepted === true ? result.firstIndex : undefined;
  }

  private awaitApplied(entry: ProposedEntry): void {
    const { raft, stateMachine, env, config } = this.context;
    env.timers.set(config.raft.heartbeatIntervalMs, () => {
      if (this.isHalted || this.entryInFlight !== entry) return;
      if (stateMachine.appliedIndex >= entry.index || raft.role !== 'leader') this.entryInFlight = undefined;
      else this.awaitApplied(entry);
    });
  }
}

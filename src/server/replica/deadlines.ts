// The leader's part in ending what lives until a time: when something in the replicated tables is due by the
// cluster time, or history has become too old, it proposes an entry that says so; `apply` checks the
// deadlines again. One such entry at a time; an idle cluster writes none.

import type { LeaderCommand } from '../../kv/commands.js';
import type { LogIndex } from '../../raft/types.js';
import { encodeCommand } from '../../wire/commands/command-codec.js';
import { encodeEntryPayload } from '../../wire/commands/entry-codec.js';
import type { ClusterClock } from './cluster-clock.js';
import type { ReplicaContext } from './context.js';
import { revisionToCompact, type HistoryState } from './history-retention.js';

export interface DeadlinesContext extends Pick<ReplicaContext, 'config' | 'software' | 'formatLevel'> {
  readonly env: Pick<ReplicaContext['env'], 'timers'>;
  readonly stateMachine: Pick<
    ReplicaContext['stateMachine'],
    'appliedIndex' | 'nextDeadlineMs' | 'nextLeaseDeadlineMs'
  > &
    HistoryState;
  status(): Pick<ReturnType<ReplicaContext['status']>, 'dbBytes'>;
  readonly raft: Pick<ReplicaContext['raft'], 'role' | 'isTransferring'>;
  readonly loop: Pick<ReplicaContext['loop'], 'step'>;
}

/**
 * Of the time that leases live by, so much may be lost with a leader whose successor did not hear it; of long
 * ones a part of what is left.
 */
const unloggedMsMax = 1_000;
const unloggedPartMax = 1 / 60;

export class Deadlines {
  private readonly context: DeadlinesContext;
  private readonly clusterClock: Pick<ClusterClock, 'timeMs' | 'unloggedMs' | 'stamp'>;
  /** An entry is on its way. */
  private proposed = false;
  /** By this leader. */
  private hasLoggedTime = false;
  private halted = false;

  constructor(
    context: DeadlinesContext,
    clusterClock: Pick<ClusterClock, 'timeMs' | 'unloggedMs' | 'stamp'>,
  ) {
    this.context = context;
    this.clusterClock = clusterClock;
  }

  /** What was proposed may never be applied. */
  leadershipEnded(): void {
    this.hasLoggedTime = false;
    this.proposed = false;
  }

  halt(): void {
    this.halted = true;
  }

  /** Proposes that what is due ends, if anything is. */
  check(): void {
    const { raft, formatLevel } = this.context;
    if (raft.role !== 'leader' || raft.isTransferring || this.proposed) return;
    const commands = this.dueCommands();
    if (commands.length === 0 && !this.mustLogTime()) return;
    const times = this.clusterClock.stamp();
    const index = this.propose(encodeEntryPayload(times, formatLevel, commands.map(encodeCommand)));
    if (index === undefined) return;
    // The next is due when this one has been applied, or was lost with the leadership.
    this.proposed = true;
    this.hasLoggedTime = true;
    this.awaitApplied(index);
  }

  /**
   * Leases live by the time in the log, where the next leader goes on from: when nobody writes, an entry
   * without commands carries it there, for a successor that has just started or was cut off. What a new
   * leader knows of its predecessor's time it logs at once.
   */
  private mustLogTime(): boolean {
    const { timeMs, unloggedMs } = this.clusterClock;
    if (this.hasLoggedTime && unloggedMs < unloggedMsMax) return false;
    const deadlineMs = this.context.stateMachine.nextLeaseDeadlineMs(timeMs);
    if (deadlineMs === undefined) return false;
    return !this.hasLoggedTime || unloggedMs >= (deadlineMs - timeMs) * unloggedPartMax;
  }

  private dueCommands(): LeaderCommand[] {
    const { stateMachine, software, formatLevel, config } = this.context;
    const { timeMs } = this.clusterClock;
    const commands: LeaderCommand[] = [];
    const { nextDeadlineMs } = stateMachine;
    if (nextDeadlineMs !== undefined && nextDeadlineMs <= timeMs) commands.push({ kind: 'expireTables' });
    if ((stateMachine.nextLeaseDeadlineMs(timeMs) ?? Infinity) <= timeMs) {
      commands.push({ kind: 'expireLeases' });
    }
    const storeBytes = (): number => this.context.status().dbBytes;
    const revision = revisionToCompact(stateMachine, config.history, timeMs, storeBytes);
    if (revision !== undefined) commands.push({ kind: 'compactHistory', revision });
    return commands.filter(({ kind }) => software.commandLevels[kind] <= formatLevel);
  }

  /** Appends one entry; its index, or `undefined` when it was refused. */
  private propose(payload: Uint8Array): LogIndex | undefined {
    const { loop } = this.context;
    const result = loop.step({ kind: 'propose', proposals: [{ kind: 'command', payload }] })?.proposal;
    return result?.accepted === true ? result.firstIndex : undefined;
  }

  private awaitApplied(index: LogIndex): void {
    const { raft, stateMachine, env, config } = this.context;
    env.timers.set(config.raft.heartbeatIntervalMs, () => {
      if (this.halted) return;
      if (stateMachine.appliedIndex >= index || raft.role !== 'leader') this.proposed = false;
      else this.awaitApplied(index);
    });
  }
}

// Runs the watches of a simulation plan in client processes, observes them after each event, and checks what
// they delivered at the end. After the faults are healed, each watch must soon catch up.

import { hashUint32, deriveStreamId } from '../world/hash-rng.js';
import { checkWatches } from '../checkers/clients/watches.js';
import type { StoredVersion } from '../checkers/clients/timeline.js';
import type { OperationRecord } from '../history/history.js';
import type { Plan } from '../plan/plan.js';
import { createClient, type StartedClient } from '../world/client.js';
import type { ScheduledEvent } from '../world/scheduler.js';
import { Watcher } from '../workloads/watcher.js';
import type { World } from './world.js';

/** The first process ordinal for resumed watches. Each watch has its own. */
const firstWatcherOrdinal = 200;

/**
 * How long a watch may take to catch up. A watch on a silent or partitioned node moves to another node within
 * 6 s, and that node may be no better.
 */
const catchUpGraceUs = 15_000_000;

export class WatcherRunner {
  private readonly world: World;
  private readonly watchers: readonly Watcher[];
  /** The highest compacted revision that any node has applied. */
  private compactedRevision = 0;
  /** When the nodes converged. */
  private convergedAtUs: number | undefined;

  /** `clients`: in the order of the plan. */
  constructor(world: World, plan: Plan, clients: readonly StartedClient[]) {
    const { scheduler, network } = world;
    const { seed, watchers = [], safetyMs } = plan;
    this.world = world;
    this.watchers = watchers.flatMap((watcher, i) => {
      const client = clients[watcher.client];
      if (client === undefined) return [];
      const name = `w${i + 1}`;
      let processes = 0;
      const context = {
        scheduler,
        healedAtMs: safetyMs,
        startClient: () => {
          const own = hashUint32(seed, deriveStreamId(name), processes++);
          const host = client.process.name;
          return createClient(scheduler, network, own, host, firstWatcherOrdinal + i, world.endpoints);
        },
        compactedRevision: () => this.compactedRevision,
        countCoverage: world.countCoverage.bind(world),
      };
      return [new Watcher(context, name, watcher, client)];
    });
  }

  /**
   * Whether every watch has caught up, or one is overdue. Call only once the nodes have converged and writes
   * have stopped.
   */
  get hasEnded(): boolean {
    const { mayHaveLostCommits, scheduler, machines } = this.world;
    if (this.watchers.length === 0 || mayHaveLostCommits) return true;
    this.convergedAtUs ??= scheduler.nowUs;
    const newest = Math.max(...machines.map(({ node }) => node?.stateMachine?.revision ?? 0));
    const late = this.watchers.filter((watcher) => !watcher.hasReadThrough(newest));
    if (late.length === 0) return true;
    return (
      scheduler.nowUs > this.convergedAtUs + catchUpGraceUs && !late.every((watcher) => this.isProgressing(watcher))
    );
  }

  /**
   * Whether a late watch is still making progress. A one-byte flow-control window, which only simulated
   * watchers use, passes one payload per round trip. On a slow network the backlog of such a watch may
   * outlast the run, so the watch counts as stuck only when nothing more arrives.
   */
  private isProgressing({ hasOneByteFlowWindow: hasLeastWindow, lastAdvancedAtUs }: Watcher): boolean {
    return hasLeastWindow && this.world.scheduler.nowUs <= lastAdvancedAtUs + catchUpGraceUs;
  }

  /** Call after each event. */
  onEvent({ process }: ScheduledEvent): void {
    if (process === undefined || this.watchers.length === 0) return;
    const { stateMachine } = this.world.machines[process.ordinal - 1]?.node ?? {};
    if (stateMachine !== undefined) {
      this.compactedRevision = Math.max(this.compactedRevision, stateMachine.compactedRevision);
    }
    for (const watcher of this.watchers) if (watcher.process === process) watcher.recordStatusRevision();
  }

  /** `facts`: the complete history of the store, by ascending revision. */
  verify(operations: readonly OperationRecord[], facts: readonly StoredVersion[]): void {
    const { violations } = this.world;
    const newest = facts.at(-1)?.revision ?? 0;
    for (const watcher of this.watchers) {
      if (watcher.hasReadThrough(newest) || this.isProgressing(watcher)) continue;
      const description = `has not received all events through revision ${newest} after healing`;
      violations.add('watchLiveness', watcher.record.name, description);
    }
    const records = this.watchers.map(({ record }) => record);
    checkWatches(records, operations, facts, violations);
  }
}

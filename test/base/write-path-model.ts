// A virtual-time model of the write path: a chain of schedulers, then a stage with a limited rate, then a log that
// syncs all waiting entries together.

import { ScheduledWrite, senderWindow, WriteScheduler } from '../../src/base/scheduling/write-scheduler.js';
import { proposalWindow } from '../../src/server/api/proposals.js';

export interface Conditions {
  /** The rate of the CPU or of the links between the members. */
  costPerMs(nowMs: number): number;
  syncMs(syncCount: number): number;
  /** The log is the leader's own instead of a follower's, so it takes one bounded proposal at a time. */
  readonly isLeaderLog?: boolean;
}

interface Write {
  readonly caller: string | undefined;
  readonly cost: number;
  onDone(): void;
}

type Stage = (writes: readonly Write[]) => void;

const proposalCostMax = 2_000_000;
const hopCostPerMs = 100_000;

export class WritePathModel {
  nowMs = 0;
  conditions: Conditions = { costPerMs: () => 50_000, syncMs: () => 2 };
  private readonly events: { atMs: number; run: () => void }[] = [];
  private readonly leader = this.scheduled(new WriteScheduler(proposalWindow), this.limited(this.log()), true);

  /** Returns a function that writes through `senderCount` schedulers: 1 for a client, and 2 with a relay. */
  connect(caller: string, senderCount: number): (cost: number, onDone: () => void) => void {
    let stage = this.leader;
    for (let i = 0; i < senderCount; i++)
      stage = this.scheduled(new WriteScheduler(senderWindow), this.hop(caller, stage));
    return (cost, onDone) => stage([{ caller: undefined, cost, onDone }]);
  }

  at(atMs: number, run: () => void): void {
    this.events.splice(this.events.findLastIndex((event) => event.atMs <= atMs) + 1, 0, { atMs, run });
  }

  /** Runs until nothing is left to do. */
  run(): void {
    for (let event = this.events.shift(); event !== undefined; event = this.events.shift()) {
      this.nowMs = event.atMs;
      event.run();
    }
  }

  private scheduled(scheduler: WriteScheduler<Write>, next: Stage, isLeader = false): Stage {
    let costInFlight = 0;
    let isSendDue = false;
    const start = (write: ScheduledWrite<Write>): Write => {
      scheduler.start(write);
      costInFlight += write.cost;
      const onDone = (): void => {
        scheduler.recordCompletion(write, { nowMs: () => this.nowMs });
        scheduler.remove(write);
        costInFlight -= write.cost;
        sendSoon();
        write.item.onDone();
      };
      return { ...write.item, onDone };
    };
    const send = (): void => {
      isSendDue = false;
      const isBounded = isLeader && this.conditions.isLeaderLog === true;
      if (isBounded && costInFlight > 0) return;
      const batch = [];
      for (let write = scheduler.peek(); write !== undefined; write = scheduler.peek()) {
        if (isBounded && costInFlight >= proposalCostMax) break;
        batch.push(start(write));
      }
      scheduler.endBatch(this.nowMs);
      if (batch.length > 0) next(batch);
    };
    const sendSoon = (): void => {
      if (!isSendDue) this.at(this.nowMs, send);
      isSendDue = true;
    };
    return (writes) => {
      for (const write of writes) scheduler.add(new ScheduledWrite(write, '', write.caller, write.cost, false));
      sendSoon();
    };
  }

  private hop(caller: string, next: Stage): Stage {
    let freeAtMs = 0;
    return (writes) => {
      for (const write of writes) {
        freeAtMs = Math.max(freeAtMs, this.nowMs) + write.cost / hopCostPerMs;
        this.at(Math.ceil(freeAtMs), () => next([{ ...write, caller }]));
      }
    };
  }

  private limited(next: Stage): Stage {
    let freeAtMs = 0;
    return (writes) => {
      freeAtMs = Math.max(freeAtMs, this.nowMs);
      for (const { cost } of writes) freeAtMs += cost / this.conditions.costPerMs(freeAtMs);
      this.at(freeAtMs, () => next(writes));
    };
  }

  private log(): Stage {
    const waiting: Write[] = [];
    let [isSyncing, syncCount] = [false, 0];
    const sync = (): void => {
      const group = waiting.splice(0);
      isSyncing = group.length > 0;
      if (!isSyncing) return;
      this.at(this.nowMs + this.conditions.syncMs(syncCount++), () => {
        sync();
        for (const write of group) write.onDone();
      });
    };
    return (writes) => {
      waiting.push(...writes);
      if (!isSyncing) sync();
    };
  }
}

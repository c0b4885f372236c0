// Checks availability in a simulated environment that is slow but working: the leader stays and writes
// continue, and backlogs stay bounded. It applies only to runs that set `Plan.steady`; other runs require no availability until their
// faults are healed.

import { versionPrefix } from '../../kv/records/schema.js';
import { totalRecordBytes } from '../../kv/store.js';
import type { Violations } from '../checkers/violations.js';
import type { History } from '../history/history.js';
import type { AvailabilityGoal } from '../plan/plan.js';
import { bulkKeyPrefix } from '../plan/scenarios/sharing.js';
import type { Machine } from '../world/machine/machine.js';
import type { Scheduler } from '../world/scheduler.js';

export interface AvailabilityOptions {
  readonly scheduler: Scheduler;
  readonly violations: Violations;
  readonly history: History;
  readonly goal: AvailabilityGoal;
  readonly machines: readonly Machine[];
  readonly untilMs: number;
  /** The client to which `quietWaitMsMax` applies. */
  readonly quietClient: string | undefined;
  lostLeaseCount(): number;
  /** The number of terms that have had a leader. */
  electionCount(): number;
}

const sizeCheckIntervalMs = 500;

export class AvailabilityChecker {
  private readonly options: AvailabilityOptions;
  private initialElectionCount = 0;

  constructor(options: AvailabilityOptions) {
    this.options = options;
    const { scheduler, goal, untilMs } = options;
    // Shrinking can end the safety phase before the steady phase begins.
    if (untilMs <= goal.fromMs) return;
    scheduler.schedule(goal.fromMs * 1_000, 'workload', undefined, () => {
      this.initialElectionCount = options.electionCount();
    });
    scheduler.schedule(untilMs * 1_000, 'workload', undefined, () => this.verify());
    if (goal.historyBytesMax === undefined && goal.logBytesMax === undefined) return;
    for (let atMs = goal.fromMs; atMs < untilMs; atMs += sizeCheckIntervalMs)
      scheduler.schedule(atMs * 1_000, 'workload', undefined, () => this.verifySizes());
  }

  /** History is measured in the store, because the node's own estimate could be what is wrong. */
  private verifySizes(): void {
    const { violations, goal, machines } = this.options;
    const { historyBytesMax = Infinity, logBytesMax = Infinity } = goal;
    for (const { name, node, stores } of machines) {
      if (node === undefined) continue;
      const history = stores.records(node.storeName).filter(({ key }) => key.startsWith(versionPrefix));
      const [historyBytes, { logBytes }] = [totalRecordBytes(history), node.status()];
      if (historyBytes > historyBytesMax)
        violations.add('steadiness', name, `its history has ${historyBytes} bytes, more than ${historyBytesMax}`);
      if (logBytes > logBytesMax)
        violations.add('steadiness', name, `its log has ${logBytes} bytes, more than ${logBytesMax}`);
    }
  }

  private verifyBulkProgress(writesMin: number): void {
    const { violations, history } = this.options;
    const writes = history.operations.filter(({ call }) => 'key' in call && call.key.startsWith(bulkKeyPrefix));
    const writtenCount = writes.filter(({ result }) => result?.kind === 'written').length;
    const fullCount = writes.filter(({ result }) => result?.kind === 'failed' && result.code === 'NO_SPACE').length;
    if (fullCount > 0) violations.add('steadiness', 'cluster', `${fullCount} writes failed with NO_SPACE`);
    if (writtenCount < writesMin)
      violations.add('steadiness', 'cluster', `${writtenCount} bulk writes succeeded, fewer than ${writesMin}`);
  }

  private verify(): void {
    const { violations, goal, untilMs } = this.options;
    const { fromMs, electionsMax } = goal;
    const elections = this.options.electionCount() - this.initialElectionCount;
    if (elections > electionsMax) {
      const message = `${elections} elections from ${fromMs} to ${untilMs} ms, but the faults justify at most ${electionsMax}`;
      violations.add('steadiness', 'cluster', message);
    }
    if (goal.quietWaitMsMax !== undefined) this.verifySharing(goal.quietWaitMsMax);
    if (goal.completesBurst === true) this.verifyBurst();
    if (goal.bulkWritesMin !== undefined) this.verifyBulkProgress(goal.bulkWritesMin);
    const { fromUs, lengthMs } = this.findLongestWriteGap();
    if (lengthMs <= goal.silenceMsMax) return;
    const message = `no write was acknowledged for ${Math.floor(lengthMs)} ms from ${fromUs / 1_000} ms on`;
    violations.add('steadiness', 'cluster', message);
  }

  private verifySharing(waitMsMax: number): void {
    const { violations, history, goal, untilMs, quietClient } = this.options;
    const lostCount = this.options.lostLeaseCount();
    if (lostCount > 0) violations.add('steadiness', 'cluster', `${lostCount} leases were lost in a healthy cluster`);
    for (const { client, call, calledUs, returnedUs = untilMs * 1_000, result } of history.operations) {
      if (client !== quietClient || calledUs < goal.fromMs * 1_000) continue;
      // This call is a series of requests, and starts again whenever its revision is compacted.
      if (call.kind === 'transaction' && call.readsFirst) continue;
      const waitMs = Math.floor((returnedUs - calledUs) / 1_000);
      // A bound has refused it, which checkers/transactions/bounds.ts verifies.
      const isRefused = call.kind === 'transaction' && result?.kind === 'failed' && result.code === 'CONFLICT';
      if (waitMs <= waitMsMax && (result?.kind !== 'failed' || isRefused)) continue;
      const end = result?.kind === 'failed' ? `, and failed with ${result.code}` : '';
      violations.add('steadiness', client, `the request at ${calledUs / 1_000} ms waited for ${waitMs} ms${end}`);
      return;
    }
  }

  private verifyBurst(): void {
    const { violations, history } = this.options;
    const puts = history.operations.filter(({ call }) => call.kind === 'put' && call.key.startsWith(bulkKeyPrefix));
    const failedCount = puts.filter(({ result }) => result?.kind !== 'written').length;
    if (failedCount === 0) return;
    const message = `${failedCount} of the ${puts.length} puts of a burst did not succeed, although it fits its timeout`;
    violations.add('steadiness', 'cluster', message);
  }

  /** The longest time without an acknowledged write. */
  private findLongestWriteGap(): { readonly fromUs: number; readonly lengthMs: number } {
    const { history, goal, untilMs } = this.options;
    const timesUs = history.operations
      .filter(({ result, returnedUs }) => result?.kind === 'written' && returnedUs !== undefined)
      .map(({ returnedUs }) => returnedUs ?? 0)
      .filter((us) => us > goal.fromMs * 1_000)
      .sort((a, b) => a - b);
    let longest = { fromUs: goal.fromMs * 1_000, lengthMs: 0 };
    let lastUs = goal.fromMs * 1_000;
    for (const us of [...timesUs, untilMs * 1_000]) {
      if ((us - lastUs) / 1_000 > longest.lengthMs) longest = { fromUs: lastUs, lengthMs: (us - lastUs) / 1_000 };
      lastUs = us;
    }
    return longest;
  }
}

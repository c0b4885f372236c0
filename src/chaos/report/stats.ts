// Computes the statistics of a chaos run: operation counts, outcomes, latencies and the longest write outage.
// It checks no guarantee.

import { partitionPoint } from '../../base/collections.js';
import type { HistoryKind, HistoryOperation } from '../../sim/history/file.js';
import { finalReadClientId, type ChaosEvidence } from '../run.js';

export interface ChaosStats {
  readonly operations: number;
  readonly ok: number;
  /** Operations that certainly had no effect: rejected, or with a false condition. */
  readonly failed: number;
  readonly unknown: number;
  /** Counts only writes that changed something. */
  readonly acknowledgedWrites: number;
  /** This and the following fields exclude the final reads. */
  readonly acknowledgedReads: number;
  /** `cas` is a write with a condition. */
  readonly acknowledgedByKind: Readonly<Partial<Record<HistoryKind, number>>>;
  /** Conditional writes that failed because another client had written. */
  readonly conflicts: number;
  /** Acknowledged writes that were in flight during a leader change. Reports publish this name. */
  readonly carriedOver: number;
  readonly clients: number;
  readonly keys: number;
  readonly loadSeconds: number;
  readonly faultsDone: number;
  readonly faultsSkipped: number;
  /** Counts of the injected faults, most frequent first. */
  readonly faultsByKind: readonly (readonly [kind: string, count: number])[];
  /** The longest time in which no write of any client was acknowledged, and when it began. */
  readonly longestGapMs: number;
  readonly longestGapAtNs: number;
  readonly leaderships: number;
  readonly highestTerm: number;
  readonly latencyMsP50: number;
  readonly latencyMsP99: number;
  readonly latencyMsMax: number;
}

export function isWrite({ op }: HistoryOperation): boolean {
  return op !== 'get';
}

/** Whether the operation is an acknowledged write that changed something. */
export function isEffectiveWrite({ op, out }: HistoryOperation): boolean {
  return op !== 'get' && out.st === 'ok' && !(op === 'delete' && out.n === 0);
}

export function computeStats(evidence: ChaosEvidence): ChaosStats {
  const { operations, faults, leadershipPeriods, loadFromNs, loadToNs } = evidence;
  const count = { ok: 0, fail: 0, unknown: 0 };
  let [acknowledgedWrites, conflicts] = [0, 0];
  const byOperation: Partial<Record<HistoryKind, number>> = {};
  const latencies: number[] = [];
  const writesAt: number[] = [];
  for (const operation of operations) {
    const { out, ret, call } = operation;
    count[out.st] += 1;
    if (isEffectiveWrite(operation)) acknowledgedWrites += 1;
    if (out.st === 'fail' && out.v !== undefined) conflicts += 1;
    if (out.st !== 'ok' || ret === null) continue;
    if (operation.c !== finalReadClientId) {
      latencies.push(ret - call);
      byOperation[operation.op] = (byOperation[operation.op] ?? 0) + 1;
    }
    if (isWrite(operation)) writesAt.push(ret);
  }
  const sorted = Float64Array.from(latencies).sort();
  const done = faults.filter((fault) => fault.done === 'done');
  const byKind = new Map<string, number>();
  for (const { kind } of done) byKind.set(kind, (byKind.get(kind) ?? 0) + 1);
  const gap = findLongestWriteGap(writesAt, loadFromNs, loadToNs);
  return {
    operations: operations.length,
    ok: count.ok,
    failed: count.fail,
    unknown: count.unknown,
    acknowledgedWrites,
    acknowledgedReads: byOperation.get ?? 0,
    acknowledgedByKind: byOperation,
    conflicts,
    carriedOver: countWritesAcrossElections(evidence),
    clients: evidence.clientCount,
    keys: new Set(operations.map(({ k }) => k)).size,
    loadSeconds: Math.round((loadToNs - loadFromNs) / 1e8) / 10,
    faultsDone: done.length,
    faultsSkipped: faults.length - done.length,
    faultsByKind: [...byKind].sort((a, b) => b[1] - a[1]),
    longestGapMs: gap.ns / 1e6,
    longestGapAtNs: gap.atNs,
    leaderships: leadershipPeriods.length,
    highestTerm: Math.max(0, ...leadershipPeriods.map(({ term }) => term)),
    latencyMsP50: percentile(sorted, 0.5) / 1e6,
    latencyMsP99: percentile(sorted, 0.99) / 1e6,
    latencyMsMax: percentile(sorted, 1) / 1e6,
  };
}

/** Counts the acknowledged writes that were in flight when a new leader appeared. */
function countWritesAcrossElections({ operations, leadershipPeriods }: ChaosEvidence): number {
  const begins = leadershipPeriods.map(({ fromNs }) => fromNs).sort((a, b) => a - b);
  // The first leader is not a leader change.
  begins.shift();
  const beginsAfter = (ns: number): number => begins[partitionPoint(begins, (begin) => begin <= ns)] ?? Infinity;
  return operations.filter((operation) => {
    const { call, ret, out } = operation;
    return isWrite(operation) && out.st === 'ok' && ret !== null && beginsAfter(call) < ret;
  }).length;
}

/** `sorted` is ascending. Returns 0 if it is empty. */
export function percentile(sorted: ArrayLike<number>, share: number): number {
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * share))] ?? 0;
}

function findLongestWriteGap(writesAt: number[], fromNs: number, toNs: number): { ns: number; atNs: number } {
  let gap = { ns: 0, atNs: fromNs };
  let last = fromNs;
  for (const at of [...writesAt.sort((a, b) => a - b), toNs]) {
    if (at > toNs) break;
    if (at - last > gap.ns) gap = { ns: at - last, atNs: last };
    last = Math.max(last, at);
  }
  return gap;
}

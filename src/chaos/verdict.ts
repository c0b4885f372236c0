// Runs every check on the evidence of a chaos run, and combines the results and the coverage into a verdict.
// An undecided check never counts as a pass.

import { assertNever } from '../base/assert.js';
import type { ErrorCode } from '../base/errors.js';
import { formatDuration } from '../base/units.js';
import { checkDurability, type FinalState } from '../sim/checkers/raft/durability.js';
import { checkExactlyOnce } from '../sim/checkers/clients/exactly-once.js';
import type { Finding } from '../sim/checkers/findings.js';
import { checkLinearizability } from '../sim/checkers/clients/linearizability.js';
import { checkByRevisions } from '../sim/checkers/clients/revisions.js';
import type { HistoryOperation } from '../sim/history/file.js';
import { isEffectiveWrite } from './report/stats.js';
import type { FaultRecord } from './faults/injector.js';
import { checkOrders, totalStock, orderRevisionBounds } from './order-check.js';
import { splitAtRestore, markUncertainOrders, type SplitHistory } from './restore-check.js';
import { finalReadClientId, type ChaosEvidence } from './run.js';
import { computeCoverage, type Coverage } from './coverage.js';
import { checkLockRecords, lockRevisionBounds } from './lock-check.js';
import { checkLeaseRecords, leaseRevisionBounds } from './lease-check.js';
import {
  checkProgram,
  describeExitsWithoutQuorum,
  describeTotalMiss,
  describeUntestedLease,
  idleAdvice,
  listUntestedPrograms,
  measureExposure,
  totalMissAdvice,
  wereProgramsIdle,
  type ProgramExposure,
} from './program-check.js';
import { describeUnkilledWrites } from './unkilled-writes.js';
import { describeUnreachedFaults } from './unreached-faults.js';
import { checkWatcherRecords } from './watch-check.js';
import { formatCount, formatNumber, formatPercent } from './format.js';

export type CheckResult = 'holds' | 'violated' | 'undecided' | 'skipped';

/** The name of the only check whose proofs are minimal. */
export const linearizabilityCheckName = 'linearizable';

export interface Check {
  readonly name: string;
  /** What a violation means: a wrong response, no recovery, an unexpected exit of a node, or a failed program. */
  readonly about: 'safety' | 'liveness' | 'processes' | 'programs';
  readonly result: CheckResult;
  /** A description of the result. */
  readonly words: string;
  /** The few operations that prove a violation. Empty if the check is not about operations. */
  readonly proof: readonly HistoryOperation[];
}

export interface Verdict {
  /**
   * `failed`: no violation was found, but one of the user's programs failed, or none of them connected.
   * `interrupted`: neither was found, but the run ended early.
   */
  readonly result: 'holds' | 'violated' | 'failed' | 'undecided' | 'interrupted';
  /** The result in one line. */
  readonly headline: string;
  /** The result, what was not tested, and the totals of the built-in load. */
  readonly summary: string;
  readonly checks: readonly Check[];
  /** The coverage, which shows how meaningful a pass is. */
  readonly coverage: Coverage;
  /** What each of the user's programs went through. */
  readonly programs: readonly ProgramExposure[];
  /** Sentences about what limits the value of the result. They do not change it. */
  readonly warnings: readonly string[];
}

/**
 * The time limit of the linearizability check. The load replaces its keys before their histories grow long,
 * so a search that takes longer is stuck.
 */
const linearizabilityBudgetMs = 120_000;

export function evaluateRun(evidence: ChaosEvidence, scenarioChecks: readonly Check[] = []): Verdict {
  const about = (kind: Check['about'], found: readonly CheckOutcome[]): Check[] =>
    found.map((check) => ({ ...check, about: kind }));
  const { clusterLoss } = evidence;
  const split = clusterLoss === undefined ? undefined : splitAtRestore(evidence.operations, clusterLoss);
  // These checks use the history before the loss. The final reads belong to the restored cluster.
  const first = split === undefined ? evidence : { ...evidence, operations: split.beforeRestore };
  const ofHistory = [
    ...[checkLinearizable, checkRevisions, checkAppliedOnce].map((check) => check(first)),
    split === undefined ? checkWriteDurability(evidence) : checkRestore(evidence, split),
  ];
  const checks = [
    ...about(
      'safety',
      ofHistory.map((check) => downgradeIfInconclusive(evidence, check)),
    ),
    ...about('safety', [
      checkAtomicity(evidence, split),
      checkWatches(evidence),
      checkLocks(evidence),
      checkLeases(evidence),
    ]),
    ...about('safety', [checkReplicasAgree(evidence), ...checkCorruption(evidence), ...checkMirror(evidence)]),
    ...about('liveness', [checkConvergence(evidence), ...checkSwitchover(evidence)]),
    ...about('processes', [checkNodeExits(evidence)]),
    ...scenarioChecks,
  ];
  const coverage = computeCoverage(evidence);
  const ofPrograms = about(
    'programs',
    (evidence.programs ?? []).map((record) => ({ name: record.id, proof: [], ...checkProgram(record) })),
  );
  const programs = (evidence.programs ?? []).map((record) => measureExposure(record, evidence.faults));
  const overall = mergeProgramChecks(overallVerdict(evidence, checks, coverage), ofPrograms, programs, evidence);
  const warnings = collectWarnings(evidence, coverage, programs);
  const { killCoverage, isInterrupted, plan } = evidence;
  if (overall.result === 'holds' && killCoverage !== undefined && !isInterrupted) {
    const unkilled = describeUnkilledWrites(killCoverage, plan.durationMs);
    if (unkilled !== undefined) warnings.push(unkilled);
  }
  return { headline: overall.summary, ...overall, checks: [...ofPrograms, ...checks], coverage, programs, warnings };
}

function collectWarnings(
  evidence: ChaosEvidence,
  { ledShare, gaps }: Coverage,
  exposures: readonly ProgramExposure[],
): string[] {
  const warnings: string[] = [];
  const exits = describeExitsWithoutQuorum(evidence, gaps);
  if (exits !== undefined) warnings.push(exits);
  const untested = listUntestedPrograms(exposures, evidence);
  if (!evidence.isInterrupted && describeTotalMiss(exposures) !== undefined) warnings.push(totalMissAdvice);
  else if (untested.length > 0) warnings.push(formatUntested(untested));
  if (wereProgramsIdle(evidence)) warnings.push(idleAdvice);
  if (evidence.untestedLease !== undefined) warnings.push(describeUntestedLease(evidence.untestedLease));
  const unreached = describeUnreachedFaults(evidence);
  if (unreached !== undefined) warnings.push(unreached);
  if (ledShare < 1 / 2 && evidence.operations.length > 0) {
    warnings.push(
      `The cluster had no leader for ${formatPercent(1 - ledShare)} of the run, so clients mostly waited. Try another seed, fewer kinds of faults, or a less busy machine.`,
    );
  }
  return warnings;
}

function formatUntested(parts: readonly string[]): string {
  return parts.length === 0 ? '' : `Not tested: ${parts.join(', ')}.`;
}

/** A summary without a headline is short enough to be one. */
type VerdictSummary = Pick<Verdict, 'result' | 'summary'> & Partial<Pick<Verdict, 'headline'>>;

/** A violation by kvorum comes first, because it may be the reason why a program failed. */
function mergeProgramChecks(
  ofCluster: VerdictSummary,
  checks: readonly Check[],
  exposures: readonly ProgramExposure[],
  evidence: ChaosEvidence,
): VerdictSummary {
  const { result, summary } = ofCluster;
  if (checks.length === 0 || result === 'violated') return ofCluster;
  const failed = checks.filter((check) => check.result === 'violated').map(({ name }) => name);
  // A run that was interrupted may have given the programs no time to connect.
  const totalMiss = evidence.isInterrupted ? undefined : describeTotalMiss(exposures);
  const lease = evidence.untestedLease === undefined ? [] : [`the expiry of ${evidence.untestedLease.description}`];
  const miss =
    totalMiss === undefined
      ? formatUntested([...listUntestedPrograms(exposures, evidence), ...lease])
      : totalMissAdvice;
  const idle = wereProgramsIdle(evidence) ? 'Your programs changed no key during the faults.' : '';
  const join = (...sentences: string[]): string => sentences.filter((sentence) => sentence !== '').join(' ');
  const conclude = (merged: Verdict['result'], start: string, details = ''): VerdictSummary => ({
    result: merged,
    headline: join(start, idle),
    summary: join(start, idle, miss, details),
  });
  if (failed.length > 0) {
    const cluster = result === 'holds' ? 'No guarantee of kvorum was violated.' : summary;
    return conclude('failed', join(`Your test failed: ${failed.join(', ')}.`, cluster, totalMiss ?? ''));
  }
  if (totalMiss !== undefined) return conclude('failed', `Your test failed: ${totalMiss}`);
  if (result !== 'holds') return conclude(result, summary);
  const unfinished = checks.filter((check) => check.result !== 'holds').map(({ name }) => name);
  if (unfinished.length === 0) return conclude(result, 'Your test passed.', `Built-in load: ${summary}`);
  return conclude('undecided', `Inconclusive: the cluster recovered too late for ${unfinished.join(', ')}.`);
}

type CheckOutcome = Omit<Check, 'about'>;

function hasSuccesses({ operations }: ChaosEvidence): boolean {
  return operations.some(({ out }) => out.st === 'ok');
}

/**
 * Downgrades results that the history cannot support. A pass on an empty history is skipped. A violation in
 * an incomplete history is undecided, because a missing operation may have written the unexplained value.
 */
function downgradeIfInconclusive(evidence: ChaosEvidence, check: CheckOutcome): CheckOutcome {
  const { loadFailure } = evidence;
  if (check.result === 'holds' && !hasSuccesses(evidence)) {
    return { ...check, result: 'skipped', words: 'no operation succeeded' };
  }
  if (check.result === 'violated' && loadFailure !== undefined) {
    const description = `${loadFailure}, so its last operations are missing; the incomplete history shows: ${check.words}`;
    return { ...check, result: 'undecided', words: description, proof: [] };
  }
  return check;
}

function overallVerdict(evidence: ChaosEvidence, checks: readonly Check[], { isEnough }: Coverage): VerdictSummary {
  const { isInterrupted, operations, faults, loadFailure } = evidence;
  const done = faults.filter((fault) => fault.done === 'done').length;
  const through = `${formatCount(operations.length, 'operation')} through ${formatCount(done, 'fault')}`;
  const violated = checks.filter((check) => check.result === 'violated');
  if (violated.length > 0) {
    const names = violated.map((check) => check.name).join(', ');
    return { result: 'violated', summary: `A guarantee was broken: ${names} (${through}).` };
  }
  const undecided = checks.filter((check) => check.result === 'undecided');
  if (undecided.length > 0) {
    const names = undecided.map((check) => check.name).join(', ');
    return {
      result: 'undecided',
      summary: `No violation was found, but these checks are undecided: ${names}.`,
    };
  }
  if (!hasSuccesses(evidence)) {
    const nothing = `no operation succeeded (${through})`;
    if (isInterrupted) return { result: 'interrupted', summary: `Cut short: ${nothing}.` };
    return { result: 'undecided', summary: `Inconclusive: ${nothing}.` };
  }
  if (isInterrupted) {
    const lost = loadFailure === undefined ? '' : `; ${loadFailure}`;
    return { result: 'interrupted', summary: `Cut short: no violation was found (${through}${lost}).` };
  }
  if (!isEnough) return { result: 'holds', summary: `No violation was found, but coverage is low: ${through}.` };
  const lost = evidence.clusterLoss === undefined ? 'lost' : 'in the backup lost';
  return {
    result: 'holds',
    headline: `Every guarantee held: ${through}.`,
    summary: `Every guarantee held: ${through}, no acknowledged write ${lost}, none applied twice.`,
  };
}

function checkLinearizable({ operations }: ChaosEvidence): CheckOutcome {
  const name = linearizabilityCheckName;
  const found = checkLinearizability(operations, {
    budgetMs: linearizabilityBudgetMs,
    nowMs: () => performance.now(),
  });
  switch (found.result) {
    case 'linearizable': {
      const keys = formatCount(new Set(operations.map(({ k }) => k)).size, 'key');
      const description = `all ${keys} are linearizable: the operations on each have a sequential order that respects real time and explains every response`;
      return { name, result: 'holds', words: description, proof: [] };
    }
    case 'violation':
      return {
        name,
        result: 'violated',
        words: `key ${JSON.stringify(found.key)}: ${found.explanation}`,
        proof: found.smallest,
      };
    case 'undecided':
      return {
        name,
        result: 'undecided',
        words: `key ${JSON.stringify(found.key)}: ${found.reason}`,
        proof: [],
      };
    default:
      return assertNever(found);
  }
}

/** An independent check of linearizability, using the revisions in the responses. */
function checkRevisions({ operations }: ChaosEvidence): CheckOutcome {
  const description = 'every response is consistent with its revision, and revisions respect real time';
  return findingsToOutcome('revisions', checkByRevisions(operations), description);
}

/**
 * The most revisions that the deletion of idempotency records may have created. It starts after an hour, and
 * deletes each hour's records in batches of 1,000.
 */
function idempotencyCleanupRevisionsMax({ operations, endNs }: ChaosEvidence): number {
  const hours = Math.floor(endNs / 3.6e12);
  return hours === 0 ? 0 : hours + Math.ceil(operations.length / 1_000);
}

function checkAppliedOnce(evidence: ChaosEvidence): CheckOutcome {
  const { operations, orders, lockRecords, leaseRecords, finalRevision } = evidence;
  const name = 'exactly once';
  let acknowledged = operations.filter(isEffectiveWrite).length;
  let unknown = operations.filter(({ op, out }) => op !== 'get' && out.st === 'unknown').length;
  for (const { min, max } of [
    orderRevisionBounds(orders),
    lockRevisionBounds(lockRecords),
    leaseRevisionBounds(leaseRecords),
  ]) {
    acknowledged += min;
    unknown += max - min;
  }
  const description = `${formatCount(acknowledged, 'acknowledged write')}, each with its own revision`;
  const check = findingsToOutcome(name, checkExactlyOnce(operations), description);
  if (check.result !== 'holds' || finalRevision === undefined) return check;
  const others = finalRevision - acknowledged;
  if (others < 0 || others > unknown + idempotencyCleanupRevisionsMax(evidence)) {
    const sum = `the final revision implies ${formatCount(finalRevision, 'write')}; ${formatNumber(acknowledged)} were acknowledged and ${formatNumber(unknown)} had an unknown outcome`;
    return { name, result: 'violated', words: sum, proof: [] };
  }
  const more = `${formatNumber(others)} more, out of ${formatNumber(unknown)} with an unknown outcome`;
  return { ...check, words: `${description}; the final revision implies ${more}` };
}

/** Checks acknowledged writes against the final reads. */
function checkWriteDurability({ operations, convergence, unreadableKeys }: ChaosEvidence): CheckOutcome {
  const name = 'durable';
  const unread = new Set(unreadableKeys);
  const final = new Map<string, FinalState>();
  for (const { c, k, out } of operations) {
    if (c !== finalReadClientId) continue;
    final.set(k, { value: out.v ?? null, version: out.ver ?? 0, rev: out.mod ?? 0 });
  }
  const earlier = operations.filter(({ c, k }) => c !== finalReadClientId && !unread.has(k));
  if (final.size === 0 && (convergence.kind !== 'converged' || unread.size > 0)) {
    const description = 'there was no final read to compare with';
    return { name, result: 'skipped', words: description, proof: [] };
  }
  const description = `no acknowledged write is missing in the final read of ${formatCount(final.size, 'key')}`;
  return findingsToOutcome(name, checkDurability(earlier, final), description);
}

/** Checks that the restored cluster has the backup's contents and continues that history. */
function checkRestore(evidence: ChaosEvidence, split: SplitHistory): CheckOutcome {
  const name = 'restored';
  const second = { ...evidence, operations: split.afterRestore };
  const checks = [checkLinearizable, checkRevisions, checkAppliedOnce, checkWriteDurability].map((check) =>
    check(second),
  );
  const wrong = checks.find(({ result }) => result === 'violated') ?? checks.find(({ result }) => result !== 'holds');
  if (wrong !== undefined) return { ...wrong, name, words: `${wrong.name}: ${wrong.words}` };
  const description = `the cluster was lost and restored from a backup: each of ${formatCount(split.keptWriteCount, 'acknowledged write')} up to its revision exists once, ${formatNumber(split.lostWriteCount)} later ones are gone, and clients continued from that state`;
  return { name, result: 'holds', words: description, proof: [] };
}

function findingsToOutcome(name: string, findings: readonly Finding[], description: string): CheckOutcome {
  const [first] = findings;
  if (first === undefined) return { name, result: 'holds', words: description, proof: [] };
  const more = findings.length === 1 ? '' : ` (and ${findings.length - 1} more)`;
  return { name, result: 'violated', words: `${first.id}: ${first.message}${more}`, proof: first.operations };
}

/** `problems` must not be empty. */
function toViolation(name: string, problems: readonly string[]): CheckOutcome {
  const more = problems.length === 1 ? '' : ` (and ${problems.length - 1} more)`;
  return { name, result: 'violated', words: `${problems[0]}${more}`, proof: [] };
}

function checkSwitchover({ mirrorResult: end }: ChaosEvidence): CheckOutcome[] {
  if (end?.failure === undefined) return [];
  return [toViolation('mirrored', [`the switchover to the mirror failed: ${end.failure}`])];
}

function checkMirror({ mirrorResult: end }: ChaosEvidence): CheckOutcome[] {
  if (end === undefined || end.failure !== undefined) return [];
  const { keyCount, differingKeys, fullCopyCount } = end;
  const name = 'mirrored';
  if (differingKeys.length > 0) {
    return [
      toViolation(name, [
        `the mirror cluster differs from its source in these keys: ${differingKeys.slice(0, 5).join(', ')}`,
      ]),
    ];
  }
  const recopyNote =
    fullCopyCount === 0 ? '' : `; the mirror had to copy all keys again ${formatCount(fullCopyCount, 'time')}`;
  const description = `the mirror has the same ${formatCount(keyCount, 'key')}${recopyNote}`;
  return [{ name, result: 'holds', words: description, proof: [] }];
}

/** Checks that multi-key transactions are atomic: stock and orders add up at every revision. */
function checkAtomicity(
  { orders: given, finalInventory, loadFailure, clusterLoss }: ChaosEvidence,
  split: SplitHistory | undefined,
): CheckOutcome {
  const name = 'transactions';
  const orders =
    clusterLoss === undefined || split === undefined
      ? given
      : markUncertainOrders(given, clusterLoss, split.backedUpBeforeNs);
  const problems = checkOrders(orders, loadFailure === undefined ? finalInventory : undefined);
  if (problems.length > 0) return toViolation(name, problems);
  const done = given.filter(({ out }) => out === 'done');
  const looks = done.filter(({ op }) => op === 'look').length;
  if (looks === 0) return { name, result: 'skipped', words: 'stock and orders were never read', proof: [] };
  const missing = finalInventory === undefined ? '; the final read failed' : '';
  const description = `${formatCount(done.length - looks, 'order, cancellation or move', 'orders, cancellations and moves')}; in ${formatCount(looks, 'read')}, stock and orders added up to ${totalStock}, and nothing was sold twice${missing}`;
  return { name, result: 'holds', words: description, proof: [] };
}

/**
 * Checks that each watcher receives every change once and in order, across client restarts and node failures.
 */
function checkWatches({ watcherRecords, operations }: ChaosEvidence): CheckOutcome {
  const name = 'watches';
  const { problems, watcherCount, changeCount, expectedChangeCount, resyncCount, deliveryDelaysMs } =
    checkWatcherRecords(watcherRecords, operations.filter(isEffectiveWrite));
  if (problems.length > 0) return toViolation(name, problems);
  if (expectedChangeCount === 0) return { name, result: 'skipped', words: 'no watcher received a write', proof: [] };
  const delay = (share: number): string =>
    formatDuration(deliveryDelaysMs[Math.floor(share * (deliveryDelaysMs.length - 1))] ?? 0);
  const resyncNote =
    resyncCount === 0
      ? ''
      : `, except for compacted history, where ${formatCount(resyncCount, 'resync')} delivered the current state instead`;
  const description = `${formatCount(watcherCount, 'watcher')} received ${formatCount(changeCount, 'change')}, each once and in order, and missed none of ${formatCount(expectedChangeCount, 'acknowledged write')}${resyncNote}; delay after the acknowledgement: median ${delay(0.5)}, 99th percentile ${delay(0.99)}, maximum ${delay(1)}`;
  return { name, result: 'holds', words: description, proof: [] };
}

/** Checks mutual exclusion, and that a former holder's guarded writes are rejected. */
function checkLocks({ lockRecords }: ChaosEvidence): CheckOutcome {
  const name = 'locks';
  const {
    problems,
    acquisitionCount: times,
    electionCount: terms,
    writeCount,
    rejectedWriteCount,
  } = checkLockRecords(lockRecords);
  if (problems.length > 0) return toViolation(name, problems);
  if (times === 0) return { name, result: 'skipped', words: 'the lock was never acquired', proof: [] };
  const late =
    rejectedWriteCount === 0
      ? ''
      : `; ${formatCount(rejectedWriteCount, 'write')} rejected, usually because the lock was lost`;
  const elected = terms === 0 ? '' : `, ${formatNumber(terms)} of them by election`;
  const description = `the lock was acquired ${formatCount(times, 'time')} without overlap${elected}; ${formatCount(writeCount, 'guarded write')}, each by the current holder${late}`;
  return { name, result: 'holds', words: description, proof: [] };
}

/** Checks that lease keys exist while the holder may rely on them, are deleted atomically, and expire. */
function checkLeases({ leaseRecords, unexpiredLeaseKeys }: ChaosEvidence): CheckOutcome {
  const name = 'leases';
  const { problems, revokedCount, abandonedCount, readCount, deletionCount } = checkLeaseRecords(
    leaseRecords,
    unexpiredLeaseKeys ?? [],
  );
  if (problems.length > 0) return toViolation(name, problems);
  if (readCount === 0) return { name, result: 'skipped', words: 'no keys were read under a live lease', proof: [] };
  const end = unexpiredLeaseKeys === undefined ? 'the final read failed' : 'no key outlived its lease';
  const description = `${formatCount(revokedCount + abandonedCount, 'lease')} with attached keys; none expired early in ${formatCount(readCount, 'read')}; ${formatNumber(revokedCount)} revoked, ${formatNumber(deletionCount)} of them verified to delete their keys atomically; ${formatNumber(abandonedCount)} abandoned or lost; ${end}`;
  return { name, result: 'holds', words: description, proof: [] };
}

/** Checks that every poll showed equal state hashes at equal indexes, and one leader per term. */
function checkReplicasAgree({ observerProblems, leadershipPeriods }: ChaosEvidence): CheckOutcome {
  const name = 'replicas agree';
  if (observerProblems.length > 0) return { name, result: 'violated', words: observerProblems.join('; '), proof: [] };
  if (leadershipPeriods.length === 0) return { name, result: 'skipped', words: 'no leader was seen', proof: [] };
  const led =
    leadershipPeriods.length === 1
      ? 'one leader, in one term'
      : `one leader in each of ${leadershipPeriods.length} terms`;
  const description = `no two nodes reported different state hashes at the same index; ${led}`;
  return { name, result: 'holds', words: description, proof: [] };
}

function checkConvergence({ convergence: found, unreadableKeys }: ChaosEvidence): CheckOutcome {
  const name = 'recovers';
  switch (found.kind) {
    case 'skipped':
      return { name, result: 'skipped', words: 'the run was interrupted before this check', proof: [] };
    case 'not':
      return {
        name,
        result: 'violated',
        words: `the nodes did not converge ${found.reason}`,
        proof: [],
      };
    case 'converged': {
      const seconds = (found.afterMs / 1_000).toFixed(1);
      if (unreadableKeys.length === 0) {
        const description = `all nodes had the same state hash at the same index ${seconds} s after the load ended`;
        return { name, result: 'holds', words: description, proof: [] };
      }
      const words = `${formatCount(unreadableKeys.length, 'key')} could not be read after all faults were healed`;
      return { name, result: 'violated', words, proof: [] };
    }
    default:
      return assertNever(found);
  }
}

/** Checks that nodes exit only when signaled, or because of a full disk or a corrupt table. */
function checkNodeExits({ unexpectedExits, faults }: ChaosEvidence): CheckOutcome {
  const name = 'nodes stay up';
  const rotten = new Set(faults.flatMap(({ kind, nodes, done }) => (kind === 'rot' && done === 'done' ? nodes : [])));
  const unexpected = unexpectedExits.filter(({ nodeId, failure }) => {
    const isRotten = rotten.has(nodeId) && failure?.code === ('CORRUPT' satisfies ErrorCode);
    return failure?.isOutOfSpace !== true && !isRotten;
  });
  if (unexpected.length > 0) {
    const description = unexpected.map(
      ({ nodeId, exitDescription, lastLogLine }) => `${nodeId} ended with ${exitDescription}: ${lastLogLine}`,
    );
    return { name, result: 'violated', words: description.slice(0, 5).join('; '), proof: [] };
  }
  const forced =
    unexpectedExits.length === 0
      ? ''
      : `, apart from ${formatCount(unexpectedExits.length, 'exit')} caused by a full disk or a corrupt table`;
  return { name, result: 'holds', words: `no node exited unexpectedly${forced}`, proof: [] };
}

/** Checks that a node detects every corruption of its synced log, however small. */
function checkCorruption({ faults, detectedCorruptions, isInterrupted }: ChaosEvidence): CheckOutcome[] {
  const name = 'damage is noticed';
  const done = faults.filter((fault) => fault.kind === 'damage' && fault.done === 'done');
  if (done.length === 0) return [];
  const missed = done.filter(({ nodes, fromNs }) => {
    const next = Math.min(
      ...done.filter((other) => isLaterFaultOnNodes(other, nodes, fromNs)).map((other) => other.fromNs),
    );
    return !detectedCorruptions.some(({ nodeId, atNs }) => nodes.includes(nodeId) && atNs > fromNs && atNs < next);
  });
  if (missed.length > 0 && !isInterrupted) {
    const description = missed.map(({ words: what }) => what).join('; ');
    return [{ name, result: 'violated', words: `corruption not detected: ${description}`, proof: [] }];
  }
  const words = `${formatCount(done.length, 'corrupt log')} detected and repaired from the other nodes`;
  return [{ name, result: missed.length > 0 ? 'skipped' : 'holds', words, proof: [] }];
}

function isLaterFaultOnNodes({ nodes, fromNs }: FaultRecord, of: readonly string[], afterNs: number): boolean {
  return fromNs > afterNs && nodes.some((node) => of.includes(node));
}

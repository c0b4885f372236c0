// Measures how much a chaos run tested, because a pass means little if few operations or faults occurred. The
// required minimums follow from the run's duration and its plan (the schedule of faults). This file checks no
// guarantee and has no side effects.

import { formatDuration } from '../base/units.js';
import { computeStats, type ChaosStats } from './report/stats.js';
import { analyzeLeadership, type LeaderChange, type LeaderGap, type LeadershipAnalysis } from './leadership.js';
import { OutageIndex } from './fault-attribution.js';
import { faultSpecByName, type PlannedFault } from './plan.js';
import { pacedRequestRateScale } from './program-plan.js';
import { targetOperationsPerSecond, type ChaosEvidence } from './run.js';
import { formatCount, formatNumber, formatElapsedTime, formatPercent } from './format.js';

/** A count and its required minimum. */
export interface CoverageMeasure {
  readonly name: 'writes' | 'reads' | 'faults' | 'leader changes';
  readonly found: number;
  readonly least: number;
}

export interface NodeCoverage {
  readonly id: string;
  /** The number of faults on this node or its peer links. */
  readonly faults: number;
  /** How long the node was unresponsive during a fault on it, or while recovering from such a fault. */
  readonly heldMs: number;
  /** How long in total the node was unresponsive although no fault affected it. */
  readonly silentMs: number;
  /** Notes about anything unusual. May be empty. */
  readonly words: string;
}

export interface Coverage {
  /** False if the run did too little for a pass to be meaningful. */
  readonly isEnough: boolean;
  /** A short summary. */
  readonly words: string;
  readonly measures: readonly CoverageMeasure[];
  /** The fraction of the load time that had a leader, 0 to 1. */
  readonly ledShare: number;
  readonly gaps: readonly LeaderGap[];
  readonly leaderChanges: readonly LeaderChange[];
  /** The number of leader changes that no fault explains. */
  readonly unexplainedLeaderChanges: number;
  readonly nodes: readonly NodeCoverage[];
}

/**
 * The fraction of the nominal request rate that must be acknowledged. Half of the nominal requests are
 * writes.
 */
const acknowledgedRequestFractionMin = 1 / 50;
/** The required fraction of planned faults. Some are skipped because no node is available. */
const injectedFaultShareMin = 1 / 2;
/**
 * The required number of leader changes per fault that kills or stops the leader. It is below 1 because the
 * cluster may have no leader when such a fault starts.
 */
const leaderChangesPerFaultMin = 1 / 4;

/** A paced plan has fewer faults on a busy machine, but needs one in each period of this length. */
const pacedFaultIntervalMsMax = 20_000;

export function computeCoverage(evidence: ChaosEvidence): Coverage {
  const stats = computeStats(evidence);
  const leadership = analyzeLeadership(evidence);
  const { changes, gaps, ledShare } = leadership;
  const measures = computeMeasures(evidence, stats, changes.length);
  const missed = measures.filter(({ found, least }) => found < least);
  return {
    isEnough: missed.length === 0,
    words:
      missed.length === 0
        ? describeSufficientRun(stats, leadership)
        : describeShortfall(missed, stats, leadership, evidence),
    measures,
    ledShare: Math.round(ledShare * 1_000) / 1_000,
    gaps,
    leaderChanges: changes,
    unexplainedLeaderChanges: findUnexplainedChanges(leadership).length,
    nodes: computeNodeCoverage(evidence),
  };
}

function findUnexplainedChanges({ changes }: LeadershipAnalysis): readonly LeaderChange[] {
  return changes.filter(({ faults }) => faults.length === 0);
}

function computeMeasures(
  { plan, loadFromNs, loadToNs, programs, faults }: ChaosEvidence,
  stats: ChaosStats,
  changes: number,
): CoverageMeasure[] {
  // An interrupted run is measured against its actual duration.
  const lengthMs = Math.min(plan.durationMs, (loadToNs - loadFromNs) / 1e6);
  const displacedIds = new Set(faults.filter(({ isDisplaced }) => isDisplaced === true).map(({ id }) => id));
  const isPaced = plan.isPaced === true;
  const reachedIds = new Set(faults.map(({ id }) => id));
  const due = plan.faults.filter(
    ({ id, atMs }) => (isPaced ? reachedIds.has(id) : atMs < lengthMs) && !displacedIds.has(id),
  );
  const pacedFaultsMin = isPaced ? Math.floor(lengthMs / pacedFaultIntervalMsMax) : 0;
  const requestsPerSecond = targetOperationsPerSecond * (isPaced ? pacedRequestRateScale : 1);
  // A command that exits before the first fault has been tested by none.
  const faultsMin = programs === undefined ? 0 : Math.min(1, plan.faults.length);
  const half = Math.max(1, Math.ceil((lengthMs / 1_000) * (requestsPerSecond / 2) * acknowledgedRequestFractionMin));
  const endsLeader = ({ kind, scope }: PlannedFault): boolean =>
    scope === 'leader' && faultSpecByName[kind].exclusiveResource === 'process' && kind !== 'pause';
  return [
    { name: 'writes', found: stats.acknowledgedWrites, least: half },
    { name: 'reads', found: stats.acknowledgedReads, least: half },
    {
      name: 'faults',
      found: stats.faultsDone,
      least: Math.max(faultsMin, pacedFaultsMin, Math.floor(due.length * injectedFaultShareMin)),
    },
    {
      name: 'leader changes',
      found: changes,
      least: Math.floor(due.filter(endsLeader).length * leaderChangesPerFaultMin),
    },
  ];
}

// ---- descriptions

function describeSufficientRun(stats: ChaosStats, leadership: LeadershipAnalysis): string {
  const writes = formatCount(stats.acknowledgedWrites, 'write');
  const reads = formatCount(stats.acknowledgedReads, 'read');
  return `Coverage is sufficient: ${writes} and ${reads} acknowledged, ${describeLeaderChanges(leadership)}.`;
}

function describeLeaderChanges(leadership: LeadershipAnalysis): string {
  const count = leadership.changes.length;
  const unexplained = findUnexplainedChanges(leadership).length;
  const changes = formatCount(count, 'leader change');
  if (count === 0) return changes;
  if (unexplained === 0) return `${changes}, ${count === 1 ? '' : 'each '}explained by a fault`;
  return `${changes}, ${formatNumber(unexplained)} not explained by a fault`;
}

function describeShortfall(
  missed: readonly CoverageMeasure[],
  stats: ChaosStats,
  { gaps, ledShare }: LeadershipAnalysis,
  { loadFromNs, programs = [] }: ChaosEvidence,
): string {
  const facts = missed.map(
    ({ name, found, least }) => `${formatNumber(found)} ${name} (minimum ${formatNumber(least)})`,
  );
  const [longest] = [...gaps].sort((a, b) => b.toNs - b.fromNs - (a.toNs - a.fromNs));
  let why = `The median latency was ${formatDuration(stats.latencyMsP50)}.`;
  if (stats.faultsDone === 0 && programs.some(({ role }) => role === 'command')) {
    why = 'The faults end when the command exits: keep it running for KVORUM_CHAOS_SECONDS.';
  } else if (longest !== undefined && ledShare < 1 / 2) {
    const { fromNs, toNs, reason } = longest;
    const when = `began at ${formatElapsedTime((fromNs - loadFromNs) / 1e6)} and lasted ${formatDuration((toNs - fromNs) / 1e6)}`;
    why = `There was no leader for ${formatPercent(1 - ledShare)} of the time. The longest gap ${when}: ${reason}.`;
  }
  return `Coverage is too low to rely on the result: ${facts.join(', ')}. ${why}`;
}

/** A node that is unresponsive for less than this time has only sent one status response late. */
const unresponsiveMsMin = 1_000;

/** A long run on a busy machine has many late responses, and their sum must not read as one outage. */
function describeSilence(totalMs: number, periodsNs: readonly number[]): string {
  const longestMs = periodsNs.reduce((longest, ns) => Math.max(longest, ns), 0) / 1e6;
  const what =
    periodsNs.length === 1
      ? `it did not respond for ${formatDuration(totalMs)}`
      : `its status was late or missing ${formatNumber(periodsNs.length)} times (at most ${formatDuration(longestMs)}, ${formatDuration(totalMs)} in total)`;
  return `${what} with no fault on it, which suggests an overloaded machine`;
}

function computeNodeCoverage(evidence: ChaosEvidence): NodeCoverage[] {
  const { faults, loadFromNs, loadToNs } = evidence;
  const outages = new OutageIndex(evidence);
  const done = faults.filter((fault) => fault.done === 'done');
  return outages.nodes.map((id) => {
    const own = done.filter(({ nodes, pairs }) => nodes.includes(id) || pairs.some((pair) => pair.includes(id)));
    const { duringFaultNs, outsideFaultNs, periodsNs } = outages.measureUnresponsiveTime(id, loadFromNs, loadToNs);
    const [heldMs, silentMs] = [duringFaultNs, outsideFaultNs].map((ns) => Math.round(ns / 1e6)) as [number, number];
    const notes: string[] = [];
    if (own.length === 0) {
      notes.push(`none of ${formatCount(done.length, 'fault')} hit this node (targets are chosen at random)`);
    }
    if (silentMs >= unresponsiveMsMin) notes.push(describeSilence(silentMs, periodsNs));
    return { id, faults: own.length, heldMs, silentMs, words: notes.join('; ') };
  });
}

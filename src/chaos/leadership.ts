// Explains each leader change and each period without a leader in a chaos run. A fault explains a change only
// if it obstructed the old leader at that time. Any other change is due to the cluster or the machine. No
// side effects.

import { formatDuration } from '../base/units.js';
import { defaultRaftConfig } from '../raft/config.js';
import type { FaultRecord } from './faults/injector.js';
import { OutageIndex } from './fault-attribution.js';
import type { LeadershipPeriod } from './observer.js';
import type { ChaosEvidence } from './run.js';

export interface LeaderChange {
  /** When the new leader was first seen. */
  readonly atNs: number;
  readonly from: string;
  readonly to: string;
  /** The new leader's term. */
  readonly term: number;
  /** The IDs of the faults that explain the change, if any. */
  readonly faults: readonly number[];
  /** The explanation, for display. */
  readonly reason: string;
}

/** A period in which no leader was seen. */
export interface LeaderGap {
  readonly fromNs: number;
  readonly toNs: number;
  readonly reason: string;
}

export interface LeadershipAnalysis {
  /** The fraction of the load time that had a leader, 0 to 1. */
  readonly ledShare: number;
  readonly changes: readonly LeaderChange[];
  /** The gaps during the load that are longer than a normal election, in time order. */
  readonly gaps: readonly LeaderGap[];
}

/**
 * A follower that missed a heartbeat because of a fault starts an election within this time, even if the
 * fault has ended.
 */
const faultAttributionWindowNs = defaultRaftConfig.electionTimeoutMsMax * 1e6;
/** Shorter gaps are a normal election, or fall between two status polls. */
const leaderGapNsMin = defaultRaftConfig.electionTimeoutMsMin * 1e6;
/** A warning that the leader reported within this time before losing leadership may be the cause. */
const warningLookbackNs = 5e9;

type WarningsAndOutages = Pick<ChaosEvidence, 'warnings'> & { readonly outages: OutageIndex };

export function analyzeLeadership(evidence: ChaosEvidence): LeadershipAnalysis {
  const { leadershipPeriods, warnings, clusterLoss, loadFromNs, loadToNs } = evidence;
  const observations = { warnings, outages: new OutageIndex(evidence) };
  // A restored cluster resumes from the backup's term, so its terms are ordered separately.
  const incarnationOf = ({ fromNs }: LeadershipPeriod): number =>
    fromNs > (clusterLoss?.lostAtNs ?? Infinity) ? 2 : 1;
  const byTerm = [...leadershipPeriods].sort((a, b) => incarnationOf(a) - incarnationOf(b) || a.term - b.term);
  const changes = byTerm.slice(1).map((next, i) => explainLeaderChange(byTerm[i] ?? next, next, observations));
  const holes = findLeaderlessPeriods(byTerm, loadFromNs, loadToNs);
  const leaderlessNs = holes.reduce((sum, [from, to]) => sum + to - from, 0);
  return {
    ledShare: 1 - leaderlessNs / Math.max(1, loadToNs - loadFromNs),
    changes,
    gaps: holes
      .filter(([from, to]) => to - from >= leaderGapNsMin)
      .map(([from, to]) => ({
        fromNs: from,
        toNs: to,
        reason: explainGap(from, to, changes, observations),
      })),
  };
}

function explainLeaderChange(
  last: LeadershipPeriod,
  next: LeadershipPeriod,
  observations: WarningsAndOutages,
): LeaderChange {
  const lostNs = Math.min(last.lostAtNs ?? Infinity, next.fromNs);
  const ledNs = Math.min(last.toNs, lostNs);
  const window = observations.outages.selectWindow(ledNs - faultAttributionWindowNs, lostNs);
  const faults = window
    .outageBoundariesNs(ledNs, lostNs)
    .map((atNs) => window.faultsBlocking(last.node, atNs, faultAttributionWindowNs))
    .find((found) => found.length > 0);
  const nodeStatus = (): string =>
    describeNodeWarning(last.node, Math.max(last.fromNs, ledNs - warningLookbackNs), lostNs, observations);
  const reason = faults === undefined ? `no fault was active on ${last.node}; ${nodeStatus()}` : describeFaults(faults);
  return {
    atNs: next.fromNs,
    from: last.node,
    to: next.node,
    term: next.term,
    faults: (faults ?? []).map(({ id }) => id),
    reason,
  };
}

/** The periods without a leader. */
function findLeaderlessPeriods(
  leaderships: readonly LeadershipPeriod[],
  fromNs: number,
  toNs: number,
): (readonly [number, number])[] {
  const holes: [number, number][] = [];
  let ledUntil = fromNs;
  for (const led of [...leaderships].sort((a, b) => a.fromNs - b.fromNs)) {
    if (led.fromNs > ledUntil) holes.push([ledUntil, Math.min(led.fromNs, toNs)]);
    ledUntil = Math.max(ledUntil, led.toNs);
    if (ledUntil >= toNs) break;
  }
  if (ledUntil < toNs) holes.push([ledUntil, toNs]);
  return holes.filter(([from, to]) => to > from);
}

function explainGap(
  fromNs: number,
  toNs: number,
  changes: readonly LeaderChange[],
  { warnings, outages }: WarningsAndOutages,
): string {
  const window = outages.selectWindow(fromNs, toNs);
  const boundaries = window.outageBoundariesNs(fromNs, toNs);
  const blocking = new Set<FaultRecord>();
  let blockedNs = 0;
  for (const [i, from] of boundaries.slice(0, -1).entries()) {
    const to = boundaries[i + 1] ?? from;
    const faults = window.faultsBlockingAll((from + to) / 2);
    if (faults.length > 0) blockedNs += to - from;
    for (const fault of faults) blocking.add(fault);
  }
  const reasons: string[] = [];
  if (blockedNs > 0) {
    const part =
      toNs - fromNs - blockedNs < leaderGapNsMin ? '' : `for ${formatDuration(blockedNs / 1e6)} of that time, `;
    reasons.push(`${part}no quorum was possible: ${describeFaults([...blocking])}`);
  }
  const change = changes.find(({ atNs }) => atNs >= toNs);
  if (blockedNs === 0 && change !== undefined) reasons.push(`the leader was lost: ${change.reason}`);
  // A gap no longer than a normal election needs no further explanation.
  if (toNs - fromNs - blockedNs > faultAttributionWindowNs) {
    const description = findLongestWarning(warnings, fromNs, toNs);
    if (description !== undefined) reasons.push(description);
  }
  return reasons.length === 0 ? 'no node reported a reason' : reasons.join('; ');
}

/** Describes the node's own warning in that period, or that it had none or did not respond. */
function describeNodeWarning(
  node: string,
  fromNs: number,
  toNs: number,
  { warnings, outages }: WarningsAndOutages,
): string {
  const own = warnings.filter((warning) => warning.node === node);
  const description = findLongestWarning(own, fromNs, toNs);
  if (description !== undefined) return description;
  const silentMs = outages.measureUnresponsiveTime(node, fromNs, toNs).outsideFaultNs / 1e6;
  if (silentMs === 0) return 'it reported no warning';
  return `it did not respond for ${formatDuration(silentMs)}, which suggests an overloaded machine`;
}

/** The warning that was active longest in that period, with the node that reported it. */
function findLongestWarning(warnings: ChaosEvidence['warnings'], fromNs: number, toNs: number): string | undefined {
  let found: { readonly description: string; readonly ns: number } | undefined;
  for (const warning of warnings) {
    const ns = Math.min(warning.toNs, toNs) - Math.max(warning.fromNs, fromNs);
    if (ns < 0 || ns <= (found?.ns ?? -1)) continue;
    found = { description: `${warning.node} reported: ${warning.message}`, ns };
  }
  return found?.description;
}

function describeFaults(faults: readonly FaultRecord[]): string {
  const names = faults.map(({ id, kind, nodes }) => `fault ${id} (${kind}: ${nodes.join(', ')})`);
  return names.length > 4 ? `${names.slice(0, 4).join(', ')} and ${names.length - 4} more` : names.join(', ');
}

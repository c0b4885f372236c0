// Measures the coverage of a run, because a pass means little if few operations or faults occurred. The
// required minimums follow from the run's duration and plan. It checks no guarantee. Pure.

import { figuresOf, type ChaosFigures } from './report/figures.js';
import { leadershipOf, type LeaderChange, type LeaderGap, type LeadershipStory } from './leadership.js';
import { Obstacles } from './obstacles.js';
import { faultKinds, type PlannedFault } from './plan.js';
import { operationsPerSecond, type ChaosEvidence } from './run.js';
import { counted, duration, grouped, moment, percent } from './words.js';

/** A count and its required minimum. */
export interface Measure {
  readonly name: 'writes' | 'reads' | 'faults' | 'leader changes';
  readonly found: number;
  readonly least: number;
}

export interface TestedNode {
  readonly id: string;
  /** The number of faults on this node or its peer links. */
  readonly faults: number;
  /** How long it did not respond during a fault on it, or while recovering from one. */
  readonly heldMs: number;
  /** How long it did not respond without a fault on it. */
  readonly silentMs: number;
  /** Notes about anything unusual. May be empty. */
  readonly words: string;
}

export interface Tested {
  /** False if the run did too little for a pass to be meaningful. */
  readonly isEnough: boolean;
  /** A short summary. */
  readonly words: string;
  readonly measures: readonly Measure[];
  /** The fraction of the load time that had a leader, 0 to 1. */
  readonly ledShare: number;
  readonly gaps: readonly LeaderGap[];
  readonly leaderChanges: readonly LeaderChange[];
  /** How many of them no fault explains. */
  readonly unexplainedLeaderChanges: number;
  readonly nodes: readonly TestedNode[];
}

/** The required fraction of the nominal request rate, of which half are writes. */
const answeredShareMin = 1 / 50;
/** The required fraction of planned faults. Some are skipped because no node is available. */
const faultsShareMin = 1 / 2;
/**
 * The required leader changes per fault that kills or stops the leader. There may be no leader at that
 * moment.
 */
const changesShareMin = 1 / 4;

export function testedOf(evidence: ChaosEvidence): Tested {
  const figures = figuresOf(evidence);
  const story = leadershipOf(evidence);
  const { changes, gaps, ledShare } = story;
  const measures = measuresOf(evidence, figures, changes.length);
  const missed = measures.filter(({ found, least }) => found < least);
  return {
    isEnough: missed.length === 0,
    words: missed.length === 0 ? enoughWords(figures, story) : littleWords(missed, figures, story, evidence),
    measures,
    ledShare: Math.round(ledShare * 1_000) / 1_000,
    gaps,
    leaderChanges: changes,
    unexplainedLeaderChanges: unexplainedOf(story).length,
    nodes: nodesOf(evidence),
  };
}

function unexplainedOf({ changes }: LeadershipStory): readonly LeaderChange[] {
  return changes.filter(({ faults }) => faults.length === 0);
}

function measuresOf(
  { plan, loadFromNs, loadToNs }: ChaosEvidence,
  figures: ChaosFigures,
  changes: number,
): Measure[] {
  // An interrupted run is measured against its actual duration.
  const lengthMs = Math.min(plan.durationMs, (loadToNs - loadFromNs) / 1e6);
  const due = plan.faults.filter(({ atMs }) => atMs < lengthMs);
  const half = Math.max(1, Math.ceil((lengthMs / 1_000) * (operationsPerSecond / 2) * answeredShareMin));
  const endsLeader = ({ kind, scope }: PlannedFault): boolean =>
    scope === 'leader' && faultKinds[kind].holds === 'process' && kind !== 'pause';
  return [
    { name: 'writes', found: figures.acknowledgedWrites, least: half },
    { name: 'reads', found: figures.acknowledgedReads, least: half },
    { name: 'faults', found: figures.faultsDone, least: Math.floor(due.length * faultsShareMin) },
    {
      name: 'leader changes',
      found: changes,
      least: Math.floor(due.filter(endsLeader).length * changesShareMin),
    },
  ];
}

// ---- descriptions

function enoughWords(figures: ChaosFigures, story: LeadershipStory): string {
  const writes = counted(figures.acknowledgedWrites, 'write');
  const reads = counted(figures.acknowledgedReads, 'read');
  return `Enough was tested: ${writes} and ${reads} acknowledged, ${changeWords(story)}.`;
}

function changeWords(story: LeadershipStory): string {
  const count = story.changes.length;
  const unexplained = unexplainedOf(story).length;
  const changes = counted(count, 'leader change');
  if (count === 0) return changes;
  if (unexplained === 0) return `${changes}, ${count === 1 ? '' : 'each '}explained by a fault`;
  return `${changes}, ${grouped(unexplained)} not explained by a fault`;
}

function littleWords(
  missed: readonly Measure[],
  figures: ChaosFigures,
  { gaps, ledShare }: LeadershipStory,
  { loadFromNs }: ChaosEvidence,
): string {
  const facts = missed.map(
    ({ name, found, least }) => `${grouped(found)} ${name} (minimum ${grouped(least)})`,
  );
  const [longest] = [...gaps].sort((a, b) => b.toNs - b.fromNs - (a.toNs - a.fromNs));
  let why = `The median latency was ${duration(figures.latencyMsP50)}.`;
  if (longest !== undefined && ledShare < 1 / 2) {
    const { fromNs, toNs, reason } = longest;
    const when = `began at ${moment((fromNs - loadFromNs) / 1e6)} and lasted ${duration((toNs - fromNs) / 1e6)}`;
    why = `There was no leader for ${percent(1 - ledShare)} of the time. The longest gap ${when}: ${reason}.`;
  }
  return `Too little was tested to rely on the result: ${facts.join(', ')}. ${why}`;
}

/** A shorter silence is just one late status response. */
const silentMsMin = 1_000;

function nodesOf(evidence: ChaosEvidence): TestedNode[] {
  const { faults, loadFromNs, loadToNs } = evidence;
  const obstacles = new Obstacles(evidence);
  const done = faults.filter((fault) => fault.done === 'done');
  return obstacles.nodes.map((id) => {
    const own = done.filter(
      ({ nodes, pairs }) => nodes.includes(id) || pairs.some((pair) => pair.includes(id)),
    );
    const { heldNs, freeNs } = obstacles.silence(id, loadFromNs, loadToNs);
    const [heldMs, silentMs] = [heldNs, freeNs].map((ns) => Math.round(ns / 1e6)) as [number, number];
    const words: string[] = [];
    if (own.length === 0) {
      words.push(`none of ${counted(done.length, 'fault')} hit this node (targets are chosen at random)`);
    }
    if (silentMs >= silentMsMin) {
      words.push(
        `it did not respond for ${duration(silentMs)} with no fault on it, which suggests an overloaded machine`,
      );
    }
    return { id, faults: own.length, heldMs, silentMs, words: words.join('; ') };
  });
}

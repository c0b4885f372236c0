// For the report of a chaos run, determines which faults prevented a node from leading: a fault on the node
// itself, or several faults that together cut it off from a majority. The effect of one fault on one node or
// link is called an outage. This file has no side effects.

import { appendTo } from '../base/collections.js';
import { assertNever } from '../base/assert.js';
import type { FaultRecord } from './faults/injector.js';
import type { NodeStatePeriod } from './observer.js';
import { faultSpecByName, type FaultName } from './plan.js';
import type { ChaosEvidence } from './run.js';

interface Outage {
  readonly fault: FaultRecord;
  /** The affected node, or the two ends of the affected link. */
  readonly target: readonly [node: string, other?: string];
  readonly fromNs: number;
  /** When the effect ended. For a node, this is when it was first seen participating again. */
  readonly untilNs: number;
}

/** These faults only delay messages or storage calls. They can depose a leader, but do not prevent a node from leading. */
const delayOnlyFaults: ReadonlySet<FaultName> = new Set(['slow', 'lossy', 'slow-disk']);

/** The observer polls every node within this time. */
const statusPollNsMax = 1e9;

/** A node in any other state does not vote or does not respond. */
const participatingStates: ReadonlySet<string> = new Set(['leader', 'follower', 'candidate', 'precandidate']);

export class OutageIndex {
  readonly nodes: readonly string[];
  private readonly clusterSize: number;
  private readonly statePeriodsByNode = new Map<string, NodeStatePeriod[]>();
  private readonly outages: readonly Outage[];

  constructor({ faults, statePeriods, plan }: Pick<ChaosEvidence, 'faults' | 'statePeriods' | 'plan'>) {
    this.clusterSize = plan.nodes;
    for (const phase of statePeriods) appendTo(this.statePeriodsByNode, phase.node, phase);
    this.nodes = [...this.statePeriodsByNode.keys()].sort();
    this.outages = faults.filter(({ done }) => done === 'done').flatMap((fault) => this.outagesCausedBy(fault));
  }

  /** Selects the outages that overlap the period, for point-in-time queries. */
  selectWindow(fromNs: number, toNs: number): OutageWindow {
    const near = this.outages.filter((outage) => outage.fromNs <= toNs && outage.untilNs >= fromNs);
    return new OutageWindow(near, this.nodes, this.clusterSize);
  }

  /**
   * How long the node did not respond in the period: during a fault on it (`duringFaultNs`) and otherwise
   * (`outsideFaultNs`). `periodsNs` are the separate periods that add up to the latter.
   */
  measureUnresponsiveTime(
    node: string,
    fromNs: number,
    toNs: number,
  ): { readonly duringFaultNs: number; readonly outsideFaultNs: number; readonly periodsNs: readonly number[] } {
    const own = this.outages.filter(({ target }) => target[0] === node && target.length === 1);
    let duringFaultNs = 0;
    const periodsNs: number[] = [];
    for (const phase of this.statePeriodsByNode.get(node) ?? []) {
      const [from, to] = [Math.max(phase.fromNs, fromNs), Math.min(phase.toNs, toNs)];
      if (phase.state !== 'down' || to <= from) continue;
      const isHeld = own.some((outage) => outage.fromNs <= to && outage.untilNs >= from);
      if (isHeld) duringFaultNs += to - from;
      else periodsNs.push(to - from);
    }
    return { duringFaultNs, outsideFaultNs: periodsNs.reduce((sum, ns) => sum + ns, 0), periodsNs };
  }

  private outagesCausedBy(fault: FaultRecord): Outage[] {
    const { fromNs, toNs, nodes, pairs } = fault;
    const { group } = faultSpecByName[fault.kind];
    switch (group) {
      case 'process':
      case 'disk':
        return nodes.map((node) => ({ fault, target: [node], fromNs, untilNs: this.recoveredAtNs(node, toNs) }));
      case 'network':
        return pairs.map((target) => ({ fault, target, fromNs, untilNs: toNs }));
      case 'clients':
        return [];
      default:
        return assertNever(group);
    }
  }

  /** When the node was first seen participating after `afterNs`, or `Infinity`. */
  private recoveredAtNs(node: string, afterNs: number): number {
    const back = this.statePeriodsByNode.get(node)?.find(({ state, fromNs, toNs }) => {
      // A phase that began before the fault is recorded as lasting until the next poll, so it does not show
      // that the node has recovered.
      return participatingStates.has(state) && (fromNs >= afterNs || toNs > afterNs + statusPollNsMax);
    });
    return back === undefined ? Infinity : Math.max(afterNs, back.fromNs);
  }
}

/** The outages of one period, queried by point in time. */
export class OutageWindow {
  private readonly outages: readonly Outage[];
  private readonly nodes: readonly string[];
  private readonly clusterSize: number;

  constructor(outages: readonly Outage[], nodes: readonly string[], size: number) {
    this.outages = outages;
    this.nodes = nodes;
    this.clusterSize = size;
  }

  /**
   * The times in the period at which an outage began or ended, ascending, including the period's bounds.
   */
  outageBoundariesNs(fromNs: number, toNs: number): number[] {
    const all = this.outages.flatMap((outage) => [outage.fromNs, outage.untilNs]);
    const inside = all.filter((ns) => ns > fromNs && ns < toNs);
    return [fromNs, ...new Set(inside.sort((a, b) => a - b)), toNs];
  }

  /**
   * The faults that prevented the node from leading at `atNs`, if any. A fault counts for `afterNs` after its
   * end.
   */
  faultsBlocking(node: string, atNs: number, afterNs = 0): readonly FaultRecord[] {
    const active = this.outages.filter(({ fromNs, untilNs }) => fromNs <= atNs && atNs <= untilNs + afterNs);
    const ofNode = active.filter(({ target }) => target.length === 1 && target[0] === node);
    if (ofNode.length > 0) return distinctFaults(ofNode);
    const others = this.nodes.filter((other) => other !== node);
    const between = (other: string): Outage[] =>
      active.filter(({ target }) => target.includes(other) && (target.length === 1 || target.includes(node)));
    const lost = others.filter((other) => between(other).length > 0);
    const majority = Math.floor(this.clusterSize / 2) + 1;
    return this.clusterSize - lost.length >= majority ? [] : distinctFaults(lost.flatMap(between));
  }

  /** The faults that prevented every node from leading at `atNs`. Empty if some node could have led. */
  faultsBlockingAll(atNs: number): readonly FaultRecord[] {
    const cuts = new OutageWindow(
      this.outages.filter(({ fault }) => !delayOnlyFaults.has(fault.kind)),
      this.nodes,
      this.clusterSize,
    );
    const each = this.nodes.map((node) => cuts.faultsBlocking(node, atNs));
    return each.some((faults) => faults.length === 0) ? [] : [...new Set(each.flat())];
  }
}

function distinctFaults(outages: readonly Outage[]): FaultRecord[] {
  return [...new Set(outages.map(({ fault }) => fault))];
}

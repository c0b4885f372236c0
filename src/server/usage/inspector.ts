// Serves `inspect` requests. A request for the usage starts a measurement, and gets its result when the window ends.

import type { Clock, Timers } from '../../base/env.js';
import type { StateMachine } from '../../kv/state-machine.js';
import type { InspectRequest, InspectResponse, NodeLeaseOwner, NodeUsage } from '../../wire/clients/inspection.js';
import { errorResponse, type Caller } from '../api/caller.js';
import { usageName, type UsageMeter } from './meter.js';
import { UsageWindow } from './window.js';

/** Connections or watches that a principal has open from one address. */
export interface Holding {
  readonly principalName: string;
  readonly address: string;
  readonly count: number;
  /** The limit on `count`, if these are the watches of one connection. */
  readonly countMax?: number;
}

export type HoldingKind = 'connections' | 'watches';

export interface InspectorOptions {
  readonly meter: UsageMeter;
  readonly clock: Clock;
  readonly timers: Timers;
  stateMachine(): StateMachine | undefined;
  isAccessEnabled(): boolean;
  listHoldings(kind: HoldingKind): Iterable<Holding>;
}

interface Measurement {
  readonly windowMs: number;
  readonly user: string | undefined;
  readonly viewers: Viewer[];
}

interface Viewer {
  readonly caller: Caller;
  readonly requestId: number;
}

/** Requests for the same length of window and the same user share one measurement, so that more viewers cost nothing more. */
const intervalsMax = 4;
/** Further viewers of one user share the measurement of all users. */
const userMeasurementsMax = 16;
const viewersPerMeasurementMax = 64;

const emptyResponse = { kind: 'inspection', usage: undefined, leaseOwners: [], revisionTimes: [] } as const;

export class Inspector {
  private readonly options: InspectorOptions;
  private readonly measurements = new Set<Measurement>();

  constructor(options: InspectorOptions) {
    this.options = options;
  }

  handleRequest(caller: Caller, { requestId, subject, windowMs, ids }: InspectRequest): void {
    if (subject === 'usage') this.addViewer({ caller, requestId }, windowMs, Buffer.from(ids).toString() || undefined);
    else if (subject === 'leaseOwners')
      caller.respond({ ...emptyResponse, requestId, leaseOwners: this.findOwners(ids) });
    else caller.respond({ ...emptyResponse, requestId, revisionTimes: this.findTimes(ids) });
  }

  private addViewer(viewer: Viewer, windowMs: number, user: string | undefined): void {
    const running = [...this.measurements];
    const viewers = running.find((one) => one.windowMs === windowMs && one.user === user)?.viewers;
    const userMeasurementCount = running.filter((one) => one.user !== undefined).length;
    if (viewers === undefined && user !== undefined && userMeasurementCount === userMeasurementsMax)
      return this.addViewer(viewer, windowMs, undefined);
    const intervals = new Set([windowMs, ...running.map((one) => one.windowMs)]);
    if (viewers === undefined && intervals.size <= intervalsMax)
      return this.measure({ windowMs, user, viewers: [viewer] });
    if (viewers !== undefined && viewers.length < viewersPerMeasurementMax) {
      viewers.push(viewer);
      return;
    }
    const message = `this node measures its usage for at most ${intervalsMax} different intervals and ${viewersPerMeasurementMax} viewers of each; close another kvorum top`;
    viewer.caller.respond(errorResponse(viewer.requestId, 'OVERLOADED', message));
  }

  private measure(measurement: Measurement): void {
    const { windowMs, user, viewers } = measurement;
    const { meter, clock, timers } = this.options;
    const window = new UsageWindow(user);
    const startedMs = clock.nowMs();
    this.measurements.add(measurement);
    meter.startCounting(window);
    timers.set(windowMs, () => {
      meter.stopCounting(window);
      this.measurements.delete(measurement);
      const usage = this.summarize(window, Math.max(1, Math.round(clock.nowMs() - startedMs)));
      for (const { caller, requestId } of viewers) caller.respond({ ...emptyResponse, requestId, usage });
    });
  }

  private summarize(window: UsageWindow, elapsedMs: number): NodeUsage {
    for (const kind of ['connections', 'watches'] as const) {
      for (const { principalName, address, count } of this.options.listHoldings(kind))
        window.add({ user: usageName(principalName), address }, kind, count);
    }
    this.addLeases(window);
    return { elapsedMs, isAccessEnabled: this.options.isAccessEnabled(), ...window.summarize() };
  }

  private addLeases(window: UsageWindow): void {
    const { meter, clock } = this.options;
    const state = this.options.stateMachine();
    if (state === undefined) return;
    for (const [user = 'anonymous', count] of state.leaseCountsByUser()) window.addToUser(user, 'leases', count);
    const nowMs = clock.nowMs();
    for (const [leaseId, { address, atMs }] of meter.renewals.entries()) {
      // A lease that has outlived this renewal is now renewed through another node.
      if (nowMs - atMs > (state.findLeaseTtlMs(leaseId) ?? -1)) continue;
      window.addToAddress({ user: state.findLeaseUser(leaseId) ?? 'anonymous', address }, 'leases', 1);
    }
  }

  private findOwners(leaseIds: readonly number[]): NodeLeaseOwner[] {
    const state = this.options.stateMachine();
    const nowMs = this.options.clock.nowMs();
    return leaseIds.flatMap((leaseId) => {
      const user = state?.findLeaseUser(leaseId);
      if (user === undefined) return [];
      const renewal = this.options.meter.renewals.find(leaseId);
      const renewedAgoMs = renewal && Math.max(0, Math.round(nowMs - renewal.atMs));
      return { leaseId, user, address: renewal?.address, renewedAgoMs };
    });
  }

  private findTimes(revisions: readonly number[]): InspectResponse['revisionTimes'] {
    const state = this.options.stateMachine();
    return revisions.flatMap((revision) => {
      const wallTimeMs = state !== undefined && revision <= state.revision ? state.writtenAtMs(revision) : undefined;
      return wallTimeMs === undefined ? [] : { revision, wallTimeMs };
    });
  }
}

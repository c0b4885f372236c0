// The state that the parts of one run share.

import type { KvorumClient } from '../../../client/client.js';
import type { DateConstructorChoice } from '../globals/date-class.js';
import type { Host } from '../globals/host.js';
import type { Attempt } from '../globals/work.js';
import { isPool, type RunPlan } from '../plan.js';
import type { ExploreFault } from '../types.js';
import { Aims } from './aims.js';
import { Calls } from './calls.js';
import { Cluster } from './cluster.js';
import { Durations } from './durations.js';
import { RunLog, type RecordedRequest } from './events.js';
import { ManualLeases } from './manual-leases.js';

export interface RunMode {
  /** Whether source lines must be exact. */
  readonly isForStory: boolean;
  /** Whether `settle` waits two minutes longer. */
  readonly isPatient: boolean;
  /** Whether virtual time stands still while the thread pool, a file or a real timer is at work. */
  readonly waitsForRealWork: boolean;
  readonly dateConstructor: DateConstructorChoice;
}

export type RunEnd =
  | { readonly type: 'passed' }
  | { readonly type: 'failed'; readonly error: unknown }
  | { readonly type: 'hung'; readonly reason: string };

export interface Suspicion {
  /** The error without its ids. */
  readonly error: string;
  /** Whether the instance threw it after the faults had ended. */
  readonly isLate: boolean;
  readonly attempt: Attempt;
  readonly hostName: string;
  /** How many faults had fired by then. */
  readonly firedFaultCount: number;
}

/** A lease that its holder renews. */
export interface HeldLease {
  readonly id: number;
  readonly holder: Host;
  /** How much more time must be skipped after the holder's death before it expires. */
  leftMs: number;
}

export class Stage {
  readonly plan: RunPlan;
  readonly mode: RunMode;
  readonly cluster: Cluster;
  readonly log: RunLog;
  readonly aims: Aims;
  readonly calls = new Calls();
  readonly durations = new Durations();
  readonly firedFaults: ExploreFault[] = [];
  /** What the scenario waits for, for the message about a hang. */
  readonly pendingWaits = new Set<{ readonly text: string }>();
  readonly hosts: Host[] = [];
  readonly clients: KvorumClient[] = [];
  readonly leases = new Set<HeldLease>();
  readonly manualLeases: ManualLeases;
  /** Added to the time after which the scenario hangs. */
  extraMs = 0;
  /** When the faults so far will have ended, and the leases of crashed instances expired. */
  calmAtMs = 0;
  /** The last write that changed something. */
  activeAtMs = 0;
  /** How many requests were recorded when the last `settle` ended. */
  settledRequestCount: number | undefined;
  /** The first error with which an instance exited by itself. */
  uncaughtError: string | undefined;
  /** The calls that one instance has failed, and another one then served. */
  readonly suspicions: Suspicion[] = [];
  /** An error that a restart did not cure. */
  refusal: string | undefined;
  voluntaryExitCount = 0;
  end: RunEnd | undefined;
  private outageEndsAtMs = 0;

  constructor(plan: RunPlan, mode: RunMode) {
    this.plan = plan;
    this.mode = mode;
    // The store's own invariants matter only before a failure is blamed on the service.
    this.cluster = new Cluster(plan, mode.isForStory);
    this.aims = new Aims(plan);
    this.manualLeases = new ManualLeases(this.cluster.calendar);
    this.log = new RunLog(() => this.cluster.calendar.nowMs);
  }

  get hasFault(): boolean {
    return this.firedFaults.length > 0;
  }

  /** A wrong clock causes no errors and no backoffs, so the run takes its usual course. */
  get isDisturbed(): boolean {
    return this.firedFaults.some(({ kind }) => kind !== 'clockSkew');
  }

  /** The backoffs during an outage would make each outage longer than the last. */
  observeTimer(delayMs: number): void {
    if (!this.isDisturbed) this.durations.addTimer(delayMs);
  }

  /** Marks the fault as fired, and adds it to the story. */
  announce(fault: ExploreFault, hostName: string, recorded?: RecordedRequest): void {
    if (recorded !== undefined) recorded.fault = fault;
    this.firedFaults.push(fault);
    this.aims.onFired(fault, recorded);
    this.log.add(hostName, { type: 'fault', recorded, fault, attempt: recorded?.attempt });
  }

  /** In a pool, an outage of an instance outlasts the previous one, so that another instance can take over. */
  get nextOutageMs(): number {
    return this.plan.outageMs + (isPool(this.plan) ? Math.max(0, this.outageEndsAtMs - this.cluster.nowMs) : 0);
  }

  /** Returns its length. */
  beginOutage(): number {
    const lengthMs = this.nextOutageMs;
    this.outageEndsAtMs = this.cluster.nowMs + lengthMs;
    return lengthMs;
  }

  allowMoreTime(byMs: number): void {
    this.extraMs += byMs;
  }

  disturbFor(durationMs: number): void {
    this.calmAtMs = Math.max(this.calmAtMs, this.cluster.nowMs + durationMs);
  }

  fail(error: unknown): void {
    this.end ??= { type: 'failed', error };
  }

  /** After a fault, a warning is expected and belongs in the story. Before one, it may show a mistake. */
  captureWarning(hostName: string, text: string): boolean {
    if (this.hasFault) this.log.add(hostName, { type: 'detail', text: `warns: ${text}` });
    return this.hasFault;
  }

  hang(reason: string): void {
    this.end ??= { type: 'hung', reason };
  }
}

// The state that the parts of one run share.

import type { DateConstructorChoice } from '../globals/date-class.js';
import type { Host } from '../globals/host.js';
import type { RunPlan } from '../plan.js';
import type { ExploreFault } from '../types.js';
import { Cluster } from './cluster.js';
import { Durations } from './durations.js';
import { RunLog, type RecordedRequest } from './events.js';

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
}

export class Stage {
  readonly plan: RunPlan;
  readonly mode: RunMode;
  readonly cluster: Cluster;
  readonly log: RunLog;
  readonly durations = new Durations();
  readonly firedFaults: ExploreFault[] = [];
  /** What the scenario waits for, for the message about a hang. */
  readonly pendingWaits = new Set<{ readonly text: string }>();
  readonly hosts: Host[] = [];
  /** When the faults so far will have ended, and the leases of crashed instances expired. */
  calmAtMs = 0;
  /** The last write that changed something. */
  activeAtMs = 0;
  /** How many requests were recorded when the last `settle` ended. */
  settledRequestCount: number | undefined;
  /** The first error with which an instance exited by itself. */
  uncaughtError: string | undefined;
  /** An instance has failed a call that another one then served. */
  suspicion: Suspicion | undefined;
  /** An error that a restart did not cure. */
  refusal: string | undefined;
  voluntaryExitCount = 0;
  end: RunEnd | undefined;

  constructor(plan: RunPlan, mode: RunMode) {
    this.plan = plan;
    this.mode = mode;
    this.cluster = new Cluster(plan);
    this.log = new RunLog(() => this.cluster.nowMs);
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

  findFault(address: string, count: number): ExploreFault | undefined {
    return this.plan.faults.find(({ at, nth }) => at === address && nth === count);
  }

  /** Marks the fault as fired, and adds it to the story. */
  announce(fault: ExploreFault, recorded: RecordedRequest): void {
    recorded.fault = fault;
    this.firedFaults.push(fault);
    this.log.add(recorded.hostName, { type: 'fault', recorded, fault });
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

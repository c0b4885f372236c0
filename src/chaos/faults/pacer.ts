// Delays the next fault of a paced plan until the cluster serves and the user's programs make progress, so that a busy
// machine gets fewer faults instead of a run in which the programs never work. Every wait is bounded.

import { abortableSleep, type RunClock } from '../clock.js';

export interface Pacing {
  readonly durationMs: number;
  /** Whether the cluster has acknowledged a request that was sent after `afterNs`. */
  hasServed(afterNs: number): boolean;
  /** How many changes the programs have made so far. */
  changeCount(): number;
}

export interface PacerOptions extends Pacing {
  readonly clock: Pick<RunClock, 'nowNs'>;
  readonly signal: AbortSignal;
  areNodesHealthy(afterNs: number): boolean;
  /** Whether a service that a fault has restarted has yet to connect. */
  isAppStarting(): boolean;
}

/** The limit of each wait, and its largest share of the run, so that a short run still has faults. */
const waitMsMax = 10_000;
const waitShareMax = 1 / 6;
/** The wait for a change by programs that seem only to read. */
const readerWaitMs = 1_000;
/** Programs that recover slowly also work slowly, so they get as long as their recovery took, up to this limit. */
const extendedWorkMsMax = 2_000;
const pollMs = 25;

export class FaultPacer {
  private readonly options: PacerOptions;
  private readonly endNs: number;
  /** The number of consecutive waits in which the cluster served and the programs changed nothing. */
  private idleWaitCount = 0;

  constructor(options: PacerOptions) {
    this.options = options;
    this.endNs = options.clock.nowNs() + options.durationMs * 1e6;
  }

  /** The time left for faults. */
  get remainingMs(): number {
    const { clock, signal } = this.options;
    return signal.aborted ? 0 : Math.max(0, (this.endNs - clock.nowNs()) / 1e6);
  }

  /** Waits at most `timeoutMs` for the cluster to serve and for a change. */
  async waitBriefly(timeoutMs: number): Promise<void> {
    const { clock, hasServed, changeCount } = this.options;
    const [fromNs, countBefore] = [clock.nowNs(), changeCount()];
    await this.waitUntil(() => hasServed(fromNs) && changeCount() > countBefore, timeoutMs);
  }

  /** Call it when a fault has ended. Resolves when the programs have recovered and then worked for `workMs`. */
  async waitForProgress(workMs: number, needsAllNodes: boolean): Promise<void> {
    const { clock, signal, hasServed, areNodesHealthy, isAppStarting, changeCount } = this.options;
    const fromNs = clock.nowNs();
    const isUp = (): boolean => hasServed(fromNs) && !isAppStarting() && (!needsAllNodes || areNodesHealthy(fromNs));
    await this.waitUntil(isUp, waitMsMax);
    const countBefore = changeCount();
    // A writer gets two full waits, because the lock of its killed predecessor can block it for longer than one.
    const seemsToOnlyRead = this.idleWaitCount >= (countBefore === 0 ? 1 : 2);
    if (await this.waitUntil(() => changeCount() > countBefore, seemsToOnlyRead ? readerWaitMs : waitMsMax)) {
      this.idleWaitCount = 0;
      const extendedMs = Math.min((clock.nowNs() - fromNs) / 1e6, extendedWorkMsMax);
      await abortableSleep(Math.min(Math.max(workMs, extendedMs), this.remainingMs), signal);
    } else if (hasServed(fromNs)) {
      this.idleWaitCount += 1;
    }
  }

  private async waitUntil(condition: () => boolean, timeoutMs: number): Promise<boolean> {
    const { clock, signal, durationMs } = this.options;
    const untilNs = clock.nowNs() + Math.min(timeoutMs, durationMs * waitShareMax) * 1e6;
    while (!condition()) {
      if (this.remainingMs === 0 || clock.nowNs() >= untilNs) return false;
      await abortableSleep(pollMs, signal);
    }
    return true;
  }
}

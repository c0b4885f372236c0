// Runs a paced plan: one fault at a time, each after the programs have recovered, until the time is up.

import { abortableSleep } from '../clock.js';
import { appFaults, type PlannedFault } from '../plan.js';
import type { LeaseFaults } from './lease-faults.js';
import type { FaultPacer } from './pacer.js';

export interface PacedFaultsOptions {
  readonly pacer: FaultPacer;
  readonly leaseFaults: LeaseFaults | undefined;
  /** A thorough plan postpones the kills that a default plan would skip, and has more kills. */
  readonly isThorough: boolean;
  /** Resolves when the fault has ended. */
  inject(fault: PlannedFault): Promise<void>;
  recordDisplaced(fault: PlannedFault): void;
  /** Returns a copy of this kill if a kind of write has had none like it. */
  repeatKill(fault: PlannedFault): PlannedFault | undefined;
}

/**
 * A default run has time for only about four planned kills, so each is repeated while a kind of write has had none.
 * The limits leave time for the other faults.
 */
const defaultExtraKillsMax = { inRow: 2, inRun: 6 } as const;
const thoroughExtraKillsMax = { inRow: 4, inRun: Infinity } as const;
/** How long each opening fault waits for the programs, so that it comes early on a busy machine too. */
const openingWaitMsMax = 2_000;
const pollMs = 100;

export class PacedFaults {
  private readonly options: PacedFaultsOptions;
  private extraKillCount = 0;

  constructor(options: PacedFaultsOptions) {
    this.options = options;
  }

  /** Runs the opening faults, which no lease fault may delay. */
  async runOpening(faults: readonly PlannedFault[]): Promise<void> {
    const { pacer } = this.options;
    for (const fault of faults.filter(({ isOpening }) => isOpening)) {
      await pacer.waitBriefly(openingWaitMsMax);
      if (pacer.remainingMs > 0) await this.inject(fault);
    }
  }

  /** Runs all other faults. */
  async run(faults: readonly PlannedFault[]): Promise<void> {
    const { pacer } = this.options;
    const queue = faults.flatMap((fault, index) => {
      const previous = faults[index - 1];
      const workMs = fault.atMs - (previous === undefined ? 0 : previous.atMs + previous.durationMs);
      return fault.isOpening === true ? [] : [{ fault, workMs }];
    });
    while (pacer.remainingMs > 0) {
      const next = queue.find(({ fault }) => !this.isPostponed(fault)) ?? queue[0];
      if (next === undefined) return;
      const { fault, workMs } = next;
      await this.waitForTurn(fault, workMs);
      if (pacer.remainingMs === 0) return;
      if (this.isPostponed(fault)) {
        await abortableSleep(pollMs);
        continue;
      }
      queue.splice(queue.indexOf(next), 1);
      if (this.isDisplaced(fault)) this.options.recordDisplaced(fault);
      else await this.injectWithRepeats(fault);
    }
  }

  private async injectWithRepeats(fault: PlannedFault): Promise<void> {
    const { pacer, isThorough, repeatKill, recordDisplaced } = this.options;
    const { inRow, inRun } = isThorough ? thoroughExtraKillsMax : defaultExtraKillsMax;
    await this.inject(fault);
    for (let count = 0; count < inRow && this.extraKillCount < inRun; count++) {
      const extra = repeatKill(fault);
      if (extra === undefined) return;
      this.extraKillCount += 1;
      await this.waitForTurn(extra, 0);
      if (pacer.remainingMs === 0) return;
      if (this.isDisplaced(extra)) return recordDisplaced(extra);
      await this.inject(extra);
    }
  }

  private async waitForTurn({ kind }: PlannedFault, workMs: number): Promise<void> {
    const isLeaseFaultActive = (): boolean => this.options.leaseFaults?.isActive === true;
    do {
      while (isLeaseFaultActive()) await abortableSleep(pollMs);
      await this.options.pacer.waitForProgress(workMs, !appFaults.includes(kind));
    } while (isLeaseFaultActive());
  }

  /** A round has many kills but one restart, and most runs end before the next round. */
  private isPostponed(fault: PlannedFault): boolean {
    return (this.options.isThorough || fault.kind === 'app-restart') && this.isDisplaced(fault);
  }

  private isDisplaced({ kind }: PlannedFault): boolean {
    return this.options.leaseFaults?.displaces(kind) === true;
  }

  private inject(fault: PlannedFault): Promise<void> {
    const { inject, pacer } = this.options;
    return inject({ ...fault, durationMs: Math.min(fault.durationMs, pacer.remainingMs) });
  }
}

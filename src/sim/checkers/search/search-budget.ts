// Limits the cost of a linearizability search. Counting steps and configurations gives the same result on
// every machine. A caller can also pass a clock to set a time limit; this file never reads one itself.

/** Limits on the time and memory of a linearizability search. */
export interface SearchLimits {
  /** The maximum number of search steps; tens of millions run per second. Default 200,000,000; at least 1. */
  readonly stepsMax?: number;
  /**
   * The maximum number of configurations in memory, about 100 bytes each; larger ones count as several.
   * Default 1,000,000; at least 1.
   */
  readonly configurationsMax?: number;
  /** A time limit in milliseconds, measured by `nowMs`. Default: none. */
  readonly budgetMs?: number;
  /** The clock for `budgetMs`, in milliseconds. Required if `budgetMs` is set. */
  readonly nowMs?: () => number;
}

const stepsMaxDefault = 200_000_000;
const configurationsMaxDefault = 1_000_000;
const bytesPerConfiguration = 100;
/** Steps between two clock reads. */
const stepsPerClockCheck = 65_536;

export class SearchBudget {
  private readonly limits: SearchLimits;
  private readonly deadlineMs: number;
  private stepsLeft: number;
  private configurationsLeft: number;
  private clockCheckAtStepsLeft: number;
  private isPastDeadline = false;

  constructor(limits: SearchLimits = {}) {
    this.limits = limits;
    this.stepsLeft = limits.stepsMax ?? stepsMaxDefault;
    this.configurationsLeft = limits.configurationsMax ?? configurationsMaxDefault;
    this.deadlineMs = (limits.nowMs?.() ?? 0) + (limits.budgetMs ?? Infinity);
    this.clockCheckAtStepsLeft = this.stepsLeft - stepsPerClockCheck;
  }

  /** The reason to give up; `undefined` while budget remains. */
  get exhaustionReason(): string | undefined {
    if (this.stepsLeft <= 0) return `gave up after ${this.limits.stepsMax ?? stepsMaxDefault} steps`;
    if (this.configurationsLeft <= 0) {
      return `gave up after ${this.limits.configurationsMax ?? configurationsMaxDefault} configurations`;
    }
    if (this.stepsLeft < this.clockCheckAtStepsLeft) {
      this.clockCheckAtStepsLeft = this.stepsLeft - stepsPerClockCheck;
      this.isPastDeadline ||= (this.limits.nowMs?.() ?? 0) > this.deadlineMs;
    }
    return this.isPastDeadline ? `gave up after ${this.limits.budgetMs} ms` : undefined;
  }

  chargeSteps(count = 1): void {
    this.stepsLeft -= count;
  }

  /** Charges for a stored configuration of the given size. */
  chargeConfiguration(bytes: number): void {
    this.configurationsLeft -= Math.ceil(bytes / bytesPerConfiguration);
  }

  /** Refunds a discarded configuration. */
  refundConfiguration(bytes: number): void {
    this.configurationsLeft += Math.ceil(bytes / bytesPerConfiguration);
  }

  /** Refunds all configurations of a finished search. */
  refundAllConfigurations(): void {
    this.configurationsLeft = this.limits.configurationsMax ?? configurationsMaxDefault;
  }
}

// The clock of a chaos run (`kvorum chaos`): nanoseconds since the run began. It uses the machine's monotonic
// clock, so times from different load processes (the run's client processes) are comparable, but times from
// another machine or boot are not.

export class RunClock {
  private readonly originNs: bigint;

  /** `originNs` is the run's time zero as given by another process (`serializedOrigin`). The default is now. */
  constructor(originNs: bigint = process.hrtime.bigint()) {
    this.originNs = originNs;
  }

  /** Time zero, serialized for other processes. */
  get serializedOrigin(): string {
    return String(this.originNs);
  }

  /** Nanoseconds since the run began. Stays below 2^53 for 104 days. */
  nowNs(): number {
    return Number(process.hrtime.bigint() - this.originNs);
  }
}

/** Resolves after `delayMs`, or as soon as the signal is aborted. */
export function abortableSleep(delayMs: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal?.aborted === true) {
      resolve();
      return;
    }
    const end = (): void => {
      clearTimeout(timer);
      signal?.removeEventListener('abort', end);
      resolve();
    };
    const timer = setTimeout(end, Math.max(0, delayMs));
    signal?.addEventListener('abort', end);
  });
}

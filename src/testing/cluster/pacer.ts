// Paces virtual time by the real clock, for `time: 'real'`. It is the only part of the simulator that reads real time.

// Captured at load time, so that fake timers installed by a test cannot stop the simulation.
const { setTimeout: realSetTimeout, clearTimeout: realClearTimeout } = globalThis;
const realNowMs = performance.now.bind(performance);
export const realWallMs = Date.now.bind(Date);

/** How far virtual time may lead. Real timers are too coarse for events that are microseconds apart. */
const virtualTimeLeadUsMax = 1_000;
/** How much virtual time may catch up. A stall of the process must not use up the timeouts of the code under test. */
const virtualTimeLagUsMax = 100_000;
/** Some events, such as a new timer or a restart, are scheduled without a call to `wake`. */
const sleepMsMax = 10;

export class RealTimePacer {
  /** Real time minus virtual time. */
  private realMinusVirtualUs: number;
  private currentSleep: { readonly timer: NodeJS.Timeout; readonly resume: () => void } | undefined;

  constructor(nowUs: number) {
    this.realMinusVirtualUs = realNowMs() * 1000 - nowUs;
  }

  /** The virtual time up to which events may run now. */
  runnableUntilUs(nowUs: number): number {
    const realUs = realNowMs() * 1000;
    this.realMinusVirtualUs = Math.max(this.realMinusVirtualUs, realUs - nowUs - virtualTimeLagUsMax);
    return Math.max(nowUs, Math.floor(realUs - this.realMinusVirtualUs) + virtualTimeLeadUsMax);
  }

  /** Calls `resume` after at most `forUs` of real time. Only a sleep that `isAwaited` keeps the process alive. */
  sleep(forUs: number, isAwaited: boolean, resume: () => void): void {
    const timer = realSetTimeout(() => this.wake(), Math.min(Math.ceil(forUs / 1000), sleepMsMax));
    if (!isAwaited) timer.unref();
    this.currentSleep = { timer, resume };
  }

  /** Ends the current sleep, if any. */
  wake(): void {
    const { currentSleep } = this;
    if (currentSleep === undefined) return;
    this.currentSleep = undefined;
    realClearTimeout(currentSleep.timer);
    currentSleep.resume();
  }
}

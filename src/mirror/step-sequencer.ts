// Passes a follower's steps to the target in order, while the leases of several steps are looked up at once.

export class StepSequencer {
  /** The steps that have not been passed on yet. */
  waitingCount = 0;
  private lastSent: Promise<unknown> = Promise.resolve();
  private lastEnded: Promise<unknown> = Promise.resolve();

  /** Calls `send` once `lookup` has resolved and all earlier steps are sent. Calls end in order, also when they fail. */
  add<T>(lookup: Promise<T>, send: (found: T) => Promise<void>): Promise<void> {
    const { lastEnded } = this;
    this.waitingCount++;
    const sent = Promise.all([lookup, this.lastSent]).then(([found]) => {
      this.waitingCount--;
      // The object keeps the next step from waiting for this write.
      return { written: send(found) };
    });
    const ended = sent.then(({ written }) => written).finally(() => lastEnded);
    this.lastSent = sent;
    this.lastEnded = ended.catch(() => undefined);
    return ended;
  }
}

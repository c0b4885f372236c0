// Shows that work is spread over event-loop ticks, without measuring time.

export class PerTickCounter {
  /** The most calls of `count` within one tick. */
  highest = 0;
  private current = 0;
  private tickNumber = 0;

  count(): void {
    if (this.current === 0) setImmediate(() => ([this.current, this.tickNumber] = [0, this.tickNumber + 1]));
    this.highest = Math.max(this.highest, ++this.current);
  }

  /** A key-value that calls `count` once in each tick in which an encoder reads it, however often it does so. */
  countingRecord(): { readonly version: number } {
    let countedInTick = -1;
    const count = (): void => {
      if (countedInTick !== this.tickNumber) this.count();
      countedInTick = this.tickNumber;
    };
    return {
      get version() {
        count();
        return 1;
      },
    };
  }
}

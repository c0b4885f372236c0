// Shows that work is spread over event-loop ticks, without measuring time.

export class PerTickCounter {
  /** The most calls of `count` within one tick. */
  highest = 0;
  private current = 0;

  count(): void {
    if (this.current === 0) setImmediate(() => (this.current = 0));
    this.highest = Math.max(this.highest, ++this.current);
  }

  /** A key-value that calls `count` each time it is encoded. */
  countingRecord(): { readonly version: number } {
    const count = (): void => this.count();
    return {
      get version() {
        count();
        return 1;
      },
    };
  }
}

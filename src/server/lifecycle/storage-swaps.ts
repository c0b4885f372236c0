// Counts the node's storage replacements in progress (snapshot installs and repairs), including the removal
// of the old files. They can overlap: a snapshot install may begin while a repair is still cleaning up.
// Shutdown waits for all of them and allows no new one.

export class StorageSwaps {
  private activeCount = 0;
  private isClosed = false;
  private onIdle: (() => void) | undefined;

  /** The node is stopping, so no replacement may begin. */
  get isStopping(): boolean {
    return this.isClosed;
  }

  begin(): void {
    this.activeCount++;
  }

  /** Ends one replacement. `then` runs before a waiting shutdown continues. */
  end(then: () => void): void {
    this.activeCount--;
    then();
    if (this.activeCount === 0) this.onIdle?.();
  }

  /** Blocks new replacements and calls `done` once none is in progress. */
  drain(done: () => void): void {
    this.isClosed = true;
    if (this.activeCount > 0) this.onIdle = done;
    else done();
  }
}

// Runs many periodic callbacks from a few timers. A timer for each connection would wake an idle node hundreds of times a
// second, and one timer for all would block its event loop.

const groupSizeMax = 128;

interface Group {
  readonly callbacks: Set<() => void>;
  readonly timer: NodeJS.Timeout;
}

export class SharedInterval {
  private readonly intervalMs: number;
  private readonly groupsWithSpace = new Set<Group>();

  constructor(intervalMs: number) {
    this.intervalMs = intervalMs;
  }

  /** The first call comes within one interval. Returns a function that ends the calls. */
  add(callback: () => void): () => void {
    const [group = this.createGroup()] = this.groupsWithSpace;
    group.callbacks.add(callback);
    this.onResized(group);
    return () => {
      if (group.callbacks.delete(callback)) this.onResized(group);
    };
  }

  private createGroup(): Group {
    const callbacks = new Set<() => void>();
    return {
      callbacks,
      timer: setInterval(() => callbacks.forEach((callback) => callback()), this.intervalMs).unref(),
    };
  }

  private onResized(group: Group): void {
    const { size } = group.callbacks;
    if (size === 0) clearInterval(group.timer);
    if (size > 0 && size < groupSizeMax) this.groupsWithSpace.add(group);
    else this.groupsWithSpace.delete(group);
  }
}

// Shares one `--timeout` among the steps of a command.

/** A step that begins at the deadline still gets this long, or it would report healthy nodes as unreachable. */
const stepMsMin = 500;

export class Deadline {
  private readonly timeoutMs: number;
  private readonly startedMs = performance.now();

  constructor(timeoutMs: number) {
    this.timeoutMs = timeoutMs;
  }

  /** The timeout for the next step. */
  get leftMs(): number {
    const leftMs = Math.ceil(this.timeoutMs - (performance.now() - this.startedMs));
    return Math.max(leftMs, Math.min(stepMsMin, this.timeoutMs));
  }
}

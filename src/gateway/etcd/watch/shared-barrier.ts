// The read barrier for new watches. One ReadIndex runs at a time for the whole node. Callers that arrive meanwhile
// share the next one, because one that began before a request arrived may miss writes that preceded the request.

export class SharedReadBarrier {
  private readonly readIndex: () => Promise<unknown>;
  private running: Promise<unknown> | undefined;
  private next: Promise<unknown> | undefined;

  constructor(readIndex: () => Promise<unknown>) {
    this.readIndex = readIndex;
  }

  /** Resolves once this node has applied every write that completed before the call. Rejects like `readIndex`. */
  wait(): Promise<unknown> {
    if (this.next !== undefined) return this.next;
    const begin = (): Promise<unknown> => this.begin();
    return this.running === undefined ? begin() : (this.next = this.running.then(begin, begin));
  }

  private begin(): Promise<unknown> {
    this.next = undefined;
    return (this.running = this.readIndex().finally(() => (this.running = undefined)));
  }
}

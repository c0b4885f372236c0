// Queues the requests of a streaming etcd call, between the transport that receives them and the handler that
// reads them.

/** Stops reading from the client while requests wait, which bounds the queue. */
export interface RequestSource {
  pause(): void;
  resume(): void;
}

export interface ReceivedRequests<Request> extends AsyncIterable<Request> {
  /** Numbers the batch of the current request. All requests of a batch had arrived before the first was read. */
  readonly batchNumber: number;
  /** Whether the client has sent its last request. */
  readonly isEnded: boolean;
}

export class RequestQueue<Request> implements ReceivedRequests<Request> {
  batchNumber = 0;
  isEnded = false;
  private readonly source: RequestSource | undefined;
  private queuedRequests: Request[] = [];
  private queuedBytes = 0;
  private dequeuedBytes = 0;
  private isDiscarded = false;
  private wakeReader: (() => void) | undefined;

  constructor(source?: RequestSource) {
    this.source = source;
  }

  /** The encoded size of the requests that the handler has not finished with. */
  get retainedBytes(): number {
    return this.queuedBytes + this.dequeuedBytes;
  }

  push(request: Request, bytes = 0): void {
    if (this.isEnded) return;
    this.queuedRequests.push(request);
    this.queuedBytes += bytes;
    if (this.wakeReader === undefined) this.source?.pause();
    else this.wakeReader();
  }

  /** No more requests follow. */
  end(): void {
    this.isEnded = true;
    this.wakeReader?.();
  }

  /** Ends the queue without delivering the waiting requests. */
  discard(): void {
    this.isDiscarded = true;
    this.queuedRequests = [];
    this.queuedBytes = 0;
    this.end();
  }

  async *[Symbol.asyncIterator](): AsyncIterator<Request> {
    while (this.queuedRequests.length > 0 || !this.isEnded) {
      if (this.queuedRequests.length === 0) {
        await new Promise<void>((resolve) => {
          this.wakeReader = resolve;
          this.source?.resume();
        });
        this.wakeReader = undefined;
      }
      const batch = this.queuedRequests.splice(0);
      this.batchNumber++;
      [this.dequeuedBytes, this.queuedBytes] = [this.queuedBytes, 0];
      for (const request of batch) if (!this.isDiscarded) yield request;
      this.dequeuedBytes = 0;
    }
  }
}

// Refuses large HTTP and gRPC requests before their bodies fill the buffer budget. A full budget closes whole
// connections, with their keep-alives and watches, and leaves the outcome of their writes unknown.

/** A request of up to this size, such as a renewal or a grant, is neither counted nor refused. */
export const uncountedRequestBytesMax = 2_048;
/** A connection can always have requests of this total size in progress. */
const guaranteedBytes = 16_384;
/** A connection that holds more than this fraction of the budget is busy, and is refused first. */
const busyConnectionFraction = 1 / 16;
/** The fractions of the budget above which the requests of busy connections, and of all, are refused. */
const busyFractionMax = 3 / 4;
const totalFractionMax = 7 / 8;

export class RequestBudget {
  private readonly bytesMax: number;
  private readonly bytesByConnection = new Map<object, number>();
  private totalBytes = 0;

  constructor(bufferedBytesMax: number) {
    this.bytesMax = bufferedBytesMax;
  }

  /** Counts more bytes of a request, unless it must be refused. `countedBytes` of it are counted already. */
  tryGrow(connection: object, countedBytes: number, addedBytes: number): boolean {
    const connectionBytes = (this.bytesByConnection.get(connection) ?? 0) + addedBytes;
    const fraction = connectionBytes > busyConnectionFraction * this.bytesMax ? busyFractionMax : totalFractionMax;
    const isOnlyRequest = this.totalBytes === countedBytes;
    const fits = this.totalBytes + addedBytes <= fraction * this.bytesMax;
    if (!fits && !isOnlyRequest && connectionBytes > guaranteedBytes) return false;
    this.bytesByConnection.set(connection, connectionBytes);
    this.totalBytes += addedBytes;
    return true;
  }

  release(connection: object, bytes: number): void {
    const connectionBytes = (this.bytesByConnection.get(connection) ?? 0) - bytes;
    if (connectionBytes > 0) this.bytesByConnection.set(connection, connectionBytes);
    else this.bytesByConnection.delete(connection);
    this.totalBytes -= bytes;
  }
}

/** The memory of one request's body, from its first bytes until its handler has ended. */
export class RequestReservation {
  private readonly budget: RequestBudget;
  private readonly connection: object;
  private countedBytes = 0;

  constructor(budget: RequestBudget, connection: object) {
    this.budget = budget;
    this.connection = connection;
  }

  /** Returns false if the request must be refused. */
  tryGrowTo(bytes: number): boolean {
    if (bytes <= Math.max(uncountedRequestBytesMax, this.countedBytes)) return true;
    const isCounted = this.budget.tryGrow(this.connection, this.countedBytes, bytes - this.countedBytes);
    if (isCounted) this.countedBytes = bytes;
    return isCounted;
  }

  release(): void {
    if (this.countedBytes > 0) this.budget.release(this.connection, this.countedBytes);
    this.countedBytes = 0;
  }
}

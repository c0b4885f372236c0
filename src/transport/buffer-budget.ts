// Enforces the memory budget that all connections share for unsent, unhandled and partly received messages.
// Per-connection limits are not enough when thousands of connections reach their limit at once. This file
// selects the connections to close, and decides when watches must wait; the network closes the connections.

/** An unsent buffer that other connections may hold too. It counts once, in equal shares. */
export interface SharedSendBuffer {
  readonly bytes: Uint8Array;
  /** When it was queued, by `performance.now`. */
  readonly queuedAtMs: number;
}

export interface BufferHolder {
  /** Excludes `sharedParts`. Computed on each access. */
  readonly heldBytes: number;
  readonly sharedParts?: readonly SharedSendBuffer[] | undefined;
}

/** Eviction reduces usage to this fraction of the budget, so that the next one is not due immediately. */
const evictionTargetFraction = 0.75;
/** Recent parts may take this fraction of the budget. Above it, reservations fail. */
const recentlyQueuedFractionMax = 1 / 4;
/** Usage is measured again after this fraction of the budget has been reserved. */
const remeasureAfterBudgetFraction = 1 / 16;
/**
 * A part that is unsent for longer belongs to a slow reader. It no longer makes other readers wait, and its
 * connection is among the first to be closed.
 */
const slowReaderAfterMs = 2_000;

export interface Eviction<H extends BufferHolder> {
  /** Total usage before the eviction. */
  readonly totalBytes: number;
  readonly holders: readonly H[];
}

interface HolderUsage<H> {
  readonly holder: H;
  bytes: number;
  /** The part of `bytes` that is in recently queued shared parts. */
  recentlyQueuedBytes: number;
}

function measureUsage<H extends BufferHolder>(all: Iterable<H>, nowMs: number): HolderUsage<H>[] {
  const usages: (HolderUsage<H> & { readonly parts: readonly SharedSendBuffer[] })[] = [];
  const counts = new Map<Uint8Array, number>();
  for (const holder of all) {
    const { heldBytes: bytes, sharedParts: parts = [] } = holder;
    if (bytes > 0 || parts.length > 0) usages.push({ holder, bytes, recentlyQueuedBytes: 0, parts });
    for (const part of parts) counts.set(part.bytes, (counts.get(part.bytes) ?? 0) + 1);
  }
  for (const usage of usages) {
    for (const { bytes, queuedAtMs } of usage.parts) {
      const share = bytes.length / (counts.get(bytes) ?? 1);
      usage.bytes += share;
      if (nowMs - queuedAtMs < slowReaderAfterMs) usage.recentlyQueuedBytes += share;
    }
  }
  return usages;
}

/**
 * Selects the largest consumers to close, and last those that hold only recent parts. Returns `undefined` if
 * usage is within the budget.
 */
export function selectEvictions<H extends BufferHolder>(
  all: Iterable<H>,
  bytesMax: number,
  nowMs = performance.now(),
): Eviction<H> | undefined {
  const usages = measureUsage(all, nowMs);
  const totalBytes = Math.round(usages.reduce((sum, { bytes }) => sum + bytes, 0));
  if (totalBytes <= bytesMax) return undefined;
  usages.sort((a, b) => b.bytes - b.recentlyQueuedBytes - (a.bytes - a.recentlyQueuedBytes) || b.bytes - a.bytes);
  const holders: H[] = [];
  let left = totalBytes;
  for (const { holder, bytes } of usages) {
    if (left <= bytesMax * evictionTargetFraction) break;
    holders.push(holder);
    left -= bytes;
  }
  return { totalBytes, holders };
}

/** Paces the output that can wait, so that readers who keep reading never fill the budget. */
export class OutputReservations {
  private readonly holders: () => Iterable<BufferHolder>;
  private readonly bytesMax: number;
  /** What may be reserved before the next measurement. */
  private freeBytes = 0;
  private isFull = false;

  constructor(holders: () => Iterable<BufferHolder>, bytesMax: number) {
    this.holders = holders;
    this.bytesMax = bytesMax;
  }

  /** See `Network.reserveOutput`. A reservation is not returned: the next measurement replaces it. */
  reserve(bytes: number, nowMs = performance.now()): boolean {
    if (this.freeBytes <= 0 && !this.isFull) {
      const usedBytes = measureUsage(this.holders(), nowMs).reduce(
        (sum, { recentlyQueuedBytes }) => sum + recentlyQueuedBytes,
        0,
      );
      this.freeBytes = Math.min(
        this.bytesMax * remeasureAfterBudgetFraction,
        this.bytesMax * recentlyQueuedFractionMax - usedBytes,
      );
      this.isFull = this.freeBytes <= 0;
    }
    if (!this.isFull) this.freeBytes -= bytes;
    return !this.isFull;
  }

  /** Lets the next reservation measure again after one has failed. Call it periodically. */
  allowRemeasure(): void {
    this.isFull = false;
  }
}

/** While the process's memory does not grow, one check pays for measuring this many connections. */
const connectionsPerCheck = 64;
const skippedChecksMax = 32;

/** Decides which periodic checks measure the connections. Measuring thousands each time would keep an idle node busy. */
export class BudgetCheckPacer {
  private readonly bytesMax: number;
  private lowestMemoryBytes = 0;
  private skippedCount = 0;

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
  }

  isDue(memoryBytes: number, connectionCount: number): boolean {
    this.lowestMemoryBytes = Math.min(this.lowestMemoryBytes, memoryBytes);
    if (memoryBytes < this.bytesMax / 2) return false;
    const hasGrown = memoryBytes >= this.lowestMemoryBytes + remeasureAfterBudgetFraction * this.bytesMax;
    if (!hasGrown && ++this.skippedCount < Math.min(skippedChecksMax, connectionCount / connectionsPerCheck))
      return false;
    this.lowestMemoryBytes = memoryBytes;
    this.skippedCount = 0;
    return true;
  }
}

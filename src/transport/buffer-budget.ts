// Enforces the memory budget that all connections share for unsent, unhandled and partly received messages.
// Per-connection limits are not enough when thousands of connections reach their limit at once. This file
// selects the connections to close; the network closes them.

export interface BufferHolder {
  /** Computed on each access. */
  readonly heldBytes: number;
}

/** Eviction reduces usage to this fraction of the budget, so that the next one is not due immediately. */
const targetFraction = 0.75;

export interface Eviction<H extends BufferHolder> {
  /** Total usage before the eviction. */
  readonly heldBytes: number;
  readonly holders: readonly H[];
}

/** Selects the largest consumers to close. Returns `undefined` if usage is within the budget. */
export function selectEvictions<H extends BufferHolder>(
  all: Iterable<H>,
  bytesMax: number,
): Eviction<H> | undefined {
  const holding: { readonly holder: H; readonly bytes: number }[] = [];
  let heldBytes = 0;
  for (const holder of all) {
    const bytes = holder.heldBytes;
    if (bytes === 0) continue;
    heldBytes += bytes;
    holding.push({ holder, bytes });
  }
  if (heldBytes <= bytesMax) return undefined;
  holding.sort((a, b) => b.bytes - a.bytes);
  const holders: H[] = [];
  let left = heldBytes;
  for (const { holder, bytes } of holding) {
    if (left <= bytesMax * targetFraction) break;
    holders.push(holder);
    left -= bytes;
  }
  return { heldBytes, holders };
}

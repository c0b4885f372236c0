// Exponential backoff. Callers add the jitter, because its source of randomness and its spread differ between them.

/** More doublings than this would exceed every limit, and could overflow. */
const doublingsMax = 30;

/** The delay before the next retry: `firstMs`, doubled for each earlier retry, and at most `msMax`. */
export function exponentialBackoffMs(retryCount: number, firstMs: number, msMax: number): number {
  return Math.min(msMax, firstMs * 2 ** Math.min(retryCount, doublingsMax));
}

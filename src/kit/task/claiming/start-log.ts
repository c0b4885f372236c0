// The recent claims of a queue that has a rate limit: a sliding window of bounded size. Claims that are close in
// time share an entry, which expires with the latest of them, so that no interval ever holds too many.

export type RecentTaskStarts = readonly (readonly [timeMs: number, count: number])[];

const entriesPerWindow = 32;

/** Drops the claims that no longer count. */
export function trimStarts(log: RecentTaskStarts, perMs: number, nowMs: number): RecentTaskStarts {
  return log.filter(([timeMs]) => timeMs > nowMs - perMs);
}

export function countStarts(log: RecentTaskStarts): number {
  return log.reduce((sum, [, count]) => sum + count, 0);
}

/** Takes back one claim that was added at `countedAtMs`. Its entry is the first that is not earlier. */
export function removeStart(log: RecentTaskStarts, countedAtMs: number): RecentTaskStarts {
  const index = log.findIndex(([timeMs]) => timeMs >= countedAtMs);
  return log
    .map(([timeMs, count], at) => [timeMs, at === index ? count - 1 : count] as const)
    .filter(([, count]) => count > 0);
}

/** Moves the claims that a wrong clock has dated in the future to `nowMs`. They cannot have happened later. */
export function clampStarts(log: RecentTaskStarts, nowMs: number): RecentTaskStarts {
  const futureCount = countStarts(log.filter(([timeMs]) => timeMs > nowMs));
  return futureCount === 0 ? log : [...log.filter(([timeMs]) => timeMs <= nowMs), [nowMs, futureCount]];
}

export function addStarts(log: RecentTaskStarts, count: number, perMs: number, nowMs: number): RecentTaskStarts {
  if (count === 0) return log;
  const [lastMs, lastCount] = log.at(-1) ?? [-Infinity, 0];
  const slice = (timeMs: number): number => Math.floor((timeMs * entriesPerWindow) / perMs);
  // The last entry may come from a worker whose clock is ahead.
  if (slice(nowMs) > slice(lastMs)) return [...log, [nowMs, count]];
  return [...log.slice(0, -1), [Math.max(lastMs, nowMs), lastCount + count]];
}

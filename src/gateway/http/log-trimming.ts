// Lets the requests that publish events also trim their log, so that it stays bounded if no client of the kit uses it.

import type { KvorumClient } from '../../client/index.js';
import { trim, type LogKeys } from '../../kit/internal.js';

/** The share of requests that trim. It keeps up with a busy log. */
const trimProbability = 1 / 64;
/** A request also trims if none has for this long. It keeps up with a quiet log. */
const trimIntervalMs = 60_000;
/** Beyond this many logs within one interval, the others are trimmed only by chance. */
const recentLogsMax = 10_000;

interface NodeTrims {
  readonly runningPrefixes: Set<string>;
  /** When each log was last trimmed within the interval, earliest first. */
  readonly startedMsByPrefix: Map<string, number>;
}

const trimsByBackend = new WeakMap<object, NodeTrims>();

/** Deletes one batch of what has expired, if it is this request's turn. It never fails. */
export async function trimIfDue(backend: object, client: KvorumClient, keys: LogKeys): Promise<void> {
  const trims = trimsByBackend.get(backend) ?? { runningPrefixes: new Set(), startedMsByPrefix: new Map() };
  trimsByBackend.set(backend, trims);
  const isDue = claimInterval(trims, keys.prefix, client.clock.nowMs()) || client.clock.random() < trimProbability;
  // Only one of several concurrent trims could commit, and each would read a whole batch first.
  if (!isDue || trims.runningPrefixes.has(keys.prefix)) return;
  trims.runningPrefixes.add(keys.prefix);
  await trim(client, keys).catch(() => undefined);
  trims.runningPrefixes.delete(keys.prefix);
}

function claimInterval({ startedMsByPrefix }: NodeTrims, prefix: string, nowMs: number): boolean {
  for (const [earliest, startedMs] of startedMsByPrefix) {
    if (nowMs - startedMs < trimIntervalMs) break;
    startedMsByPrefix.delete(earliest);
  }
  if (startedMsByPrefix.has(prefix) || startedMsByPrefix.size >= recentLogsMax) return false;
  startedMsByPrefix.set(prefix, nowMs);
  return true;
}

// Divides one memory budget among the key cache, the memtables waiting to be flushed, and the log entry
// cache. The split is fixed when the settings are read and each part enforces only its own limit, so a
// lagging follower never evicts the leader's key cache.

import { KvorumError } from '../../base/errors.js';
import { checkSettings, mebibyte } from '../../base/settings.js';
import { formatBytes } from '../../base/units.js';
import { flushBacklogFactor, nodeSettings, type NodeConfig } from './node-config.js';

export type MemoryBudgetPart = 'keys' | 'groups' | 'entries';

/** A budget, and the settings that bound its parts. */
export interface MemoryBounds {
  readonly budgetBytes: number;
  readonly cacheBytesMax: number;
  readonly groupBytesMax: number;
  readonly entryCacheBytesMax: number;
}

/** The values that the operator has set. */
export type MemoryOptions = { readonly [Name in keyof MemoryBounds]?: number | undefined };

/**
 * The memory that memtables can take, as a multiple of `groupBytesMax`. One memtable is being flushed while
 * the next one fills, and on a slow disk both grow to the backlog limit.
 */
const memtableMemoryFactor = 2 * flushBacklogFactor;
/** The minimum for a derived limit. With less, the node would read and write its disk constantly. */
const budgetPartBytesMin = mebibyte;

/**
 * The largest fraction of a cgroup's memory limit that the default budget takes. The rest is for Node,
 * LevelDB's buffers and requests in flight.
 */
const cgroupLimitFraction = 1 / 4;

/** What a node needs beside its budget and its clients' messages: Node, LevelDB's buffers, and garbage. */
const processOverheadBytes = 272 * mebibyte;

const { budgetBytes: budget } = nodeSettings.memory;
const { cacheBytesMax: cache, groupBytesMax: group } = nodeSettings.store;
const { entryCacheBytesMax: entries } = nodeSettings.raft;

/**
 * Divides the budget among its parts. Explicit settings are never changed. Without a budget, the unset parts
 * have their defaults and the budget is the sum of the parts. With a budget, the memtables and the entry
 * cache shrink to fit it but never grow beyond their defaults (larger memtables slow a restart, and more
 * entries help only a lagging follower), and the key cache gets the rest. Throws `CONFIG` if the budget is
 * out of bounds or the parts do not fit. A low `limitBytes`, the process's memory limit, shrinks the defaults.
 */
export function splitMemoryBudget(options: MemoryOptions, limitBytes = Infinity): MemoryBounds {
  const { budgetBytes } = options;
  if (budgetBytes !== undefined) checkSettings('memory.', { budgetBytes }, nodeSettings.memory);
  const share =
    budgetBytes === undefined ? scaleFactorForMemoryLimit(limitBytes) : scaleFactorForBudget(options, budgetBytes);
  const derived = (bytes: number): number => Math.max(budgetPartBytesMin, Math.floor(bytes));
  const groupBytesMax = options.groupBytesMax ?? derived(share * group.default);
  // Memtables at their minimum size may have taken more than their share.
  const leftBytes =
    (budgetBytes ?? Infinity) - memtableMemoryFactor * groupBytesMax - (options.cacheBytesMax ?? budgetPartBytesMin);
  const entryCacheBytesMax = options.entryCacheBytesMax ?? derived(Math.min(share * entries.default, leftBytes));
  const otherBytes = memtableMemoryFactor * groupBytesMax + entryCacheBytesMax;
  const restBytes = budgetBytes === undefined ? share * cache.default : budgetBytes - otherBytes;
  const cacheBytesMax = options.cacheBytesMax ?? derived(Math.min(restBytes, cache.max));
  const sumBytes = otherBytes + cacheBytesMax;
  const parts = { cacheBytesMax, groupBytesMax, entryCacheBytesMax };
  const bounds = { budgetBytes: budgetBytes ?? Math.max(budget.min, sumBytes), ...parts };
  if (sumBytes > bounds.budgetBytes) throw overBudgetError(options, bounds, sumBytes);
  return bounds;
}

/**
 * The default of `limits.bufferedBytesMax` in a process whose memory is limited to `limitBytes`. It is half of the
 * spare memory, because the accounts that draw on the setting can hold twice as much (server/resources/README.md).
 */
export function defaultBufferedBytesMax(budgetBytes: number, limitBytes: number): number {
  const setting = nodeSettings.limits.bufferedBytesMax;
  const spareBytes = limitBytes - budgetBytes - processOverheadBytes;
  return Math.max(setting.min, Math.min(setting.default, Math.floor(spareBytes / 2)));
}

/** The memory of a client with a stream, including its share of the garbage (`npm run bench:run -- crowd`). */
const clientBytes = { plain: 56 * 1_024, tls: 96 * 1_024 };
/** `processOverheadBytes` covers this many clients. */
const includedClientCount = 1_000;

/** The clients that fit into a process whose memory is limited to `limitBytes`. */
export function countFittingClients(budgetBytes: number, limitBytes: number, hasTls: boolean): number {
  const spareBytes = Math.max(0, limitBytes - budgetBytes - processOverheadBytes);
  return includedClientCount + Math.floor(spareBytes / clientBytes[hasTls ? 'tls' : 'plain']);
}

/** The limit of each part of the budget. */
export function bytesMaxByPart({ store, raft }: NodeConfig): Record<MemoryBudgetPart, number> {
  return {
    keys: store.cacheBytesMax,
    groups: memtableMemoryFactor * store.groupBytesMax,
    entries: raft.entryCacheBytesMax,
  };
}

/** The fraction of their defaults, at most 1, that all parts get under a memory limit and without a budget. */
function scaleFactorForMemoryLimit(limitBytes: number): number {
  return Math.min(1, Math.max(budget.min, limitBytes * cgroupLimitFraction) / budget.default);
}

/**
 * The fraction of their defaults, at most 1, that memtables and the entry cache get when they are not set.
 */
function scaleFactorForBudget(options: MemoryOptions, budgetBytes: number): number {
  const { cacheBytesMax = budgetPartBytesMin, groupBytesMax, entryCacheBytesMax } = options;
  const takenBytes = cacheBytesMax + memtableMemoryFactor * (groupBytesMax ?? 0) + (entryCacheBytesMax ?? 0);
  const wantedBytes =
    (groupBytesMax === undefined ? memtableMemoryFactor * group.default : 0) +
    (entryCacheBytesMax === undefined ? entries.default : 0);
  return Math.min(1, budgetBytes / budget.default, (budgetBytes - takenBytes) / Math.max(1, wantedBytes));
}

function overBudgetError(options: MemoryOptions, bounds: MemoryBounds, sumBytes: number): KvorumError {
  const describePart = (name: keyof MemoryBounds): string =>
    `${formatBytes(bounds[name])} (${options[name] === undefined ? 'not set' : 'set'})`;
  return new KvorumError(
    'CONFIG',
    `the memory budget is ${formatBytes(bounds.budgetBytes)}, but its parts take ${formatBytes(sumBytes)}, ${formatBytes(sumBytes - bounds.budgetBytes)} too much: store.cacheBytesMax ${describePart('cacheBytesMax')}, ${memtableMemoryFactor} times store.groupBytesMax ${describePart('groupBytesMax')}, raft.entryCacheBytesMax ${describePart('entryCacheBytesMax')}; raise memory.budgetBytes or --memory-budget, or lower or leave out a part that is set`,
  );
}

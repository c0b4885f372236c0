// One budget for the data that a node keeps in memory by design: the cache of keys, the groups on their way
// to the store, and the entries of the log. It is divided once, when the settings are read; each part keeps
// to its own bound and hears of no other, so a follower that lags never empties the leader's cache of keys.

import { KvorumError } from '../../base/errors.js';
import { checkSettings, mebibyte } from '../../base/settings.js';
import { backlogGroups, nodeSettings, type NodeConfig } from './node-config.js';

export type MemoryPart = 'keys' | 'groups' | 'entries';

/** A budget, and the settings that bound its parts. */
export interface MemoryBounds {
  readonly budgetBytes: number;
  readonly cacheBytesMax: number;
  readonly groupBytesMax: number;
  readonly entryCacheBytesMax: number;
}

/** What the operator has said of them. */
export type MemoryWishes = { readonly [Name in keyof MemoryBounds]?: number | undefined };

/** One group is being written and the next one gathers; behind a slow disk both grow to the backlog. */
const groupsHeld = 2 * backlogGroups;
/** No bound that follows from a budget is less: the node would read and write its disk all the time. */
const derivedBytesMin = mebibyte;

const { budgetBytes: budget } = nodeSettings.memory;
const { cacheBytesMax: cache, groupBytesMax: group } = nodeSettings.store;
const { entryCacheBytesMax: entries } = nodeSettings.raft;

/**
 * What is set stands. Without a budget the other parts have their defaults, and the budget is their sum. With
 * one, groups and entries shrink with it but do not grow (larger groups make a restart longer, more entries
 * serve only a follower that lags), and the cache of keys gets the rest. Throws `CONFIG` for a budget
 * out of its bounds, and when the parts do not fit.
 */
export function divideMemory(wishes: MemoryWishes): MemoryBounds {
  const { budgetBytes } = wishes;
  if (budgetBytes !== undefined) checkSettings('memory.', { budgetBytes }, nodeSettings.memory);
  const share = budgetBytes === undefined ? 1 : shareOfDefaults(wishes, budgetBytes);
  const derived = (bytes: number): number => Math.max(derivedBytesMin, Math.floor(bytes));
  const groupBytesMax = wishes.groupBytesMax ?? derived(share * group.default);
  // Groups that are held at their least have taken more than their share.
  const leftBytes =
    (budgetBytes ?? Infinity) - groupsHeld * groupBytesMax - (wishes.cacheBytesMax ?? derivedBytesMin);
  const entryCacheBytesMax =
    wishes.entryCacheBytesMax ?? derived(Math.min(share * entries.default, leftBytes));
  const otherBytes = groupsHeld * groupBytesMax + entryCacheBytesMax;
  const restBytes = budgetBytes === undefined ? cache.default : budgetBytes - otherBytes;
  const cacheBytesMax = wishes.cacheBytesMax ?? derived(Math.min(restBytes, cache.max));
  const sumBytes = otherBytes + cacheBytesMax;
  const parts = { cacheBytesMax, groupBytesMax, entryCacheBytesMax };
  const bounds = { budgetBytes: budgetBytes ?? Math.max(budget.min, sumBytes), ...parts };
  if (sumBytes > bounds.budgetBytes) throw overBudget(wishes, bounds, sumBytes);
  return bounds;
}

/** What each part may take of the budget. */
export function partBytesMax({ store, raft }: NodeConfig): Record<MemoryPart, number> {
  return {
    keys: store.cacheBytesMax,
    groups: groupsHeld * store.groupBytesMax,
    entries: raft.entryCacheBytesMax,
  };
}

/** How much of their defaults groups and entries get, where they are not set: at most 1. */
function shareOfDefaults(wishes: MemoryWishes, budgetBytes: number): number {
  const { cacheBytesMax = derivedBytesMin, groupBytesMax, entryCacheBytesMax } = wishes;
  const takenBytes = cacheBytesMax + groupsHeld * (groupBytesMax ?? 0) + (entryCacheBytesMax ?? 0);
  const wantedBytes =
    (groupBytesMax === undefined ? groupsHeld * group.default : 0) +
    (entryCacheBytesMax === undefined ? entries.default : 0);
  return Math.min(1, budgetBytes / budget.default, (budgetBytes - takenBytes) / Math.max(1, wantedBytes));
}

function overBudget(wishes: MemoryWishes, bounds: MemoryBounds, sumBytes: number): KvorumError {
  const figure = (name: keyof MemoryBounds): string =>
    `${inWords(bounds[name])} (${wishes[name] === undefined ? 'not set' : 'set'})`;
  const fact = `the memory budget is ${inWords(bounds.budgetBytes)}, but its parts take ${inWords(sumBytes)}`;
  const parts =
    `store.cacheBytesMax ${figure('cacheBytesMax')}, ` +
    `${groupsHeld} times store.groupBytesMax ${figure('groupBytesMax')}, ` +
    `raft.entryCacheBytesMax ${figure('entryCacheBytesMax')}`;
  const advice = 'raise memory.budgetBytes or --memory-budget, or lower or leave out a part that is set';
  return new KvorumError('CONFIG', `${fact}: ${parts}; ${advice}`);
}

function inWords(bytes: number): string {
  return bytes % mebibyte === 0 ? `${bytes / mebibyte} MiB` : `${bytes.toLocaleString('en')} bytes`;
}

// Defines the coverage points of a run, with their descriptions and minimum frequencies. Passing seeds prove
// little if the simulator stops reaching rare situations. Points are counted in coverage-marks.ts or where
// the situation is caused, and counting one that is not listed here does not compile. This file holds no run
// state.

import type { Outcome } from '../../base/errors.js';
import { faultRules } from '../plan/fault-rules.js';
import type { Fault } from '../plan/faults.js';

/** A minimum for points that must appear within a few dozen seeds. */
export const frequent = 0.1;
/** A minimum for points that may be missing from a hundred seeds by chance. */
const common = 0.01;
const rare = 0.002;

/** With this many seeds every minimum must be met. With fewer, rare points may be missed by chance. */
export const manySeeds = 1_000;

interface Mark {
  /** A description for readers who know Raft's basic terms. */
  readonly words: string;
  /**
   * The minimum share of seeds that must reach it. One below 1% needs a comment with the reason. If absent,
   * it is only counted.
   */
  readonly floor?: number;
}

/** Grouped by topic, in display order. */
const markGroups = {
  elections: {
    elections: { words: 'terms that had a leader' },
    'vote refused by log': { floor: common, words: 'a candidate lacked entries that the voter had' },
    'pre-vote refused, leader alive': {
      floor: frequent,
      words: 'who still heard the leader wanted no election',
    },
    'election lost': { floor: common, words: 'a candidate followed again: others refused it' },
    'leader steps down by itself': { floor: frequent, words: 'it heard from no majority any more' },
    'leadership handed over': { floor: common, words: 'a leader that stops, or has no room, chose the next' },
  },
  replication: {
    committed: { words: 'entries that a majority had on disk' },
    truncations: { floor: frequent, words: "a follower's log lost entries that the new leader never had" },
    'append refused by log': {
      floor: frequent,
      words: "a follower's log ended before, or differed from, where the leader went on",
    },
    'entries of earlier terms committed by a later one': {
      floor: frequent,
      words: 'what a leader left behind counted only with an entry of the next one',
    },
    'read waits for a commit in its own term': {
      floor: frequent,
      words: 'a new leader did not know yet what is committed',
    },
    // A seventh of the runs enable leader leases.
    'read by a lease': { floor: common, words: 'a leader answered at once, without asking the others' },
    'entries read back from the log': {
      floor: frequent,
      words: 'a follower was so far behind that memory no longer had what it needed',
    },
  },
  disks: {
    'torn tails': { floor: common, words: 'a crash had left half a write at the end of the log' },
    'damage: bitFlip': { words: 'a synced bit of the log was flipped' },
    'damage: misdirected': { words: 'a part of the log had been written over another one' },
    'damage: storeOpen': { words: 'the store said that it is damaged when it was opened' },
    'damage: storeValue': { words: 'a bit of a record in the store was flipped' },
    'damage: otherState': { words: 'the state in a store became another one' },
    'damage: wipe': { words: 'a disk was empty after a restart' },
    'rolled back': { words: 'a disk was set back to an older copy of itself' },
    'corruption detected': { floor: common, words: 'a node found its log or store damaged at its start' },
    'member rebuilt': { floor: common, words: 'what was damaged was replaced from the other members' },
    'member votes again': { floor: common, words: 'a rebuilt member had caught up, and counts again' },
    'stopped by its disk': { floor: common, words: 'an operation failed, or there was no space to go on' },
    'stopped without its identity': { floor: common, words: 'a node with an empty disk took no part' },
    // Needs a disk rollback with the same leader before and after.
    'stopped by another log': { floor: rare, words: 'it had acknowledged what its log no longer has' },
    // Each scenario is used for only one or two percent of the larger clusters.
    'stopped by another history': { floor: rare, words: 'it holds what the others have lost' },
    'stopped by another state': { floor: rare, words: 'its state was not what its entries make of it' },
    // Few seeds corrupt a value, and it must be read before it is overwritten.
    'stopped by what it read': { floor: rare, words: 'a rotten record was noticed, not shown' },
  },
  snapshots: {
    'log cut': { floor: frequent, words: 'a log gave up its oldest entries, which the store holds' },
    'snapshot offered': {
      floor: frequent,
      words: 'a member needed what the log of the leader no longer has',
    },
    'snapshot goes on after a break': { floor: common, words: 'what had arrived was not sent again' },
    'snapshot goes on from another sender': { floor: rare, words: 'the same, after a change of leaders' },
    'snapshot arrived': { floor: frequent, words: 'a member had received all of one' },
    'snapshot installed': { floor: frequent, words: 'a member went on with it in place of log and store' },
    'snapshot over an uncommitted tail': {
      floor: frequent,
      words: 'the log that it replaced ended with entries that were not committed',
    },
    // The entries must arrive while the snapshot is in transit.
    'snapshot not needed': { floor: rare, words: 'the entries had come by themselves meanwhile' },
  },
  processes: {
    starts: { words: 'processes of nodes, first and later ones' },
    kill: { words: 'a process ended between two events; what it had written stayed' },
    power: { words: 'a machine lost power between two events, and with it what was not synced' },
    'kill midway': { words: 'a process ended just before a write, a sync or a message' },
    'power midway': { floor: frequent, words: 'power went just before a write, a sync or a message' },
    'crash during start': { floor: frequent, words: 'a node had not read its disk to the end' },
    'crash during install': { floor: rare, words: 'a snapshot was taking the place of log and store' },
    'crash during recovery': { floor: common, words: 'a damaged node was being rebuilt' },
    'crash during delivery': { words: 'its snapshot had just arrived at another node' },
    'stopped in order': { words: 'a node was asked to stop, and did' },
    'stopped by an error': { words: 'a node ended itself and should not have: the seed fails' },
  },
  clients: {
    operations: { words: 'calls of all clients' },
    failedOperations: { words: 'those that ended with an error, which the last rows tell apart' },
    'write with unknown outcome': { floor: frequent, words: 'it may have happened: its client cannot know' },
    'transaction done': { floor: frequent, words: 'several lists, sets or counters at one moment' },
    'transaction overtaken': { floor: common, words: 'what it had read was changed before it could write' },
    // Sessions last a minute, so only five-minute runs outlive one.
    'client silent beyond its session': { floor: rare, words: 'its next write had to be told from a repeat' },
    // A leader with a full disk transfers leadership before most clients notice.
    'no space': { floor: rare, words: 'a write was refused since log or disk were full' },
  },
  // A fifth of the runs have watches.
  watches: {
    'watch fell behind': { floor: common, words: 'its reader was slower than what came' },
    'watch caught up': { floor: common, words: 'history was told to it, and then it was live' },
    'watch resynced': { floor: common, words: 'history was gone: it was told what there is instead' },
    'watch moved': { floor: common, words: 'it went on with another node' },
    'watch went on in another process': { floor: common, words: 'from where its reader had been' },
    'watch told of a revision in parts': { floor: common, words: 'a transaction was larger than a message' },
    'history told to several watches': { floor: common, words: 'it was read once for all of them' },
  },
  // A fifth of the runs have a lease-based lock.
  leases: {
    'lock taken': { floor: common, words: 'somebody had it by a lease' },
    'lease lost': { floor: common, words: 'its holder could not keep it, and knew' },
    'guard failed': { floor: common, words: 'a write was refused: its lock was lost meanwhile' },
    'late write without a guard': { floor: common, words: 'the same without a guard, which went through' },
  },
  // Four percent of the larger clusters run mixed versions.
  versions: {
    'stopped by a newer format': { floor: common, words: 'old software met data that it cannot read' },
    'format level raised': { floor: common, words: 'all members knew a newer format, and went over to it' },
    'format level not raised': { floor: common, words: 'not all knew it: the request was refused' },
  },
  // Eight percent of the larger clusters have membership changes.
  members: {
    'members changed': { floor: common, words: 'an entry said who the members are from then on' },
    'node joined': { floor: common, words: 'it became a member of a cluster that was there' },
    'join refused': { floor: common, words: 'a used token, a name or an address that another one has' },
    'join tried again': { words: 'there was no leader, or another change was under way' },
    'stopped as removed': { floor: common, words: 'a node learned that it is no member any more' },
    'removed while it led': { floor: common, words: 'the leader brought it to its end, and handed over' },
    'member change refused': { floor: common, words: 'the cluster could not have gone on with it' },
  },
  // Four percent of the runs have an attacker.
  strangers: {
    'stranger refused': { floor: common, words: 'somebody without the secret said to be a member' },
    'stranger dialed': { floor: common, words: 'somebody answered at the address of a member that was away' },
    'term refused': { floor: common, words: 'a term too high to be true was not believed' },
    // An eighth of the runs have authenticated clients, most of them with a session hijacker.
    'session denied to another': { floor: common, words: 'somebody used it who was not its owner' },
  },
  'what stays wrong for ever': {
    'core without a node': { floor: frequent, words: 'the others had to come to rest without it' },
    'node heard and deaf for ever': { floor: common, words: 'it could disturb them, and hear no answer' },
  },
} as const satisfies Readonly<Record<string, Readonly<Record<string, Mark>>>>;

type Groups = typeof markGroups;
export type MarkName = { [G in keyof Groups]: keyof Groups[G] }[keyof Groups];

type FaultCount = `fault: ${Fault['kind']}`;
/** Includes the error code, which may come from a newer server. */
type FailureCount = `failed with ${string}, ${Outcome}`;

/** The name of anything that is counted. */
export type CountName = MarkName | FaultCount | FailureCount;

export interface CoverageMark extends Mark {
  readonly name: string;
}

const groups: readonly (readonly [title: string, marks: readonly CoverageMark[]])[] = Object.entries(
  markGroups as Readonly<Record<string, Readonly<Record<string, Mark>>>>,
).map(([title, marks]) => [title, Object.entries(marks).map(([name, mark]) => ({ name, ...mark }))]);

/** The coverage points that have a minimum. */
export const coverageMarks = groups
  .flatMap(([, marks]) => marks)
  .filter((mark): mark is Required<CoverageMark> => mark.floor !== undefined);

const outcomeWords: Readonly<Record<Outcome, string>> = {
  none: 'it had no effect',
  unknown: 'it may have had its effect',
  applied: 'it had its effect',
};

/** Groups the counted names in display order, each with its description. Empty groups are omitted. */
export function groupCounts(
  counted: ReadonlySet<string>,
): { readonly title: string; readonly marks: readonly CoverageMark[] }[] {
  const faults = Object.entries(faultRules).map(([kind, { words }]) => ({ name: `fault: ${kind}`, words }));
  const failures = [...counted].sort().flatMap((name) => {
    const [, outcome = ''] = /^failed with \w+, (\w+)$/.exec(name) ?? [];
    return Object.hasOwn(outcomeWords, outcome) ? [{ name, words: outcomeWords[outcome as Outcome] }] : [];
  });
  return [...groups, ['faults', faults] as const, ['errors that clients got', failures] as const]
    .map(([title, marks]) => ({ title, marks: marks.filter(({ name }) => counted.has(name)) }))
    .filter(({ marks }) => marks.length > 0);
}

/**
 * Returns the points that too few seeds reached. `seedsWith` gives the number of seeds that reached a point.
 */
export function missedMarks(
  seeds: number,
  seedsWith: (mark: string) => number,
  floorMin = 0,
): { readonly name: string; readonly seedsMin: number }[] {
  return coverageMarks
    .filter(({ floor }) => floor >= floorMin)
    .map(({ name, floor }) => ({ name, seedsMin: Math.ceil(floor * seeds) }))
    .filter(({ name, seedsMin }) => seedsWith(name) < seedsMin);
}

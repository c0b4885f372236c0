// Defines the coverage points of the simulator: rare situations that runs should reach, each with a
// description and a minimum frequency. Passing seeds prove little if the simulator stops reaching these
// situations. Points are counted in coverage-counter.ts or where the situation is caused, and counting a
// point that is not listed here does not compile. This file holds no run state.

import type { Outcome } from '../../base/errors.js';
import { faultRules } from '../plan/fault-rules.js';
import type { Fault } from '../plan/faults.js';

/** A minimum for points that must appear within a few dozen seeds. */
export const frequentSeedShareMin = 0.1;
/** A minimum for points that may be missing from a hundred seeds by chance. */
const commonSeedShareMin = 0.01;
const rareSeedShareMin = 0.002;

/** With this many seeds every minimum must be met. With fewer, rare points may be missed by chance. */
export const fullCoverageSeedsMin = 1_000;

interface CoveragePointSpec {
  /** A description for readers who know Raft's basic terms. */
  readonly description: string;
  /**
   * The minimum share of seeds that must reach this point. A minimum below 1% needs a comment with the
   * reason. Keep it well below the real share, or the check fails by chance. A point without a minimum is only
   * counted.
   */
  readonly seedShareMin?: number;
}

/** Grouped by topic, in display order. */
const coverageGroups = {
  elections: {
    elections: { description: 'terms that had a leader' },
    'vote refused by log': {
      seedShareMin: commonSeedShareMin,
      description: "a vote was rejected because the candidate's log was behind",
    },
    'pre-vote refused, leader alive': {
      seedShareMin: frequentSeedShareMin,
      description: 'a node that still heard the leader rejected a pre-vote',
    },
    'election lost': {
      seedShareMin: commonSeedShareMin,
      description: 'a candidate was rejected and became a follower',
    },
    'leader steps down by itself': {
      seedShareMin: frequentSeedShareMin,
      description: 'the leader lost contact with a majority',
    },
    'leadership handed over': {
      seedShareMin: commonSeedShareMin,
      description: 'a leader transferred leadership because it was stopping or its disk was full',
    },
    'transfer for a priority': { description: 'a leader began a transfer to a voter of higher priority' },
    'writes held for deletions': {
      description: 'a leader slowed down writers, because compacted history was deleted more slowly than it arose',
    },
    'writes held for followers': {
      description: 'a leader slowed down writers, because a majority applied entries more slowly than they arrived',
    },
    'follower refused entries': {
      description: 'a follower accepted no more entries, because its log was full of unapplied ones',
    },
    'tolerated failure tested': {
      description: 'a voter was killed because the leader claimed to tolerate a failure, and writes resumed',
    },
    'outage explained by a warning': {
      description: 'no write succeeded for 10 s, and a warning named a faulty node',
    },
  },
  replication: {
    committed: { description: 'entries committed (durable on a majority)' },
    truncations: {
      seedShareMin: frequentSeedShareMin,
      description: "a follower truncated uncommitted entries that conflicted with the new leader's log",
    },
    'append refused by log': {
      seedShareMin: frequentSeedShareMin,
      description: "a follower's log was too short or conflicted with the leader's",
    },
    'entries of earlier terms committed by a later one': {
      seedShareMin: frequentSeedShareMin,
      description: "a previous leader's entries committed with an entry of the new term",
    },
    'read waits for a commit in its own term': {
      seedShareMin: frequentSeedShareMin,
      description: 'a read waited until a new leader had committed an entry of its own term',
    },
    // A seventh of the runs enable leader leases.
    'read by a lease': {
      seedShareMin: commonSeedShareMin,
      description: 'a leader served a read without a heartbeat round',
    },
    'reads routed to a follower': {
      seedShareMin: commonSeedShareMin,
      description: 'a busy leader assigned a client to a follower',
    },
    'reads taken from a faulty follower': {
      seedShareMin: commonSeedShareMin,
      description: 'a follower with assigned clients lagged or stopped responding',
    },
    'reads returned to the leader': {
      seedShareMin: commonSeedShareMin,
      description: 'a leader that was no longer busy took its reads back',
    },
    'entries read back from the log': {
      seedShareMin: frequentSeedShareMin,
      description: 'a follower needed entries that were no longer in memory',
    },
  },
  disks: {
    'torn tails': {
      seedShareMin: commonSeedShareMin,
      description: 'a crash had left half a write at the end of the log',
    },
    'damage: bitFlip': { description: 'a synced bit of the log was flipped' },
    'damage: misdirected': { description: 'a log sector was written to the wrong location' },
    'damage: storeOpen': { description: 'the store reported corruption when opened' },
    'damage: storeValue': { description: 'a bit of a record in the store was flipped' },
    'damage: otherState': { description: "a store's state hash was altered" },
    'damage: wipe': { description: 'a disk was empty after a restart' },
    'rolled back': { description: 'a disk was rolled back to an older copy' },
    'corruption detected': {
      seedShareMin: commonSeedShareMin,
      description: 'a node found its log or store corrupt at startup',
    },
    'member rebuilt': {
      seedShareMin: commonSeedShareMin,
      description: 'corrupt data was replaced from the other members',
    },
    'member votes again': {
      seedShareMin: commonSeedShareMin,
      description: 'a rebuilt member caught up and resumed voting',
    },
    'stopped by its disk': {
      seedShareMin: commonSeedShareMin,
      description: 'a disk operation failed, or the disk was full',
    },
    'stopped without its identity': {
      seedShareMin: commonSeedShareMin,
      description: 'a node with a wiped disk refused to take part',
    },
    // Needs a disk rollback with the same leader before and after.
    'stopped by another log': {
      seedShareMin: rareSeedShareMin,
      description: 'a node had lost entries that it had acknowledged',
    },
    // About two seeds in a thousand reach this, too few for a minimum. Tests with fixed plans require it.
    'stopped by another history': { description: 'a node held committed entries that the others had lost' },
    // Its scenario is used for only one or two percent of the larger clusters.
    'stopped by another state': { seedShareMin: rareSeedShareMin, description: "a node's state did not match its log" },
    // Few seeds corrupt a value, and it must be read before it is overwritten.
    'stopped by what it read': {
      seedShareMin: rareSeedShareMin,
      description: 'a corrupt record was detected instead of returned',
    },
  },
  snapshots: {
    'log cut': { seedShareMin: frequentSeedShareMin, description: 'old log entries were compacted' },
    'snapshot offered': {
      seedShareMin: frequentSeedShareMin,
      description: 'a member needed entries that the leader had compacted',
    },
    'snapshot goes on after a break': {
      seedShareMin: commonSeedShareMin,
      description: 'an interrupted transfer resumed where it had stopped',
    },
    'snapshot goes on from another sender': {
      seedShareMin: rareSeedShareMin,
      description: 'a transfer resumed after a leader change',
    },
    'snapshot arrived': { seedShareMin: frequentSeedShareMin, description: 'a member received a complete snapshot' },
    'snapshot installed': {
      seedShareMin: frequentSeedShareMin,
      description: "a snapshot replaced a member's log and store",
    },
    'snapshot over an uncommitted tail': {
      seedShareMin: frequentSeedShareMin,
      description: 'a snapshot replaced a log that ended with uncommitted entries',
    },
    // The entries must arrive while the snapshot is in transit.
    'snapshot not needed': {
      seedShareMin: rareSeedShareMin,
      description: 'a follower caught up from the log before its snapshot was installed',
    },
  },
  processes: {
    starts: { description: 'node starts, including restarts' },
    kill: { description: 'a process was killed; its unsynced writes survived in the page cache' },
    power: { description: 'a machine lost power; unsynced writes may be lost' },
    'kill midway': { description: 'a process ended just before a write, a sync or a message' },
    'power midway': {
      seedShareMin: frequentSeedShareMin,
      description: 'power failed just before a write, a sync or a message',
    },
    'crash during start': {
      seedShareMin: frequentSeedShareMin,
      description: 'a node crashed before it had finished starting',
    },
    'crash during install': {
      seedShareMin: rareSeedShareMin,
      description: 'a node crashed while it was installing a snapshot',
    },
    'crash during recovery': {
      seedShareMin: commonSeedShareMin,
      description: 'a node crashed while its corrupt data was being replaced',
    },
    'crash during delivery': { description: 'a node crashed just after another node had received its snapshot' },
    'stopped in order': { description: 'a node shut down gracefully' },
    'stopped by an error': { description: 'a node exited unexpectedly, which fails the seed' },
  },
  clients: {
    operations: { description: 'calls of all clients' },
    failedOperations: { description: 'client calls that failed; the last rows group them by error code' },
    'write with unknown outcome': {
      seedShareMin: frequentSeedShareMin,
      description: 'the client cannot know whether the write was applied',
    },
    'count checked': { seedShareMin: commonSeedShareMin, description: 'a count was compared with a range read' },
    'transaction done': {
      seedShareMin: frequentSeedShareMin,
      description: 'a transaction on lists, sets or counters completed',
    },
    'increment refused': {
      seedShareMin: commonSeedShareMin,
      description: 'an increment was refused because its counter had reached the bound',
    },
    'transaction overtaken': {
      seedShareMin: commonSeedShareMin,
      description: 'a transaction conflicted because a key that it had read was modified',
    },
    // Sessions last a minute, so only five-minute runs outlive one.
    'client silent beyond its session': {
      seedShareMin: rareSeedShareMin,
      description: 'a client was paused until its session expired',
    },
    // A leader with a full disk transfers leadership before most clients notice.
    'no space': {
      seedShareMin: rareSeedShareMin,
      description: 'a write was rejected because the log or disk was full',
    },
  },
  // A fifth of the runs have watches.
  watches: {
    'watch fell behind': {
      seedShareMin: commonSeedShareMin,
      description: 'events arrived faster than the watcher read them',
    },
    'watch caught up': {
      seedShareMin: commonSeedShareMin,
      description: 'a watcher replayed history and became synced',
    },
    'watch resynced': {
      seedShareMin: commonSeedShareMin,
      description: "a watcher's revision was compacted, so it received the current state",
    },
    'watch moved': { seedShareMin: commonSeedShareMin, description: 'a watch resumed on another node' },
    'watch went on in another process': {
      seedShareMin: commonSeedShareMin,
      description: 'a watch resumed from its last read position',
    },
    'watch told of a revision in parts': {
      seedShareMin: commonSeedShareMin,
      description: 'a transaction was larger than a message',
    },
    'history told to several watches': {
      seedShareMin: commonSeedShareMin,
      description: 'one history read served several watchers',
    },
  },
  // A fifth of the runs have a lease-based lock.
  leases: {
    'lock taken': { seedShareMin: commonSeedShareMin, description: 'a client acquired a lease-based lock' },
    'lease lost': {
      seedShareMin: commonSeedShareMin,
      description: 'a lock holder detected that it could not renew its lease',
    },
    'guard failed': {
      seedShareMin: commonSeedShareMin,
      description: 'a fenced write was rejected because its lock was lost',
    },
    'renewed before it was applied': {
      seedShareMin: commonSeedShareMin,
      description: 'the leader responded to a committed renewal that waited behind other entries',
    },
    'outage counted': {
      seedShareMin: rareSeedShareMin,
      description: 'TTL leases were aged by an outage that a majority had measured',
    },
    'late write without a guard': {
      seedShareMin: commonSeedShareMin,
      description: 'a write without a fencing token succeeded after its lock was lost, which is allowed',
    },
  },
  // Four percent of the larger clusters run mixed versions.
  versions: {
    'stopped by a newer format': {
      seedShareMin: commonSeedShareMin,
      description: 'an older version refused to open data of a newer format level',
    },
    'format level raised': {
      seedShareMin: commonSeedShareMin,
      description: 'the cluster upgraded to a format that all members support',
    },
    'format level not raised': {
      seedShareMin: commonSeedShareMin,
      description: 'an upgrade was rejected because a member lacks support',
    },
  },
  // Eight percent of the larger clusters have membership changes.
  members: {
    'members changed': {
      seedShareMin: commonSeedShareMin,
      description: 'a configuration entry changed the membership',
    },
    'node joined': { seedShareMin: commonSeedShareMin, description: 'a node joined an existing cluster' },
    'join refused': {
      seedShareMin: commonSeedShareMin,
      description: 'a join was rejected because its token, name or address was already in use',
    },
    'join tried again': {
      description: 'a join was retried because there was no leader, or another change was in progress',
    },
    'stopped as removed': { seedShareMin: commonSeedShareMin, description: 'a node learned that it had been removed' },
    'removed while it led': {
      seedShareMin: commonSeedShareMin,
      description: 'a leader committed its own removal and stepped down',
    },
    'member change refused': {
      seedShareMin: commonSeedShareMin,
      description: 'a membership change was rejected because the cluster would have lost its quorum',
    },
  },
  // Up to 8% of the runs have an attacker.
  attackers: {
    'stranger refused': {
      seedShareMin: commonSeedShareMin,
      description: 'an attacker without the cluster secret was rejected',
    },
    'stranger dialed': {
      seedShareMin: commonSeedShareMin,
      description: "a node connected to an attacker that had taken over a member's address",
    },
    'term refused': { seedShareMin: commonSeedShareMin, description: 'an implausibly high term was rejected' },
    // An eighth of the runs have authenticated clients, most of them with a session hijacker.
    'session denied to another': {
      seedShareMin: commonSeedShareMin,
      description: "a user was denied the use of another user's session",
    },
  },
  'permanent faults': {
    'core without a node': {
      seedShareMin: frequentSeedShareMin,
      description: 'a majority had to converge while another node stayed faulty',
    },
    // Between one and two percent of the seeds leave a one-way fault in place.
    'node heard and deaf for ever': {
      seedShareMin: rareSeedShareMin,
      description: 'a node could send to its peers but not receive',
    },
  },
} as const satisfies Readonly<Record<string, Readonly<Record<string, CoveragePointSpec>>>>;

type Groups = typeof coverageGroups;
export type CoveragePointName = { [G in keyof Groups]: keyof Groups[G] }[keyof Groups];

type FaultCounterName = `fault: ${Fault['kind']}`;
/** Includes the error code, which may come from a newer server. */
type FailureCounterName = `failed with ${string}, ${Outcome}`;

/** The name of anything that is counted. */
export type CounterName = CoveragePointName | FaultCounterName | FailureCounterName;

export interface CoveragePoint extends CoveragePointSpec {
  readonly name: string;
}

const coveragePointsByGroup: readonly (readonly [title: string, marks: readonly CoveragePoint[]])[] = Object.entries(
  coverageGroups as Readonly<Record<string, Readonly<Record<string, CoveragePointSpec>>>>,
).map(([title, marks]) => [title, Object.entries(marks).map(([name, mark]) => ({ name, ...mark }))]);

/** The coverage points that have a minimum. */
export const coveragePoints = coveragePointsByGroup
  .flatMap(([, marks]) => marks)
  .filter((mark): mark is Required<CoveragePoint> => mark.seedShareMin !== undefined);

const outcomeDescriptions: Readonly<Record<Outcome, string>> = {
  none: 'it had no effect',
  unknown: 'it may have taken effect',
  applied: 'it took effect',
};

/** Groups the counted names in display order, each with its description. Empty groups are omitted. */
export function groupCounterNames(
  counted: ReadonlySet<string>,
): { readonly title: string; readonly points: readonly CoveragePoint[] }[] {
  const faults = Object.entries(faultRules).map(([kind, { description }]) => ({ name: `fault: ${kind}`, description }));
  const failures = [...counted].sort().flatMap((name) => {
    const [, outcome = ''] = /^failed with \w+, (\w+)$/.exec(name) ?? [];
    return Object.hasOwn(outcomeDescriptions, outcome)
      ? [{ name, description: outcomeDescriptions[outcome as Outcome] }]
      : [];
  });
  return [...coveragePointsByGroup, ['faults', faults] as const, ['errors that clients got', failures] as const]
    .map(([title, marks]) => ({ title, points: marks.filter(({ name }) => counted.has(name)) }))
    .filter(({ points }) => points.length > 0);
}

/**
 * Returns the points that too few seeds reached. `seedsWith` gives the number of seeds that reached a point.
 */
export function findMissedCoverage(
  seeds: number,
  seedsWith: (mark: string) => number,
  floorMin = 0,
): { readonly name: string; readonly seedsMin: number }[] {
  return coveragePoints
    .filter(({ seedShareMin }) => seedShareMin >= floorMin)
    .map(({ name, seedShareMin }) => ({ name, seedsMin: Math.ceil(seedShareMin * seeds) }))
    .filter(({ name, seedsMin }) => seedsWith(name) < seedsMin);
}

// Fixtures for the verdict and report tests: the evidence of a small run with one key, two clients and a few
// faults. Each test overrides the part that it checks.

import type { FaultRecord } from '../../src/chaos/faults/injector.js';
import { products, initialStock, type OrderRecord } from '../../src/chaos/order-check.js';
import { makePlan } from '../../src/chaos/plan.js';
import { finalReadClientId, type ChaosEvidence } from '../../src/chaos/run.js';
import type { LockRecord } from '../../src/chaos/lock-check.js';
import type { LeaseRecord } from '../../src/chaos/lease-check.js';
import type { WatcherRecord } from '../../src/chaos/watch-check.js';
import type { HistoryOperation, HistoryOutcome } from '../../src/sim/history/file.js';

const second = 1e9;
/** The load starts some time after the run. */
export const loadFromNs = 2 * second;

const fullShelves = { left: products.map(() => initialStock), orders: 0 };
const soundOrders: readonly OrderRecord[] = [
  { c: 'c1.shop', op: 'look', call: loadFromNs, ret: loadFromNs + 1, out: 'done', seen: fullShelves },
];

const soundWatched: readonly WatcherRecord[] = [
  { kind: 'begun', clientId: 'c1.watcher', revision: 0 },
  ...[...'abxe'].map((v, i) => {
    const at = loadFromNs + 7 * second;
    return {
      kind: 'change',
      clientId: 'c1.watcher',
      revision: i + 1,
      key: 'chaos/x/0/1',
      value: v === 'x' ? null : v,
      atNs: at,
    } as const;
  }),
  { kind: 'ended', clientId: 'c1.watcher', revision: 4 },
];

/** One acquisition and release of the lock. It uses two revisions that are not in the history. */
const validLockRecords: readonly LockRecord[] = [
  {
    kind: 'held',
    clientId: 'c1.holder',
    token: 5,
    fromNs: loadFromNs + 7 * second,
    untilNs: loadFromNs + 7.5 * second,
    attemptCount: 1,
    released: true,
    isElected: false,
  },
];

/** One revoked lease, which uses two more revisions. */
const validLeaseRecords: readonly LeaseRecord[] = [
  { name: 'c1.leaseholder/1', written: 'ok', reads: [{ found: 3, isAlive: true }], revoked: true },
];

/** An operation at a time in milliseconds after the start of the load. */
export function operation(
  c: string,
  what: Pick<HistoryOperation, 'op' | 'k'> & Partial<HistoryOperation>,
  atMs: number,
  tookMs: number,
  out: HistoryOutcome,
): HistoryOperation {
  const call = loadFromNs + atMs * 1e6;
  return { c, ...what, call, ret: call + tookMs * 1e6, out };
}

export const key = 'chaos/x/0/1';

/** A linearizable history of two clients on one key, with the final read. */
export function validOperations(): HistoryOperation[] {
  return [
    operation('c1.1', { op: 'put', k: key, v: 'a' }, 100, 20, { st: 'ok', rev: 1 }),
    operation('c1.2', { op: 'get', k: key }, 130, 10, { st: 'ok', v: 'a', mod: 1, ver: 1 }),
    operation('c1.2', { op: 'cas', k: key, v: 'b', exp: 'a' }, 150, 30, { st: 'ok', rev: 2, ver: 2 }),
    operation('c1.1', { op: 'put', k: key, v: 'c' }, 1_000, 4_000, { st: 'unknown' }),
    operation('c1.2', { op: 'get', k: key }, 1_500, 900, { st: 'ok', v: 'b', mod: 2, ver: 2 }),
    operation('c1.2', { op: 'cas', k: key, v: 'd', exp: 'a' }, 3_000, 10, {
      st: 'fail',
      v: 'b',
      rev: 2,
      mod: 2,
      ver: 2,
    }),
    operation('c1.2', { op: 'delete', k: key }, 5_200, 15, { st: 'ok', rev: 3, n: 1 }),
    operation('c1.1', { op: 'put', k: key, v: 'e' }, 6_000, 12, { st: 'ok', rev: 4 }),
    operation(finalReadClientId, { op: 'get', k: key }, 9_000, 5, { st: 'ok', v: 'e', mod: 4, ver: 1 }),
  ];
}

export function fault(part: Partial<FaultRecord> = {}): FaultRecord {
  return {
    id: 1,
    kind: 'kill',
    nodes: ['n1'],
    pairs: [],
    words: 'SIGKILL to n1',
    done: 'done',
    fromNs: loadFromNs + second,
    toNs: loadFromNs + 3 * second,
    ...part,
  };
}

export function evidence(part: Partial<ChaosEvidence> = {}): ChaosEvidence {
  const at = (seconds: number): number => loadFromNs + seconds * second;
  return {
    plan: makePlan({ seed: 7, nodes: 3, durationMs: 8_000, faults: ['kill', 'split'] }),
    clientCount: 2,
    keyCount: 1,
    repeatCommand: 'kvorum chaos --seed 7 --nodes 3 --seconds 8 --clients 2 --keys 1',
    operations: validOperations(),
    orders: soundOrders,
    watcherRecords: soundWatched,
    lockRecords: validLockRecords,
    leaseRecords: validLeaseRecords,
    unexpiredLeaseKeys: [],
    finalInventory: { ...fullShelves, ids: [] },
    faults: [
      fault(),
      fault({
        id: 2,
        kind: 'split',
        nodes: ['n1', 'n2', 'n3'],
        pairs: [
          ['n1', 'n2'],
          ['n1', 'n3'],
        ],
        words: 'n1 | n2, n3',
        fromNs: at(4),
        toNs: at(5),
      }),
      fault({
        id: 3,
        kind: 'pause',
        done: 'skipped',
        words: 'every node was busy',
        fromNs: at(5),
        toNs: at(5),
      }),
    ],
    statePeriods: [
      { node: 'n1', state: 'leader', term: 2, fromNs: at(-1), toNs: at(1) },
      { node: 'n1', state: 'down', term: 0, fromNs: at(1), toNs: at(3) },
      { node: 'n1', state: 'recovering', term: 3, fromNs: at(3), toNs: at(4) },
      { node: 'n1', state: 'follower', term: 3, fromNs: at(4), toNs: at(9) },
      { node: 'n2', state: 'follower', term: 2, fromNs: at(-1), toNs: at(1.5) },
      { node: 'n2', state: 'leader', term: 3, fromNs: at(1.5), toNs: at(9) },
      { node: 'n3', state: 'follower', term: 2, fromNs: at(-1), toNs: at(9) },
    ],
    leadershipPeriods: [
      { term: 2, node: 'n1', fromNs: at(-1), toNs: at(1) },
      { term: 3, node: 'n2', fromNs: at(1.5), toNs: at(9) },
    ],
    warnings: [],
    observerProblems: [],
    unexpectedExits: [],
    detectedCorruptions: [],
    convergence: { kind: 'converged', afterMs: 320 },
    finalRevision: 8,
    unreadableKeys: [],
    isInterrupted: false,
    loadFromNs,
    loadToNs: at(8),
    endNs: at(9.1),
    ...part,
  };
}

/** A history with a read that returns a value overwritten before the read began. */
export function staleOperations(): HistoryOperation[] {
  return [
    ...validOperations().slice(0, -1),
    operation('c1.2', { op: 'get', k: key }, 7_000, 8, { st: 'ok', v: 'b', mod: 2, ver: 2 }),
    ...validOperations().slice(-1),
  ];
}

/** The same run with enough coverage for its duration: 40 more keys, each written and read. */
export function busyEvidence(part: Partial<ChaosEvidence> = {}): ChaosEvidence {
  const more = Array.from({ length: 40 }, (_, i) => {
    const [k, rev] = [`chaos/x/1/${i}`, i + 5];
    const read = { st: 'ok', v: 'a', mod: rev, ver: 1 } as const;
    return [
      operation('c1.3', { op: 'put', k, v: 'a' }, 6_100 + 20 * i, 8, { st: 'ok', rev }),
      operation('c1.3', { op: 'get', k }, 6_110 + 20 * i, 8, read),
      operation(finalReadClientId, { op: 'get', k }, 9_010 + i, 0.5, read),
    ];
  });
  return evidence({ operations: [...validOperations(), ...more.flat()], finalRevision: 48, ...part });
}

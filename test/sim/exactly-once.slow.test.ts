// Compares the black-box checker, which sees values and times, with the replay by revision. They must agree
// on a thousand random histories, correct or corrupted. The last tests cover what only one of them can
// detect.

import { describe, expect, it } from 'vitest';
import { Prng } from '../../src/base/prng.js';
import { checkDurability, type FinalState } from '../../src/sim/checkers/raft/durability.js';
import { checkExactlyOnce } from '../../src/sim/checkers/clients/exactly-once.js';
import { checkLinearizability } from '../../src/sim/checkers/clients/linearizability.js';
import { checkByRevisions } from '../../src/sim/checkers/clients/revisions.js';
import type { HistoryOperation } from '../../src/sim/history/file.js';
import { corruptions, type CorruptionName, finalStateOf, honestHistory } from './linearizability-model.js';

const options = {
  operations: 120,
  keys: 2,
  clients: 5,
  unknown: 0.05,
  gets: 0.45,
  deletes: 0.08,
  swaps: 0.2,
};
const names = Object.keys(corruptions) as CorruptionName[];

function byRevisions(operations: readonly HistoryOperation[]): string[] {
  return [...checkByRevisions(operations), ...checkExactlyOnce(operations)].map(({ id }) => id);
}

describe('black box and replay by revisions', () => {
  it('agree on 1,000 random histories, half of them corrupted', () => {
    const damaged = new Map<string, number>();
    for (let seed = 1; seed <= 1_000; seed++) {
      const prng = new Prng(seed);
      const honest = honestHistory(prng, options);
      const name = prng.pick(names);
      const history = seed % 2 === 0 ? corruptions[name](honest, prng) : honest;
      // Not every corruption applies to every history.
      const isDamaged = history !== honest && history !== undefined;
      const checked = history ?? honest;
      const box = checkLinearizability(checked).result;
      const replay = byRevisions(checked);
      expect([seed, name, box]).toEqual([seed, name, isDamaged ? 'violation' : 'linearizable']);
      expect([seed, name, replay.length > 0]).toEqual([seed, name, isDamaged]);
      if (isDamaged) damaged.set(name, (damaged.get(name) ?? 0) + 1);
    }
    expect([...damaged.keys()].sort()).toEqual([...names].sort());
    for (const count of damaged.values()) expect(count).toBeGreaterThan(30);
  });

  it('the replay finds every altered response that the black box finds', () => {
    const found = { both: 0, replayOnly: 0, none: 0 };
    for (let seed = 1; seed <= 400; seed++) {
      const prng = new Prng(seed);
      const operations = honestHistory(prng, options);
      const reads = operations.filter(({ op, out }) => op === 'get' && out.st === 'ok');
      // One read gets another read's response, with its value and revisions.
      const [one, other] = [prng.pick(reads), prng.pick(reads.filter(({ k }) => k === reads[0]?.k))];
      const changed = operations.map((operation) =>
        operation === one && other.k === one.k ? { ...one, out: other.out } : operation,
      );
      const box = checkLinearizability(changed).result === 'violation';
      const replay = byRevisions(changed).length > 0;
      expect([seed, box && !replay]).toEqual([seed, false]);
      if (box) found.both++;
      else if (replay) found.replayOnly++;
      else found.none++;
    }
    expect(found.both).toBeGreaterThan(50);
    expect(found.none).toBeGreaterThan(20);
  });
});

const put = (c: string, call: number, v: string, rev: number, ver: number): HistoryOperation => ({
  c,
  op: 'put',
  k: 'x',
  v,
  call,
  ret: call + 5,
  out: { st: 'ok', rev, ver },
});
const get = (c: string, call: number, v: string, rev: number, mod: number, ver: number): HistoryOperation => ({
  c,
  op: 'get',
  k: 'x',
  call,
  ret: call + 5,
  out: { st: 'ok', v, rev, mod, ver },
});

describe('the replay by revision', () => {
  const writes = [put('a', 0, 'v1', 1, 1), put('b', 10, 'v2', 2, 2)];

  it('accepts a correct history', () => {
    expect(byRevisions([...writes, get('c', 20, 'v2', 2, 2, 2)])).toEqual([]);
  });

  it('reports two writes with one revision, even if no read shows it', () => {
    expect(byRevisions([writes[0] as HistoryOperation, put('b', 2, 'v2', 1, 1)])).toContain('revisionSequence');
  });

  it('reports a write applied twice in a row', () => {
    const twice = [put('a', 0, 'v1', 1, 1), get('c', 20, 'v1', 2, 2, 2)];
    expect(checkLinearizability(twice).result).toBe('linearizable');
    expect(byRevisions(twice)).toContain('appliedTwice');
  });

  it('reports a version that grew by more than the writes explain, unless one is unknown', () => {
    const jump = [put('a', 0, 'v1', 1, 1), put('b', 10, 'v2', 3, 3)];
    expect(byRevisions(jump)).toEqual(['appliedTwice']);
    const lost: HistoryOperation = {
      c: 'd',
      op: 'put',
      k: 'x',
      v: 'v9',
      call: 1,
      ret: 4,
      out: { st: 'unknown' },
    };
    expect(byRevisions([...jump, lost])).toEqual([]);
    expect(byRevisions([...jump, { ...lost, k: 'y' }])).toEqual(['appliedTwice']);
  });

  it('reports versions seen only by reads: one too many, or two at one revision', () => {
    const silent = [1, 3].map((rev): HistoryOperation => {
      return { ...put('a', 10 * rev, `v${rev}`, rev, 0), out: { st: 'ok', rev } };
    });
    expect(byRevisions([...silent, get('c', 50, 'v3', 3, 3, 2)])).toEqual([]);
    expect(byRevisions([...silent, get('c', 50, 'v3', 3, 3, 3)])).toEqual(['appliedTwice']);
    expect(byRevisions([...silent, get('c', 50, 'v3', 3, 3, 1)])).toEqual(['acknowledgedWriteLost']);
    const twoReads = [get('c', 50, 'v3', 3, 3, 2), get('c', 60, 'v3', 3, 3, 3)];
    expect(byRevisions([...silent, ...twoReads])).toEqual(['readValue']);
  });

  it('reports a write that took effect despite a definite failure', () => {
    const failed: HistoryOperation = {
      c: 'd',
      op: 'put',
      k: 'x',
      v: 'v9',
      call: 1,
      ret: 4,
      out: { st: 'fail' },
    };
    expect(byRevisions([...writes, failed, get('c', 20, 'v9', 3, 3, 3)])).toContain('falseFailure');
  });

  it('reports a cas that matched a value that was not there', () => {
    const swap: HistoryOperation = {
      c: 'd',
      op: 'cas',
      k: 'x',
      exp: 'v1',
      v: 'v3',
      call: 11,
      ret: 14,
      out: { st: 'ok', rev: 3, ver: 3 },
    };
    expect(byRevisions([...writes, swap])).toEqual(['conditionJudged']);
    expect(byRevisions([...writes, { ...swap, exp: 'v2' }])).toEqual([]);
  });

  it('reports a stale read using the revision of another key', () => {
    const elsewhere: HistoryOperation = { ...put('a', 20, 'w1', 3, 1), k: 'y' };
    expect(byRevisions([...writes, elsewhere, get('c', 30, 'v2', 2, 2, 2)])).toEqual(['realTimeOrder']);
    // A read that reports only its modRevision reveals nothing about other keys.
    const out = { st: 'ok', v: 'v2', mod: 2, ver: 2 } as const;
    expect(byRevisions([...writes, elsewhere, { ...get('c', 30, 'v2', 2, 2, 2), out }])).toEqual([]);
    const older = { st: 'ok', v: 'v1', mod: 1, ver: 1 } as const;
    expect(byRevisions([...writes, { ...get('c', 30, 'v1', 1, 1, 1), out: older }])).toEqual(['realTimeOrder']);
  });

  it('reports different values at one revision, and a value that was never written', () => {
    const reads = [get('c', 20, 'v2', 2, 2, 2), get('d', 20, 'v1', 2, 2, 2)];
    expect(byRevisions([...writes, ...reads])).toContain('readValue');
    expect(byRevisions([...writes, get('c', 20, 'zz', 3, 3, 3)])).toContain('readValue');
  });
});

describe('the final durability check', () => {
  const state = (value: string | null, rev: number, version: number): ReadonlyMap<string, FinalState> =>
    new Map(value === null ? [] : [['x', { value, rev, version }]]);
  const lost = (operations: readonly HistoryOperation[], final: ReadonlyMap<string, FinalState>): string[] =>
    checkDurability(operations, final).map(({ id }) => id);
  const writes = [put('a', 0, 'v1', 1, 1), put('b', 10, 'v2', 2, 2)];

  it('accepts correct stores', () => {
    for (let seed = 1; seed <= 100; seed++) {
      const operations = honestHistory(new Prng(seed), { ...options, unknown: 0 });
      expect([seed, lost(operations, finalStateOf(operations))]).toEqual([seed, []]);
    }
  });

  it('reports a key that is missing, outdated or changed', () => {
    expect(lost(writes, state('v2', 2, 2))).toEqual([]);
    expect(lost(writes, state(null, 0, 0))).toEqual(['acknowledgedWriteLost', 'acknowledgedWriteLost']);
    expect(lost(writes, state('v1', 1, 1))).toEqual(['acknowledgedWriteLost']);
    const again = [...writes, put('c', 20, 'v1', 3, 3)];
    expect(lost(again, state('v1', 3, 3))).toEqual([]);
    expect(lost(again, state('v1', 1, 1))).toEqual(['acknowledgedWriteLost', 'acknowledgedWriteLost']);
    expect(lost(writes, state('v2', 2, 3))).toEqual(['acknowledgedWriteLost']);
    expect(lost(writes, state('zz', 3, 3))).toEqual(['acknowledgedWriteLost', 'acknowledgedWriteLost']);
  });

  it('excuses what an unknown write explains, and uses times if there are no revisions', () => {
    const unknown: HistoryOperation = {
      c: 'd',
      op: 'delete',
      k: 'x',
      call: 1,
      ret: null,
      out: { st: 'unknown' },
    };
    expect(lost([...writes, unknown], state(null, 0, 0))).toEqual([]);
    const bare = writes.map((write) => ({ ...write, out: { st: 'ok' } as const }));
    expect(lost(bare, state('v2', 0, 0))).toEqual([]);
    expect(lost(bare, state('v1', 0, 0))).toEqual(['acknowledgedWriteLost']);
  });
});

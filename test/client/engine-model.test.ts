// The client's guarantees under random network and cluster faults: every call ends exactly once, a successful
// write is applied exactly once, and one with the outcome `none` or a conflict never is. Runs are seeded, and
// a failure names its seed.

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { Prng } from '../../src/base/prng.js';
import { iterations } from '../iterations.js';
import type { Call } from './harness.js';
import { getRequest, Harness, putRequest } from './harness.js';

interface Write {
  readonly call: Call;
  readonly value: string;
}

const longestMs = 200_000;

/** One run: seeded faults and calls, then no faults until all calls have ended. */
function runSeed(seed: number): { harness: Harness; writes: Write[]; reads: Call[] } {
  const prng = new Prng(seed);
  const harness = new Harness({ seed, limits: { requestsMax: 200 } });
  const { world, cluster } = harness;
  world.latencyMs = () => (prng.chance(0.02) ? prng.integer(50, 6_000) : prng.integer(1, 8));
  cluster.commitMs = () => (prng.chance(0.03) ? prng.integer(20, 4_000) : prng.integer(1, 5));
  cluster.refuse = (node, frame) => {
    if (!prng.chance(0.06)) return undefined;
    if (prng.chance(0.2)) return 'drop';
    // A write that was proposed and then given up: it may yet take effect.
    if (frame.kind === 'write' && node === cluster.leader && prng.chance(0.3)) {
      return { code: prng.pick(['UNAVAILABLE', 'NOT_LEADER']), outcome: 'unknown' };
    }
    return { code: prng.pick(['UNAVAILABLE', 'OVERLOADED', 'NOT_LEADER', 'NO_SPACE']), outcome: 'none' };
  };
  const writes: Write[] = [];
  const reads: Call[] = [];
  const steps = prng.integer(10, 60);
  for (let step = 0; step < steps; step++) {
    for (let calls = prng.integer(0, 5); calls > 0; calls--) {
      const timeoutMs = prng.chance(0.2) ? prng.integer(1, 50) : prng.integer(100, 90_000);
      if (prng.chance(0.2)) {
        reads.push(harness.submit(getRequest(`k${prng.integer(0, 3)}`), timeoutMs));
        continue;
      }
      const value = `v${writes.length}`;
      const ifRevision = prng.chance(0.2) ? prng.integer(0, cluster.revision) : undefined;
      const request = putRequest(`k${prng.integer(0, 3)}`, value, ifRevision);
      if (prng.chance(0.05)) {
        const call = harness.submitCancellable(request, timeoutMs);
        writes.push({ call, value });
        world.at(world.nowMs + prng.integer(0, 30), () => call.cancel('enough'));
      } else {
        writes.push({ call: harness.submit(request, timeoutMs), value });
      }
    }
    hurt(harness, prng);
    world.run(prng.chance(0.1) ? prng.integer(1_000, 70_000) : prng.integer(0, 60));
  }
  // Without faults, calls end by their deadlines at the latest, and late copies arrive.
  for (const node of cluster.nodes) {
    node.restart();
    node.thaw();
  }
  cluster.refuse = () => undefined;
  cluster.electLeader(cluster.nodes[0], () => true);
  world.run(longestMs);
  return { harness, writes, reads };
}

function hurt({ cluster }: Harness, prng: Prng): void {
  const node = prng.pick(cluster.nodes);
  switch (prng.integer(0, 9)) {
    case 0:
      cluster.electLeader(node, () => prng.chance(0.5));
      return;
    case 1:
      cluster.electLeader(undefined, () => prng.chance(0.5));
      return;
    case 2:
      node.breakLinks();
      return;
    case 3:
      node.isFrozen = true;
      return;
    case 4:
      if (cluster.leader === node) cluster.electLeader(undefined, () => prng.chance(0.5));
      node.crash();
      return;
    case 5:
    case 6:
      for (const other of cluster.nodes) {
        other.restart();
        other.thaw();
      }
      if (cluster.leader === undefined) cluster.electLeader(node);
      return;
    default:
  }
}

const expectedCodes = [
  'OK',
  'CONFLICT',
  'TIMEOUT',
  'UNAVAILABLE',
  'OVERLOADED',
  'ABORTED',
  'NO_SPACE',
  'SESSION_EXPIRED',
];

function check(seed: number): void {
  const { harness, writes, reads } = runSeed(seed);
  const { cluster, engine, world } = harness;
  for (const { call, value } of writes) {
    expect(call.results, `seed ${seed}: ${value}`).toHaveLength(1);
    const times = cluster.effects.get(value) ?? 0;
    const { verdict } = call;
    const label = `seed ${seed}: ${value} ended ${verdict} and took effect ${times} times`;
    expect(times, label).toBeLessThanOrEqual(1);
    // An acknowledgement too early, a window overrun or a stamp used twice would show as another code.
    expect(expectedCodes, label).toContain(verdict.split(' ')[0]);
    if (verdict === 'OK') expect(times, label).toBe(1);
    if (verdict === 'CONFLICT' || verdict.endsWith('none')) expect(times, label).toBe(0);
  }
  for (const call of reads) {
    expect(call.results).toHaveLength(1);
    if (call.verdict !== 'getResponse') expect(call.error.outcome).toBe('none');
  }
  expect(engine.pendingCount).toBe(0);
  // The client still works, and leaves nothing behind. Random delays could add up to this call's deadline.
  world.latencyMs = () => 1;
  cluster.commitMs = () => 1;
  const last = harness.put('last', 'last');
  world.run(10_000);
  expect(last.verdict, `seed ${seed}`).toBe('OK');
  let closed = 0;
  engine.close(() => closed++);
  world.run(10_000);
  expect(closed).toBe(1);
  expect(world.timerCount).toBe(0);
  expect(world.openLinks).toHaveLength(0);
}

test('under random faults no write is duplicated, lost or given a wrong outcome', async () => {
  await fc.assert(fc.property(fc.integer({ min: 0, max: 2 ** 31 - 1 }), check), { numRuns: iterations(150) });
});

test('the last put succeeds after a run whose network had long delays', () => {
  check(1_730_050_784);
});

test('the runs cover every kind of outcome', () => {
  const verdicts = new Set(['OK', 'CONFLICT', 'TIMEOUT unknown', 'TIMEOUT none', 'UNAVAILABLE none', 'NO_SPACE none']);
  const seen = new Set<string>();
  for (let seed = 1; seed <= 60 && !seen.isSupersetOf(verdicts); seed++) {
    for (const { call } of runSeed(seed).writes) seen.add(call.verdict);
  }
  expect([...verdicts.difference(seen)]).toEqual([]);
});

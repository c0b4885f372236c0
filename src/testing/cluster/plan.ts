// The simulation plan (machines, network and settings) for a test cluster: identical fast machines, exact
// clocks and lossless ordered links. Only the test injects faults. The seed determines what varies on real
// machines: delays, election timeouts and ids.

import { defaultNodeConfig } from '../../server/config/node-config.js';
import { wallStartMs } from '../../sim/world/scheduler.js';
import type { MachinePlan, Plan } from '../../sim/plan/plan.js';

const clockStartMsStep = 100_000;

/** The machine at an index, named `n1`, `n2`, … */
export function faultFreeMachine(position: number): MachinePlan {
  return {
    name: `n${position + 1}`,
    clockStartMs: clockStartMsStep * (position + 1),
    clockRate: 1,
    wallOffsetMs: wallStartMs,
    eventCostUs: 0,
    clockReadCostUs: 0,
    startAtMs: 0,
  };
}

/** `nodes`: 1 .. 7, called n1, n2, … The same seed and size give the same plan. */
export function faultFreePlan(seed: number, nodes: number): Plan {
  const { raft, store, sliceMs } = defaultNodeConfig;
  return {
    formatVersion: 1,
    seed,
    // Not used: a test cluster lasts as long as its test.
    safetyMs: 0,
    healMs: 0,
    peerMode: 'tcp',
    conditions: { latencyUsMin: 50, latencyUsMean: 50, loss: 0, duplication: 0, reordering: 0 },
    disk: { writeUsMin: 5, writeUsMean: 20, syncUsMin: 50, syncUsMean: 150 },
    store: { readUsMean: 20, batchUsMin: 100, batchUsMean: 500, hasSteadyReads: true },
    knobs: {
      // Files are in memory, so use small segments, and a quota that a test will not reach by accident.
      segmentBytes: 65_536,
      quotaBytes: 1_073_741_824,
      appendEntriesMax: raft.appendEntriesMax,
      appendBytesMax: raft.appendBytesMax,
      inFlightMessagesMax: raft.inFlightMessagesMax,
      inFlightBytesMax: raft.inFlightBytesMax,
      applyBytesMax: raft.applyBytesMax,
      entryCacheBytesMax: raft.entryCacheBytesMax,
      groupBytesMax: store.groupBytesMax,
      groupIntervalMs: store.groupIntervalMs,
      sliceMs,
    },
    machines: Array.from({ length: nodes }, (_, i) => faultFreeMachine(i)),
    clients: [],
    operations: [],
    families: [],
    faults: [],
  };
}

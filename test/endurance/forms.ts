// The two forms of the endurance test. The long one repeats the events of the short one at longer intervals.

import { accessLimits } from '../../src/kv/access/model.js';

export const mebibyte = 1_048_576;
const minuteMs = 60_000;

export interface Form {
  readonly durationMs: number;
  /** How often each event after the upgrade happens. */
  readonly rounds: number;
  readonly loginTtlMs: number;
  readonly historyKeepMs: number;
  /** The size that the Raft log must stay under, including its preallocated segments. */
  readonly logBytesMax: number;
  readonly backup: { readonly intervalMs: number; readonly keep: number };
  /** The time between two bursts of large values. Slow readers scale their pauses to it. */
  readonly burstIntervalMs: number;
  /** The share by which memory may grow from the middle of the run to its end. */
  readonly memoryGrowthMax: number;
  readonly sampleIntervalMs: number;
  /** The settings that differ from the defaults. */
  readonly settings: Readonly<Record<string, unknown>>;
}

export const longForm: Form = {
  durationMs: 70 * minuteMs,
  rounds: 5,
  loginTtlMs: accessLimits.loginTtlMs,
  historyKeepMs: 60 * minuteMs,
  logBytesMax: (256 + 4 * 64) * mebibyte,
  backup: { intervalMs: 10 * minuteMs, keep: 2 },
  // With the bursts that provoke system calls, an hour stays below the 256 MiB of history that shorten retention.
  burstIntervalMs: 4 * minuteMs,
  memoryGrowthMax: 0.1,
  sampleIntervalMs: 10_000,
  // The default retention is longer than the run, which must see history compacted.
  settings: { history: { keepMs: 60 * minuteMs } },
};

export const shortForm: Form = {
  durationMs: 3 * minuteMs,
  rounds: 1,
  loginTtlMs: minuteMs,
  historyKeepMs: minuteMs,
  logBytesMax: (16 + 4 * 4) * mebibyte,
  backup: { intervalMs: 40_000, keep: 2 },
  burstIntervalMs: 30_000,
  // The caches are still filling.
  memoryGrowthMax: 0.25,
  sampleIntervalMs: 2_000,
  settings: {
    history: { keepMs: minuteMs, revisionsMin: 1_000 },
    wal: { segmentBytes: 4 * mebibyte },
    snapshot: { logEntriesMax: 4_000, logBytesMax: 16 * mebibyte },
  },
};

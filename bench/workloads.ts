// The workloads of `npm run bench:run -- peers`.

import type { Workload } from '../src/cli/bench/load.js';

/** Keys that are written once before anything is measured, and the workloads on them. */
export interface DataSet {
  readonly keys: number;
  readonly workloads: readonly Workload[];
}

const small = 256;

function workloads(
  operations: readonly Workload['operation'][],
  clients: readonly number[],
  shape: Partial<Workload> = {},
): Workload[] {
  return operations.flatMap((operation) =>
    clients.map((count) => ({
      operation,
      clients: count,
      valueBytes: small,
      distribution: 'sequential' as const,
      ...(operation === 'mixed' ? { readPercent: 90 } : {}),
      ...shape,
    })),
  );
}

const usual: DataSet = {
  keys: 100_000,
  workloads: workloads(['put', 'get', 'stale', 'mixed'], [1, 64, 1_000]),
};

export const quickDataSets: readonly DataSet[] = [usual];

/** For systems whose gets are not linearizable, or that have only one consistency level. */
export const plainDataSets: readonly DataSet[] = [
  { keys: 100_000, workloads: workloads(['put', 'get'], [1, 64, 1_000]) },
];

export const dataSets: readonly DataSet[] = [
  usual,
  { keys: 100_000, workloads: workloads(['txn'], [1, 64, 1_000]) },
  { keys: 1_000, workloads: workloads(['transact'], [1, 64], { distribution: 'uniform' }) },
  { keys: 1_000_000, workloads: workloads(['put'], [1, 64, 1_000], { distribution: 'uniform' }) },
  { keys: 10_000, workloads: workloads(['put', 'get'], [64], { valueBytes: 1_024 }) },
  { keys: 1_000, workloads: workloads(['put', 'get'], [64], { valueBytes: 16_384 }) },
  { keys: 50, workloads: workloads(['put', 'get'], [8], { valueBytes: 1_048_576 }) },
];

// Measures the CPU time and memory of a benchmarked cluster's processes. Works only for local processes on
// Linux.

import type { KvorumClient } from '../../client/index.js';
import { readProcFile } from '../../local/children/process-table.js';

export interface ProcessMemory {
  readonly id: string;
  readonly rssAnonBytes: number;
}

/** CPU time per successful request, over all threads. */
export interface CpuUsage {
  /** The total of all measured processes, for comparing versions. 0 if no request succeeded. */
  readonly processorMicroseconds: number;
  /** Per process, by node ID, or `bench` for the load generator. */
  readonly processorMicrosecondsOf: Readonly<Record<string, number>>;
}

export interface NodeProcess {
  readonly id: string;
  readonly pid: number;
}

/** The unit of `/proc/PID/stat` (USER_HZ), on every architecture that Node supports. */
const ticksPerSecond = 100;

/** The nodes that run on this machine. */
export async function findLocalProcesses(client: KvorumClient): Promise<NodeProcess[]> {
  const { nodes } = await client.status();
  return nodes.flatMap(({ id, pid, address }) =>
    pid !== undefined && /^(127\.|localhost:|\[::1\])/.test(address) ? [{ id, pid }] : [],
  );
}

export function measureMemory(processes: readonly NodeProcess[]): ProcessMemory[] {
  return processes.flatMap(({ id, pid }) => {
    const kilobytes = /^RssAnon:\s+(\d+) kB$/m.exec(readProcFile(pid, 'status') ?? '')?.[1];
    return kilobytes === undefined ? [] : [{ id, rssAnonBytes: Number(kilobytes) * 1_024 }];
  });
}

/** Measures CPU time from its construction. */
export class CpuMeter {
  private readonly processes: readonly NodeProcess[];
  private readonly startCpuUsByNode: ReadonlyMap<string, number>;
  private readonly ownUsageAtStart = process.cpuUsage();

  constructor(processes: readonly NodeProcess[]) {
    this.processes = processes;
    this.startCpuUsByNode = readCpuTimes(processes);
  }

  /** The CPU time since construction, divided by `operations`. */
  read(operations: number): CpuUsage {
    if (operations === 0) return { processorMicroseconds: 0, processorMicrosecondsOf: {} };
    const { user, system } = process.cpuUsage(this.ownUsageAtStart);
    const used = new Map([['bench', user + system]]);
    for (const [id, after] of readCpuTimes(this.processes)) {
      used.set(id, after - (this.startCpuUsByNode.get(id) ?? after));
    }
    const perOperation = (microseconds: number, digits: number): number =>
      Number((microseconds / operations).toFixed(digits));
    return {
      processorMicroseconds: perOperation(
        [...used.values()].reduce((sum, one) => sum + one, 0),
        1,
      ),
      // Keep two decimals, because a node takes less than a microsecond for some reads.
      processorMicrosecondsOf: Object.fromEntries([...used].map(([id, one]) => [id, perOperation(one, 2)])),
    };
  }
}

/** The CPU time of each process since its start, in microseconds. */
export function readCpuTimes(processes: readonly NodeProcess[]): Map<string, number> {
  const times = new Map<string, number>();
  for (const { id, pid } of processes) {
    // The second field is the program name in parentheses, and may contain any character. User and system
    // time are fields 14 and 15.
    const stat = readProcFile(pid, 'stat') ?? '';
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    const ticks = Number(fields[11]) + Number(fields[12]);
    if (Number.isSafeInteger(ticks)) times.set(id, (ticks * 1_000_000) / ticksPerSecond);
  }
  return times;
}

// What the processes of a measured cluster cost: processor time and memory, where the system tells (Linux)
// and the process is on this machine.

import { readFileSync } from 'node:fs';
import type { KvorumClient } from '../../client/index.js';

export interface ProcessMemory {
  readonly id: string;
  readonly rssAnonBytes: number;
}

/** Processor time for each answered request, of all threads. */
export interface ProcessorUse {
  /**
   * Of all measured processes together: what to compare between two versions. 0 when nothing was answered.
   */
  readonly processorMicroseconds: number;
  /** Of each process: a node's id, or `bench` for the load generator itself. */
  readonly processorMicrosecondsOf: Readonly<Record<string, number>>;
}

export interface NodeProcess {
  readonly id: string;
  readonly pid: number;
}

/** `/proc/PID/stat` counts in these, on every processor that Node runs on. */
const ticksPerSecond = 100;

/** The nodes that run on this machine. */
export async function localProcesses(client: KvorumClient): Promise<NodeProcess[]> {
  const { nodes } = await client.status({ timeoutMs: 5_000 });
  return nodes.flatMap(({ id, pid, address }) =>
    pid !== undefined && /^(127\.|localhost:|\[::1\])/.test(address) ? [{ id, pid }] : [],
  );
}

export function memoryOf(processes: readonly NodeProcess[]): ProcessMemory[] {
  return processes.flatMap(({ id, pid }) => {
    const kilobytes = /^RssAnon:\s+(\d+) kB$/m.exec(readProcess(pid, 'status'))?.[1];
    return kilobytes === undefined ? [] : [{ id, rssAnonBytes: Number(kilobytes) * 1_024 }];
  });
}

/** Measures processor time from its making on. */
export class ProcessorMeter {
  private readonly processes: readonly NodeProcess[];
  private readonly before: ReadonlyMap<string, number>;
  private readonly ownBefore = process.cpuUsage();

  constructor(processes: readonly NodeProcess[]) {
    this.processes = processes;
    this.before = processorMicroseconds(processes);
  }

  /** What was used since, divided by `operations`. */
  read(operations: number): ProcessorUse {
    if (operations === 0) return { processorMicroseconds: 0, processorMicrosecondsOf: {} };
    const { user, system } = process.cpuUsage(this.ownBefore);
    const used = new Map([['bench', user + system]]);
    for (const [id, after] of processorMicroseconds(this.processes)) {
      used.set(id, after - (this.before.get(id) ?? after));
    }
    const perOperation = (microseconds: number, digits: number): number =>
      Number((microseconds / operations).toFixed(digits));
    return {
      processorMicroseconds: perOperation(
        [...used.values()].reduce((sum, one) => sum + one, 0),
        1,
      ),
      // A node takes less than a microsecond for some reads.
      processorMicrosecondsOf: Object.fromEntries([...used].map(([id, one]) => [id, perOperation(one, 2)])),
    };
  }
}

function processorMicroseconds(processes: readonly NodeProcess[]): Map<string, number> {
  const times = new Map<string, number>();
  for (const { id, pid } of processes) {
    // The second field is the program's name, in parentheses, with anything in it; user and system time are
    // the fields 14 and 15.
    const stat = readProcess(pid, 'stat');
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    const ticks = Number(fields[11]) + Number(fields[12]);
    if (Number.isSafeInteger(ticks)) times.set(id, (ticks * 1_000_000) / ticksPerSecond);
  }
  return times;
}

/** A file of /proc; empty where there is none. */
function readProcess(pid: number, name: string): string {
  try {
    return readFileSync(`/proc/${pid}/${name}`, 'utf8');
  } catch {
    return '';
  }
}

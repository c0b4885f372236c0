// Describes the machine that a benchmark runs on, and measures how much CPU time its host takes away.

import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { describeMachine } from '../src/cli/bench/report.js';

/** The number of cores and the CPU model, for the title of a result. */
export function machineName(): string {
  const machine = describeMachine();
  return `${machine['cores']} cores, ${machine['processor']}`;
}

/** Restricts this process, and the processes that it starts from now on, to one core. */
export function pinToCore(core: number): void {
  execFileSync('taskset', ['-apc', String(core), String(process.pid)]);
}

/** Returns a function that gives the share of CPU time, from 0 to 1, that was stolen since this call. */
export function cpuSteal(): () => number {
  const before = cpuTicks();
  return () => {
    const after = cpuTicks();
    return (after.stolen - before.stolen) / Math.max(1, after.all - before.all);
  };
}

/** CPU ticks since boot, or zero if the OS does not report them. */
function cpuTicks(): { readonly all: number; readonly stolen: number } {
  if (process.platform !== 'linux') return { all: 0, stolen: 0 };
  // user, nice, system, idle, iowait, irq, softirq, steal: proc_stat(5).
  const ticks = readFileSync('/proc/stat', 'utf8').split(/\s+/, 9).slice(1).map(Number);
  return { all: ticks.reduce((sum, one) => sum + one, 0), stolen: ticks[7] ?? 0 };
}

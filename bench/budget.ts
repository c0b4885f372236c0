// npm run bench:run -- budget: breaks down the CPU time of a put and a get, for this tree and earlier builds.
//
//   npm run bench:run -- budget [COMMIT or DIRECTORY of a built tree]... [--rounds 5] [--total 100000]
//
// Reports µs per request with 1,000 clients for: the client, the leader's event loop, a follower's event
// loop, and the other threads of all three nodes (disk, LevelDB, JIT, GC). Runs alternate between the builds.

import { existsSync, readFileSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { integerParser } from '../src/cli/terminal/options.js';
import { alignColumns } from '../src/cli/terminal/output.js';
import { currentLeader, cleanUpAll } from '../test/e2e/processes.js';
import { checkOut, startBuild, type Build } from './builds.js';
import { median } from './ratios.js';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { rounds: { type: 'string', default: '5' }, total: { type: 'string', default: '100000' } },
});
const rounds = integerParser(1, 100)(values.rounds);
/** The number of keys, and of puts per run. */
const total = integerParser(1)(values.total);
/** Gets are faster, so more are needed: the kernel counts CPU time in 10 ms steps. */
const operationsMax = { put: total, get: 3 * total };
const tickMicroseconds = 10_000;
const parts = ['client', 'leader', 'follower', 'other threads', 'all'];

/**
 * The CPU time of the JavaScript thread so far: fields 14 and 15 of its `stat` file, after the program name.
 */
function loopMicroseconds(pid: number): number {
  const stat = readFileSync(`/proc/${pid}/task/${pid}/stat`, 'utf8');
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return (Number(fields[11]) + Number(fields[12])) * tickMicroseconds;
}

/** Measures one run. The results are in the order of `parts`. */
async function measure({ open, processes, client }: Build, operation: 'put' | 'get'): Promise<number[]> {
  const load = open({ operation, clients: 1_000, valueBytes: 256, distribution: 'sequential' }, total);
  const before = processes.map(({ pid }) => loopMicroseconds(pid));
  const run = await load.run({ operationsMax: operationsMax[operation] });
  const loops = processes.map(({ pid }, at) => (loopMicroseconds(pid) - (before[at] ?? 0)) / run.operations);
  const leaderId = await currentLeader(client);
  const leader = loops[processes.findIndex(({ id }) => id === leaderId)] ?? NaN;
  const allLoops = loops.reduce((sum, one) => sum + one, 0);
  const { processorMicroseconds: all, processorMicrosecondsOf: of } = run;
  const own = of['bench'] ?? NaN;
  return [own, leader, (allLoops - leader) / 2, all - own - allLoops, all];
}

try {
  const names = [...positionals, '.'];
  const builds: Build[] = [];
  for (const name of names) builds.push(await startBuild(existsSync(name) ? name : checkOut(name)));
  for (const operation of ['put', 'get'] as const) {
    const runs = builds.map((): number[][] => []);
    // The first round writes the keys and warms up the JIT.
    for (let round = 0; round <= rounds; round++) {
      for (const [at, build] of builds.entries()) {
        const stats = await measure(build, operation);
        if (round > 0) runs[at]?.push(stats);
      }
    }
    const rows = runs.map((ofBuild, at) => [
      names[at] ?? '',
      ...parts.map((_, part) => median(ofBuild.map((stats) => stats[part] ?? NaN)).toFixed(1)),
    ]);
    console.log(alignColumns([[`${operation}, µs`, ...parts], ...rows], [1, 2, 3, 4, 5]).join('\n'));
  }
} finally {
  await cleanUpAll();
}

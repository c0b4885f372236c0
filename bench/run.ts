// The benchmark runner: `npm run bench:run -- <name> [options]` builds the package and runs one benchmark or
// soak test. A benchmark's help text is the comment at the top of its file.

import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';

/** Each name is a file in this directory. */
const benchmarks = new Map([
  ['access', 'the cost of access control, and of many logins at once'],
  ['chaos', 'how often kvorum chaos finds each planted bug'],
  ['compare', 'CPU time and latency compared with an earlier commit'],
  ['crowd', 'thousands of clients that connect, renew, list, lock or leave at once'],
  ['disk-space', 'the most disk space that a node uses, compared with the sizing rule'],
  ['etcd-watches', 'the cost of creating watches, of their events and of a replay, compared with etcd'],
  ['etcd-counts', 'the CPU time of counts and paged listings, compared with etcd'],
  ['explore', 'how often explore finds each bug of five sample services, and what a search costs'],
  ['failover', 'the write pause after a leader kill at several round trips, compared with etcd'],
  ['fleet', 'many services with a connection each, TLS and access control, compared with etcd'],
  ['http', "the HTTP API compared with etcd's JSON gateway, and the memory of watchers"],
  ['kit', 'events, tasks and sagas, compared with a put, pg-boss, DBOS and BullMQ'],
  ['large', 'filling, reading, backing up, repairing and deleting a million keys, compared with etcd'],
  ['lease-expiry', "how late a dead holder's lease expires after a failover, compared with etcd"],
  ['leases', 'the cost of leases, locks and typed collections'],
  ['memory', "a node's memory under each kind of request, with stalled clients, and with many watchers"],
  ['neighbour', 'the latency of a quiet service beside a busy one'],
  ['overload', 'the puts that complete in time at two and five times the capacity'],
  ['peers', 'throughput compared with etcd, ZooKeeper, NATS KV or Redis'],
  ['pod', "reads from a store that is larger than its node's memory"],
  ['rate-limit', "the kit's rate limiter compared with rate-limiter-flexible on Redis"],
  ['report', "measures the manual's tables, and draws their chart"],
  ['rolling-restart', 'failed puts and write pauses while three nodes restart in turn'],
  ['scale', 'ten million keys compared with one million: rates, memory and restart time'],
  ['slow-disk', 'the latency of cached gets while other gets miss the page cache'],
  ['soak-store', 'soak test that looks for stale reads from LevelDB'],
  ['sustained', 'whether history, logs and the kit keep up with long runs of writes at full speed'],
  ['tls', 'the cost of TLS'],
  ['transfers', 'snapshots, backups, watch replays and mirrors over a long link, compared with a short one'],
]);

const usage = `Usage: npm run bench:run -- <name> [options]

${[...benchmarks].map(([name, summary]) => `  ${name.padEnd(17)}${summary}`).join('\n')}

  <name> --help      describe a benchmark and its options
  <name> --no-build  use dist as it is instead of building first`;

const isHelp = (argument: string): boolean => argument === '--help' || argument === '-h';

async function main([name, ...options]: string[]): Promise<void> {
  if (name === undefined || name === 'list' || isHelp(name)) {
    console.log(usage);
    return;
  }
  if (!benchmarks.has(name)) {
    console.error(`unknown benchmark ${JSON.stringify(name)}\n\n${usage}`);
    process.exitCode = 2;
    return;
  }
  const file = new URL(`${name}.ts`, import.meta.url);
  if (options.some(isHelp)) {
    const [header = ''] = readFileSync(file, 'utf8').split('\n\n');
    console.log(header.replace(/^\/\/ ?/gm, ''));
    return;
  }
  const defaultNode = readFileSync(new URL('../.nvmrc', import.meta.url), 'utf8').trim();
  if (!process.version.startsWith(`v${defaultNode}.`)) {
    console.error(`this is Node ${process.version}: measure figures for the manual on Node ${defaultNode}`);
  }
  if (!options.includes('--no-build')) {
    const cwd = new URL('..', import.meta.url);
    if (spawnSync('npm run build', { cwd, shell: true, stdio: 'inherit' }).status !== 0) {
      process.exitCode = 1;
      return;
    }
  }
  // The benchmark runs in this process, so that it receives signals and sets the exit code itself.
  process.argv.splice(2, Infinity, ...options.filter((option) => option !== '--no-build'));
  await import(file.href);
}

await main(process.argv.slice(2));

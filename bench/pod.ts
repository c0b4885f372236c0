// npm run bench:run -- pod: a store that is larger than its node's memory, on a volume with limited reads.
//
//   npm run bench:run -- pod [--keys 2500000] [--memory-mib 1024] [--members 1] [--builds .,../release] [--rounds 1]
//                            [--steps get,page,list,put] [--keep DIRECTORY] [--grow]
//
// The defaults are those of the Helm chart: 1 GiB of memory for 2.5 GB of data, in values of 1 KiB. Each member may read
// 125 MB or 3,000 blocks a second, like an ordinary cloud volume. The store is filled without limits, by the last build, and
// only once if --keep names a directory for it. Each run then starts with an empty page cache and 20 s of gets.
// With --grow, the store is filled within the limits instead, and measured once without a restart.
//
//   get    64 clients get random keys for 15 s
//   page   8 clients read pages of 20 keys for 15 s
//   list   one client lists a 256th of the keys
//   put    64 clients put random keys for 15 s
//
// Each step prints a line of JSON, with the members' disk reads, the largest anonymous RSS at its end, and the term. "writer" is
// what a client with 50 puts a second saw meanwhile. It needs root, cgroup v1 and `bench/etcd/etcd.sh install`.

import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { integerParser } from '../src/cli/terminal/options.js';
import { cleanUpAll, onCleanup, startProgram, temporaryDirectory, type RunningCommand } from '../test/e2e/processes.js';
import { until } from '../test/waiting.js';
import { createCgroup } from './cgroups.js';
import { readTerm, servesReads } from './etcd-systems.js';
import { outputOf } from './managed-cluster.js';
import { parseChoices } from './options.js';
import { recordFigure } from './report/record.js';
import { etcdScript } from './systems.js';

const { values } = parseArgs({
  options: {
    keys: { type: 'string', default: '2500000' },
    'memory-mib': { type: 'string', default: '1024' },
    members: { type: 'string', default: '1' },
    builds: { type: 'string', default: '.' },
    rounds: { type: 'string', default: '1' },
    steps: { type: 'string' },
    grow: { type: 'boolean', default: false },
    keep: { type: 'string' },
  },
});
const flagsByStep: Readonly<Record<string, string[]>> = {
  get: ['-seconds=15'],
  page: ['-seconds=15', '-clients=8'],
  list: ['-seconds=60', '-prefix=orders/a0'],
  put: ['-seconds=15'],
};
const steps = parseChoices('--steps', values.steps, Object.keys(flagsByStep));
const keys = integerParser(100, 100_000_000)(values.keys);
const memoryMiB = integerParser(256, 1_048_576)(values['memory-mib']);
const roundCount = values.grow ? 0 : integerParser(1, 100)(values.rounds);
const builds = values.builds.split(',');
/** The ports are fixed, because a kept store remembers its members' addresses. */
const members = Array.from({ length: integerParser(1, 7)(values.members) }, (_, index) => ({
  id: `n${index + 1}`,
  address: `127.0.0.1:${9_601 + index}`,
}));
const directory = resolve(values.keep ?? temporaryDirectory(), `${members.length}x${keys}`);

function createPod(id: string): string[] {
  const device = execFileSync('stat', ['-c', '%Hd:%Ld', directory], { encoding: 'utf8' }).trim();
  const volume = { 'throttle.read_bps_device': `${device} 125000000`, 'throttle.read_iops_device': `${device} 3000` };
  const files = [createCgroup('memory', id, { limit_in_bytes: `${memoryMiB}M` }), createCgroup('blkio', id, volume)];
  return ['sh', '-c', 'echo $$ | tee "$1" >"$2" && shift 2 && exec "$@"', 'sh', ...files];
}

/** `pods` has the command that starts each member within its limits. */
async function withNodes(
  build: string,
  pods: string[][],
  work: (nodes: RunningCommand[]) => Promise<void>,
): Promise<void> {
  const nodes = members.map(({ id }, index) => {
    const start = [
      resolve(build, 'bin/kvorum.js'),
      'start',
      '--cluster=cluster.json',
      `--node=${id}`,
      `--data-dir=${id}`,
    ];
    const [program = '', ...args] = [...(pods[index] ?? []), process.execPath, ...start];
    return startProgram(program, args, { cwd: directory });
  });
  const stop = (): Promise<unknown> => Promise.all(nodes.map(({ child, result }) => (child.kill(), result)));
  onCleanup(stop);
  for (const [index, { id, address }] of members.entries())
    await until(() => servesReads(address), `${id} to serve`, nodes[index]?.stderr);
  await work(nodes);
  await stop();
}

function startLoad(op: string, ...flags: string[]): RunningCommand {
  const common = [`-endpoints=${members.map(({ address }) => address).join()}`, `-keys=${keys}`, `-op=${op}`];
  return startProgram(etcdScript, ['large', ...common, ...flags], { keepsInput: true });
}

const resultOf = async (load: RunningCommand): Promise<{ keys?: number; perSecond?: number }> =>
  JSON.parse(await outputOf(load, 3_600_000)) as object;

async function measure(build: string, nodes: readonly RunningCommand[]): Promise<void> {
  const readStats = (file: string, field: string): number[] =>
    nodes.map(({ child }) =>
      parseInt(readFileSync(`/proc/${child.pid}/${file}`, 'utf8').split(`\n${field}:`)[1] ?? ''),
    );
  const totalReadMiB = (): number => readStats('io', 'read_bytes').reduce((sum, bytes) => sum + bytes / 2 ** 20, 0);
  const termNow = (): Promise<number> => readTerm(members[0]?.address ?? '');
  console.log(JSON.stringify({ build, step: 'start', term: await termNow() }));
  await resultOf(startLoad('get', '-seconds=20'));
  for (const step of steps) {
    const writer = step === 'put' ? undefined : startLoad('steady', '-rate=50', '-seconds=300');
    const beforeMiB = totalReadMiB();
    const result = await resultOf(startLoad(step, ...(flagsByStep[step] ?? [])));
    const usage = {
      readMiB: Math.round(totalReadMiB() - beforeMiB),
      memoryMiB: Math.max(...readStats('status', 'RssAnon')) >> 10,
    };
    writer?.child.stdin?.end();
    recordFigure(`${step}: requests/s`, [[result.perSecond ?? NaN]]);
    console.log(
      JSON.stringify({
        build,
        step,
        ...result,
        ...usage,
        term: await termNow(),
        writer: writer && (await resultOf(writer)),
      }),
    );
  }
}

async function fill(): Promise<void> {
  const result = await resultOf(startLoad('fill', '-seconds=3000'));
  if (result.keys !== keys) throw new Error(`the store was not filled: ${JSON.stringify(result)}`);
  writeFileSync(join(directory, 'filled'), '');
}

for (const signal of ['SIGINT', 'SIGTERM'])
  process.once(signal, () => void cleanUpAll().finally(() => process.exit(130)));
try {
  mkdirSync(directory, { recursive: true });
  writeFileSync(join(directory, 'cluster.json'), JSON.stringify({ members }));
  const pods = members.map(({ id }) => createPod(id));
  const lastBuild = builds.at(-1) ?? '.';
  if (values.grow) await withNodes(lastBuild, pods, (nodes) => fill().then(() => measure(lastBuild, nodes)));
  else if (!existsSync(join(directory, 'filled'))) await withNodes(lastBuild, [], fill);
  for (const build of Array.from({ length: roundCount }, () => builds).flat()) {
    // Pages that another cgroup has cached do not count against the limit.
    const evict = ['-exec', 'dd', 'of={}', 'count=0', 'oflag=nocache', 'conv=notrunc,fdatasync', 'status=none', ';'];
    execFileSync('find', [directory, '-type', 'f', ...evict]);
    await withNodes(build, pods, (nodes) => measure(build, nodes));
  }
} finally {
  await cleanUpAll();
}

// The steps of the benchmark of a large store, and how one step is measured.

import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { measureMemory, readCpuTimes, type NodeProcess } from '../src/cli/bench/processes.js';
import { startProgram, type RunningCommand } from '../test/e2e/processes.js';
import { hasExited, outputOf, type ManagedCluster, type Member } from './managed-cluster.js';
import { cpuSteal } from './machine.js';
import { etcdScript } from './systems.js';

/** The output of bench/etcd/large.go. */
interface LoadResult {
  readonly seconds: number;
  readonly perSecond: number;
  readonly p99Ms?: number;
  readonly maxMs?: number;
  readonly keys?: number;
  /** The number of failed requests by error message. */
  readonly failures?: Readonly<Record<string, number>>;
}

export interface StepResult extends Partial<LoadResult> {
  readonly cpuSeconds?: number;
  readonly nodePeakMiB?: number;
  readonly commandPeakMiB?: number;
  readonly diskMiB?: number;
  readonly stealPercent?: number;
  readonly writer?: LoadResult;
  /** Why the step did not complete. Its figures are then not comparable. */
  readonly error?: string;
}

export interface Run {
  readonly cluster: ManagedCluster;
  readonly keys: number;
  readonly valueBytes: number;
  /** The duration of a step that measures a rate. */
  readonly rateSeconds: number;
  /** The factor for time limits, which are stated for a million keys. */
  readonly timeScale: number;
}

const memorySampleMs = 100;
/** etcd rejects a membership change until its members have been connected for five seconds. */
const membershipPauseMs = 6_000;

interface Load {
  readonly result: Promise<LoadResult>;
  stop(): void;
}

function startLoad(run: Run, members: readonly Member[], op: string, seconds: number, prefix = 'orders/'): Load {
  const endpoints = members.map(({ address }) => address).join();
  const requestSeconds = 60 * run.timeScale;
  const flags = { op, endpoints, keys: run.keys, size: run.valueBytes, seconds, prefix, timeout: `${requestSeconds}s` };
  const args = Object.entries(flags).map(([name, value]) => `-${name}=${value}`);
  const command = startProgram(etcdScript, ['large', ...args], { keepsInput: true });
  const output = outputOf(command, 1_000 * (seconds + 2 * requestSeconds));
  const result = output.then((line) => JSON.parse(line) as LoadResult);
  // A background writer may fail before its result is awaited.
  result.catch(() => undefined);
  return { result, stop: () => command.child.stdin?.end() };
}

function startWriter(run: Run, op: 'steady' | 'put' = 'steady', members = run.cluster.members): Load {
  return startLoad(run, members, op, 300 * run.timeScale);
}

function processesOf(commands: Iterable<RunningCommand>): NodeProcess[] {
  return [...commands]
    .filter((command) => !hasExited(command))
    .map(({ child: { pid = 0 } }) => ({ id: String(pid), pid }));
}

function largestMemoryMiB(commands: Iterable<RunningCommand>): number {
  return Math.max(0, ...measureMemory(processesOf(commands)).map(({ rssAnonBytes }) => rssAnonBytes / 2 ** 20));
}

/** `du` prints the total even if it fails because a file was deleted meanwhile. */
function diskMiB(path: string): number {
  return parseInt(spawnSync('du', ['-sm', path], { encoding: 'utf8' }).stdout);
}

/** Measures `work`, and then stops the writer. A load generator's own duration replaces the one measured here. */
async function measure({ cluster }: Run, work: () => Promise<StepResult | void>, writer?: Load): Promise<StepResult> {
  let [nodePeakMiB, commandPeakMiB] = [0, 0];
  const sampleMemory = (): void => {
    nodePeakMiB = Math.max(nodePeakMiB, largestMemoryMiB(cluster.nodes.values()));
    commandPeakMiB = Math.max(commandPeakMiB, largestMemoryMiB(cluster.commands));
  };
  const totalCpuSeconds = (): number =>
    [...readCpuTimes(processesOf(cluster.nodes.values())).values()].reduce((sum, us) => sum + us / 1e6, 0);
  const sampler = setInterval(sampleMemory, memorySampleMs);
  const [cpuSecondsBefore, stolenShare, startMs] = [totalCpuSeconds(), cpuSteal(), performance.now()];
  const result = await work().catch((error: unknown) => ({ error: String(error) }));
  const seconds = (performance.now() - startMs) / 1_000;
  const cpuSeconds = totalCpuSeconds() - cpuSecondsBefore;
  clearInterval(sampler);
  sampleMemory();
  writer?.stop();
  cluster.assertNodesRun();
  return {
    seconds,
    ...(result ?? {}),
    cpuSeconds,
    nodePeakMiB,
    ...(commandPeakMiB > 0 && { commandPeakMiB }),
    stealPercent: 100 * stolenShare(),
    ...(writer && { writer: await writer.result }),
  };
}

function requireAllKeys(run: Run, result: StepResult): StepResult {
  return result.keys === run.keys ? result : { error: `expected ${run.keys} keys, got ${result.keys ?? 0}`, ...result };
}

async function fill(run: Run): Promise<StepResult> {
  const { members, oldestMember } = run.cluster;
  const result = await measure(run, () => startLoad(run, members, 'fill', 1_800 * run.timeScale).result);
  return { ...requireAllKeys(run, result), diskMiB: diskMiB(oldestMember.dataDirectory) };
}

/** Some hosts evict idle file pages, and the figures would then depend on how long each system took to fill. */
function warmPageCache({ cluster }: Run): void {
  const paths = [...cluster.members.map(({ dataDirectory }) => dataDirectory), cluster.backupFile].filter(existsSync);
  if (paths.length === 0) return;
  spawnSync('find', [...paths, '-type', 'f', '-exec', 'cat', '{}', '+'], { stdio: 'ignore' });
}

function measureRate(run: Run, op: 'put' | 'get' | 'page'): Promise<StepResult> {
  warmPageCache(run);
  return measure(run, () => startLoad(run, run.cluster.members, op, run.rateSeconds).result);
}

function measureRange(run: Run, op: 'count' | 'list' | 'delete', prefix: string, writer?: Load): Promise<StepResult> {
  const work = async (): Promise<StepResult> => {
    const secondsMax = 120 * run.timeScale;
    const { seconds, keys = 0, failures } = await startLoad(run, run.cluster.members, op, secondsMax, prefix).result;
    if (failures !== undefined) return { seconds, keys, error: Object.keys(failures).join('; ') };
    return { seconds, keys, ...(seconds >= secondsMax && { error: `stopped after ${secondsMax} s` }) };
  };
  return measure(run, work, writer);
}

/** The writer avoids the newest member, as it does while that member is replaced. */
function deletePrefix(run: Run, prefix: string): Promise<StepResult> {
  return measureRange(run, 'delete', prefix, startWriter(run, 'steady', run.cluster.members.slice(0, 2)));
}

async function backUp(run: Run): Promise<StepResult> {
  warmPageCache(run);
  const result = await measure(run, () => run.cluster.saveBackup(), startWriter(run));
  return { ...result, diskMiB: diskMiB(run.cluster.backupFile) };
}

async function restartFollower(run: Run): Promise<StepResult> {
  warmPageCache(run);
  const follower = await run.cluster.findFollower();
  await run.cluster.kill(follower);
  return measure(run, () => run.cluster.start(follower), startWriter(run));
}

async function replaceFollower(run: Run, writerOp: 'steady' | 'put'): Promise<StepResult> {
  await sleep(membershipPauseMs);
  warmPageCache(run);
  const follower = await run.cluster.findFollower();
  await run.cluster.destroy([follower]);
  return measure(run, () => run.cluster.replace(follower), startWriter(run, writerOp));
}

async function restore(run: Run): Promise<StepResult> {
  await run.cluster.destroy(run.cluster.members);
  warmPageCache(run);
  return measure(run, () => run.cluster.restore());
}

/** The steps in the order in which they run. */
export const steps: Readonly<Record<string, (run: Run) => Promise<StepResult>>> = {
  fill,
  settle: (run) => measure(run, () => sleep(20_000), startWriter(run)),
  put: (run) => measureRate(run, 'put'),
  get: (run) => measureRate(run, 'get'),
  page: (run) => measureRate(run, 'page'),
  'hot-get': (run) => measureRate({ ...run, keys: Math.min(run.keys, 10_000) }, 'get'),
  light: (run) => measure(run, () => sleep(10_000), startWriter(run)),
  count: async (run) => requireAllKeys(run, await measureRange(run, 'count', 'orders/', startWriter(run))),
  list: (run) => measureRange(run, 'list', 'orders/a', startWriter(run)),
  backup: backUp,
  restart: restartFollower,
  replace: (run) => replaceFollower(run, 'steady'),
  'replace-busy': (run) => replaceFollower(run, 'put'),
  'delete-part': (run) => deletePrefix(run, 'orders/b'),
  'delete-all': (run) => deletePrefix(run, 'orders/'),
  restore,
  'count-restored': async (run) => requireAllKeys(run, await measureRange(run, 'count', 'orders/')),
};

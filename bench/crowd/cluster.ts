// The nodes and the load generator of the benchmark `crowd`, and what a step costs them.

import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { assertDefined } from '../../src/base/assert.js';
import { readCpuTimes } from '../../src/cli/bench/processes.js';
import { startProgram, temporaryDirectory, type RunningCommand } from '../../test/e2e/processes.js';
import { freePorts } from '../../test/ports.js';
import { until } from '../../test/waiting.js';
import { createPoster, toEndpoint, type Poster } from './http-client.js';
import { certificateFiles, etcdMemberCommand } from '../secure-members.js';
import { etcdScript } from '../systems.js';

export interface CrowdOptions {
  /** A built tree of kvorum. */
  readonly build: string;
  readonly isSecure: boolean;
  readonly clientCount: number | undefined;
}

export interface CrowdNode {
  readonly id: string;
  readonly address: string;
  readonly pid: number;
  readonly command: RunningCommand;
  readonly post: Poster;
}

export interface StepCost {
  readonly nodesCpuMs: number;
  readonly generatorCpuMs: number;
  readonly wallMs: number;
  /** The most CPU time that one tick of a node's event loop took; 0 if none took 50 ms. */
  readonly tickMs: number;
}

/** See the type `command` in bench/etcd/crowd.go. */
interface StepOptions {
  readonly count?: number;
  readonly address?: string;
  readonly bytes?: Buffer;
  readonly isWebSocket?: boolean;
}

/** Runs inside a node. Unlike wall time, a thread's CPU time hardly depends on other programs. */
const tickMeter = `
let lastMs;
setInterval(() => {
  const { user, system } = process.threadCpuUsage();
  const nowMs = Math.round((user + system) / 1000);
  if (nowMs - lastMs >= 50) console.log('tickMs=' + (nowMs - lastMs));
  lastMs = nowMs;
}, 10).unref();`;

export class CrowdCluster {
  readonly nodes: readonly CrowdNode[];
  private readonly generator: RunningCommand;
  private readonly lines: AsyncIterator<string, undefined>;

  constructor(nodes: readonly CrowdNode[], generator: RunningCommand) {
    this.nodes = nodes;
    this.generator = generator;
    this.lines = createInterface(assertDefined(generator.child.stdout ?? undefined, 'a pipe'))[Symbol.asyncIterator]();
  }

  async run(step: string, options: StepOptions = {}): Promise<{ connected: number; readBytes: number }> {
    this.generator.child.stdin?.write(
      `${JSON.stringify({ ...options, step, bytes: options.bytes?.toString('base64') })}\n`,
    );
    const { value } = await this.lines.next();
    if (value === undefined) throw new Error(`the step ${step} has failed: ${(await this.generator.result).stderr}`);
    return JSON.parse(value) as { connected: number; readBytes: number };
  }

  /** Throws if the generator kept a core busy while the nodes waited for it. */
  async measure(work: () => Promise<unknown>): Promise<StepCost> {
    const generator = [{ id: 'generator', pid: this.generator.child.pid ?? 0 }];
    const [nodesBefore, generatorBefore, startMs] = [readCpuMs(this.nodes), readCpuMs(generator), performance.now()];
    const offsets = this.nodes.map(({ command }) => command.stdout().length);
    await work();
    const [nodesCpuMs, generatorCpuMs] = [readCpuMs(this.nodes) - nodesBefore, readCpuMs(generator) - generatorBefore];
    const wallMs = performance.now() - startMs;
    if (generatorCpuMs > 0.9 * wallMs && generatorCpuMs > 2 * nodesCpuMs)
      throw new Error(
        `the run is not valid: the generator was the limit, with ${generatorCpuMs} ms of CPU time in ${wallMs.toFixed(0)} ms`,
      );
    const output = this.nodes.map(({ command }, at) => command.stdout().slice(offsets[at])).join('');
    return {
      nodesCpuMs,
      generatorCpuMs,
      wallMs,
      tickMs: Math.max(0, ...(output.match(/(?<=tickMs=)\d+/g) ?? []).map(Number)),
    };
  }

  /** Waits for a second in which the nodes use less than a third of a core, but no longer than 15 s. */
  async settle(): Promise<void> {
    for (let seconds = 0; seconds < 15; seconds++) {
      const beforeMs = readCpuMs(this.nodes);
      await sleep(1_000);
      if (readCpuMs(this.nodes) - beforeMs < 333) return;
    }
  }

  findLeader(): Promise<CrowdNode> {
    return until(async () => {
      for (const node of this.nodes) {
        const status = JSON.parse(await node.post('/v3/maintenance/status', '{}')) as {
          header: { member_id: string };
          leader?: string;
        };
        if (status.header.member_id === status.leader) return node;
      }
      return false;
    }, 'a leader');
  }

  async stop(): Promise<void> {
    const commands = [this.generator, ...this.nodes.map(({ command }) => command)];
    for (const { child } of commands) child.kill('SIGKILL');
    await Promise.all(commands.map(({ result }) => result));
  }
}

function readCpuMs(processes: Parameters<typeof readCpuTimes>[0]): number {
  return [...readCpuTimes(processes).values()].reduce((sum, microseconds) => sum + microseconds / 1_000, 0);
}

export function readMemoryMiB({ pid }: CrowdNode): number {
  return Number(/RssAnon:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) / 1_024;
}

export async function startCrowdCluster(
  { build, isSecure }: CrowdOptions,
  { system = 'kvorum', size = 3, timesTicks = false },
): Promise<CrowdCluster> {
  const [cwd, ports, bin] = [temporaryDirectory(), await freePorts(6), resolve(build, 'bin/kvorum.js')];
  const members = ports.slice(0, size).map((port, index) => ({ id: `n${index + 1}`, address: `127.0.0.1:${port}` }));
  // The benchmark's own requests need a slot too.
  const limits = { clientsMax: 10_100 };
  writeFileSync(
    join(cwd, 'cluster.json'),
    JSON.stringify({ name: 'shop', tls: isSecure ? {} : undefined, limits, members }),
  );
  writeFileSync(join(cwd, 'ticks.cjs'), timesTicks ? tickMeter : '');
  const certificates = [
    'init shop',
    `node ${members.map(({ id }) => id).join(' ')} --cluster cluster.json`,
    'user orders',
  ];
  for (const line of isSecure ? certificates : [])
    execFileSync(process.execPath, [bin, 'cert', ...line.split(' ')], { cwd, stdio: 'pipe' });
  const tls = isSecure ? certificateFiles(cwd, 'user-orders') : undefined;
  const nodes = await Promise.all(
    members.map(async ({ id, address }, index): Promise<CrowdNode> => {
      const [program = '', ...args] =
        system === 'etcd'
          ? etcdMemberCommand(cwd, ports, index, id)
          : [
              process.execPath,
              '--require=./ticks.cjs',
              bin,
              'start',
              '--cluster=cluster.json',
              `--node=${id}`,
              `--data-dir=${id}`,
            ];
      const command = startProgram(program, args, { cwd });
      const post = createPoster(await toEndpoint({ address, tls }), false);
      await until(() => post('/v3/kv/range', '{"key":"aw=="}'), `${id} to serve`, command.stderr);
      return { id, address, pid: command.child.pid ?? 0, command, post };
    }),
  );
  const flags = [
    `-endpoints=${members.map(({ address }) => `https://${address}`).join()}`,
    `-cert=${tls?.cert ?? ''}`,
    `-key=${tls?.key ?? ''}`,
  ];
  const cluster = new CrowdCluster(nodes, startProgram(etcdScript, ['crowd', ...flags], { keepsInput: true }));
  await cluster.run('report');
  return cluster;
}

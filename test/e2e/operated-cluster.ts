// A three-node cluster that is run as an operator would: from one cluster file, through the command line. It can
// be restored, copied to other addresses and run on an earlier release.

import { cpSync, existsSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import type { KvorumClient } from '../../src/client/index.js';
import { makeJoinToken } from '../../src/server/local-data-dir.js';
import { freePorts } from '../ports.js';
import { connectOf } from '../upgrade/builds.js';
import { until, waitTimeoutMs } from '../waiting.js';
import { untilVoters } from './changing-cluster.js';
import {
  commandPath,
  connectTo,
  runCommand,
  startProgram,
  temporaryDirectory,
  untilPrints,
  type CommandResult,
  type RunningCommand,
} from './processes.js';
import { retryWhileUnresponsive } from './unresponsive.js';

export const names = ['n1', 'n2', 'n3'];

export interface OperatedOptions {
  readonly isSecure?: boolean;
  /** The package whose nodes, commands and clients run. Default: this one. */
  readonly build?: string | undefined;
  readonly settings?: Record<string, unknown>;
}

export async function freeAddress(): Promise<string> {
  return `127.0.0.1:${(await freePorts(1))[0]}`;
}

export class OperatedCluster {
  readonly directory = temporaryDirectory();
  /** The members of the cluster file. */
  readonly listed = new Map<string, string>();
  readonly running = new Map<string, RunningCommand>();
  build: string | undefined;
  private readonly options: OperatedOptions;

  private constructor(options: OperatedOptions) {
    this.options = options;
    this.build = options.build;
  }

  /** Writes the cluster file, and starts nothing. */
  static async plan(options: OperatedOptions = {}): Promise<OperatedCluster> {
    const cluster = new OperatedCluster(options);
    for (const name of names) cluster.list(name, await freeAddress());
    return cluster;
  }

  /** A running cluster in which the key `kept` has the value `1`. */
  static async begin(options: OperatedOptions = {}): Promise<OperatedCluster> {
    const cluster = await OperatedCluster.plan(options);
    if (options.isSecure === true) {
      await cluster.must('cert', 'init', 'shop');
      await cluster.must('cert', 'node', ...names, 'n4', '--host', '127.0.0.1');
      await cluster.must('cert', 'user', 'operator');
    }
    await cluster.startAll();
    await cluster.withClient((client) => client.put('kept', '1'));
    await cluster.untilVoters();
    return cluster;
  }

  get endpoints(): string[] {
    return [...this.listed.values()];
  }

  path(...parts: string[]): string {
    return join(this.directory, ...parts);
  }

  list(name: string, address: string): void {
    this.listed.set(name, address);
    const members = [...this.listed].map(([id, listed]) => ({ id, address: listed }));
    const tls = this.options.isSecure === true ? { name: 'shop', tls: {} } : {};
    const file = { members, wal: { segmentBytes: 1_048_576 }, ...tls, ...this.options.settings };
    writeFileSync(this.path('cluster.json'), JSON.stringify(file));
  }

  launch(name: string, ...flags: string[]): RunningCommand {
    const parts = [this.program, 'start', '--cluster', 'cluster.json', '--node', name, '--data-dir', name, ...flags];
    return startProgram(process.execPath, parts, { cwd: this.directory, environment: this.credentials });
  }

  async start(name: string, ...flags: string[]): Promise<void> {
    const command = this.launch(name, ...flags);
    this.running.set(name, command);
    await untilPrints(command, /listens on/);
  }

  async startAll(some = names, ...flags: string[]): Promise<void> {
    await Promise.all(some.map((name) => this.start(name, ...flags)));
  }

  async stop(...some: string[]): Promise<void> {
    for (const name of some) this.running.get(name)?.child.kill('SIGKILL');
    for (const name of some) await this.running.get(name)?.result;
    for (const name of some) this.running.delete(name);
  }

  run(...parts: string[]): Promise<CommandResult> {
    const environment = { KVORUM_ENDPOINTS: this.endpoints.join(), ...this.credentials };
    const options = { cwd: this.directory, environment: parts[0] === 'cert' ? {} : environment };
    if (this.build === undefined) return runCommand(parts, options);
    return startProgram(process.execPath, [this.program, ...parts], options).result;
  }

  async must(...parts: string[]): Promise<CommandResult> {
    const result = await retryWhileUnresponsive(() => this.run(...parts));
    expect(result.code, result.stderr).toBe(0);
    return result;
  }

  async withClient<T>(use: (client: KvorumClient) => Promise<T>): Promise<T> {
    const { KVORUM_CA: ca, KVORUM_CERT: cert, KVORUM_CERT_KEY: key } = this.credentials;
    const tls = ca === undefined ? undefined : { ca, cert, key };
    const connect = this.build === undefined ? undefined : await connectOf(this.build);
    const client = await (connect?.({ endpoints: this.endpoints, tls, lazy: true, timeoutMs: waitTimeoutMs }) ??
      connectTo(this.endpoints, tls));
    try {
      return await use(client);
    } finally {
      await client.close();
    }
  }

  untilVoters(voters = names): Promise<void> {
    return this.withClient((client) => untilVoters(client, voters));
  }

  /** Starts `name` with an empty directory as the replacement of `replaced`. */
  async replace(replaced: string, name: string, address: string): Promise<void> {
    await this.stop(name);
    rmSync(this.path(name), { recursive: true, force: true });
    const joining = ['--join', this.listed.get('n1') ?? '', '--token', makeJoinToken(this.path('n1'))];
    await this.start(name, ...joining, '--replace', replaced, '--address', address);
  }

  /** Stops all nodes, and restores the data of n1 on these nodes. Their directories are kept as `old-<name>`. */
  async restore(some = names): Promise<void> {
    await this.stop(...names);
    rmSync(this.path('n1.backup'), { force: true });
    await this.must('backup', 'save', 'n1.backup', '--data-dir', 'n1');
    for (const name of some) this.moveAside(name);
    await Promise.all(some.map((name) => this.start(name, ...(name === 'n1' ? ['--restore', 'n1.backup'] : []))));
  }

  moveAside(name: string): void {
    rmSync(this.path(`old-${name}`), { recursive: true, force: true });
    renameSync(this.path(name), this.path(`old-${name}`));
  }

  /** Stops all nodes, and copies their data to a cluster at new addresses that runs this release. */
  async copy(some = names): Promise<OperatedCluster> {
    await this.stop(...this.running.keys());
    const copy = await OperatedCluster.plan({ ...this.options, build: undefined });
    for (const name of [...some, 'certs'].filter((one) => existsSync(this.path(one)))) {
      cpSync(this.path(name), copy.path(name), { recursive: true });
    }
    return copy;
  }

  async untilLogs(name: string, event: string, count = 1): Promise<void> {
    const log = (): string => this.running.get(name)?.stderr() ?? '';
    await until(() => log().split(`"event":"${event}"`).length > count, `${name} to log ${event}`, log);
  }

  /** Checks that the cluster has its data and accepts a write. */
  async expectServing(): Promise<void> {
    await this.withClient(async (client) => {
      await client.put('probe', 'written');
      expect((await client.get('kept'))?.text()).toBe('1');
    });
  }

  private get program(): string {
    return this.build === undefined ? commandPath : join(this.build, 'bin/kvorum.js');
  }

  private get credentials(): Record<string, string> {
    if (this.options.isSecure !== true) return {};
    const file = (name: string): string => this.path('certs', name);
    return {
      KVORUM_CA: file('ca.crt'),
      KVORUM_CERT: file('user-operator.crt'),
      KVORUM_CERT_KEY: file('user-operator.key'),
    };
  }
}

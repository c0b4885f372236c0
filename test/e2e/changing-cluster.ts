// A cluster with changing membership for end-to-end tests. Each node has its own directory, and every start
// and membership change goes through the command line.

import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { ClusterMember, KvorumClient } from '../../src/client/index.js';
import { makeJoinToken } from '../../src/server/local-data-dir.js';
import { freePorts } from '../ports.js';
import { until } from '../waiting.js';
import {
  runCommand,
  startCommand,
  temporaryDirectory,
  untilPrints,
  type CommandResult,
  type RunningCommand,
} from './processes.js';
import { retryWhileUnresponsive } from './unresponsive.js';

export interface RunningNode {
  readonly name: string;
  /** host:port */
  readonly address: string;
  readonly dataDirectory: string;
  readonly command: RunningCommand;
}

export class ChangingCluster {
  /** The running nodes, by name. */
  readonly seats = new Map<string, RunningNode>();
  /** The pid of every node process ever started. */
  readonly pids: number[] = [];
  private readonly directory = temporaryDirectory();
  private readonly ports: number[];

  private constructor(ports: number[]) {
    this.ports = ports;
  }

  /** Bootstraps a cluster from a cluster file. `nodesMax` is the number of addresses to reserve. */
  static async begin(nodesMax: number, names: readonly string[] = ['n1']): Promise<ChangingCluster> {
    const cluster = new ChangingCluster(await freePorts(nodesMax));
    const members = names.map((id) => ({ id, address: cluster.newAddress() }));
    const file = join(cluster.directory, 'cluster.json');
    writeFileSync(file, JSON.stringify({ members }));
    await Promise.all(members.map(({ id, address }) => cluster.start(id, address, ['--cluster', file, '--node', id])));
    // Nodes listen before bootstrap completes, but only a member can admit new nodes.
    await until(() => cluster.token(), 'the cluster to be formed');
    return cluster;
  }

  get endpoints(): string[] {
    return [...this.seats.values()].map(({ address }) => address);
  }

  newAddress(): string {
    const port = this.ports.pop();
    if (port === undefined) throw new Error('no port is left: begin with more');
    return `127.0.0.1:${port}`;
  }

  directoryOf(name: string): string {
    return join(this.directory, name);
  }

  /** Starts a node in the directory `name`, and waits until it listens. */
  async start(name: string, address: string, flags: readonly string[]): Promise<RunningNode> {
    const dataDirectory = this.directoryOf(name);
    const command = startCommand(['start', '--data-dir', dataDirectory, ...flags]);
    await untilPrints(command, /listens on/);
    const runningNode = { name, address, dataDirectory, command };
    this.seats.set(name, runningNode);
    this.pids.push(command.child.pid ?? 0);
    return runningNode;
  }

  /** Joins a new node: creates a token from a member's directory, then starts the node with it. */
  async join(name: string, flags: readonly string[] = [], address = this.newAddress()): Promise<RunningNode> {
    return this.start(name, address, this.joinFlags(name, address, flags));
  }

  joinFlags(name: string, address: string, flags: readonly string[] = []): string[] {
    const [member] = this.endpoints;
    const usual = { '--join': member ?? '', '--token': this.token(), '--node': name, '--address': address };
    return [...Object.entries(usual).flatMap((option) => (flags.includes(option[0]) ? [] : option)), ...flags];
  }

  /** Creates a join token, as `kvorum member token` does. */
  token(lifeMs?: number): string {
    const [member] = this.seats.values();
    return makeJoinToken(member?.dataDirectory ?? '', lifeMs);
  }

  /** Runs `kvorum member …` and returns the result, even on failure. */
  change(...parts: readonly string[]): Promise<CommandResult> {
    return runCommand(['member', ...parts], { environment: { KVORUM_ENDPOINTS: this.endpoints.join() } });
  }

  /** Like `change`, but throws if the command fails. */
  async mustChange(...parts: readonly string[]): Promise<void> {
    const { code, stderr } = await retryWhileUnresponsive(() => this.change(...parts));
    if (code !== 0) throw new Error(`kvorum member ${parts.join(' ')}: ${stderr}`);
  }

  /** Sends the signal and waits for the process to exit. */
  async end(name: string, signal: 'SIGTERM' | 'SIGKILL'): Promise<CommandResult | undefined> {
    const runningNode = this.seats.get(name);
    this.seats.delete(name);
    runningNode?.command.child.kill(signal);
    return runningNode?.command.result;
  }

  /** Waits for a node to exit without being signalled. */
  async endsByItself(name: string): Promise<CommandResult | undefined> {
    const runningNode = this.seats.get(name);
    this.seats.delete(name);
    return runningNode?.command.result;
  }

  /** Simulates the loss of a machine and its data. */
  async lose(name: string): Promise<void> {
    await this.end(name, 'SIGKILL');
    rmSync(this.directoryOf(name), { recursive: true, force: true });
  }
}

/**
 * Waits until exactly these members are voters, are running and have applied the commit index. Ignores the
 * numeric suffix of a reused name.
 */
export async function untilVoters(client: KvorumClient, names: readonly string[]): Promise<void> {
  const wanted = [...names].sort().join();
  let last: readonly ClusterMember[] = [];
  const vote = async (): Promise<boolean> => {
    last = await client.members.list();
    const ids = last.filter(({ role }) => role === 'voter').map(({ id }) => id.replace(/\..*/, ''));
    return ids.sort().join() === wanted && last.length === names.length;
  };
  await until(vote, `exactly ${wanted} to be voters`, () => last);
  // Under continuous writes, the nodes are never all at the same index.
  const committed = Math.max(...(await client.status()).nodes.map(({ commitIndex = 0 }) => commitIndex));
  const follow = async (): Promise<boolean> => {
    const { nodes } = await client.status();
    const isThere = nodes.every(({ reachable, appliedIndex = 0 }) => reachable && appliedIndex >= committed);
    return isThere && nodes.length === names.length;
  };
  await until(follow, `${wanted} to have what was committed`, () => client.status());
}

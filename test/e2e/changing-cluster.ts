// A cluster whose members come and go, for the end-to-end tests: every node is started by the command that a
// user types, on a folder of its own, and every change is made by one.

import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { freePorts } from '../../src/cli/local-cluster.js';
import type { ClusterMember, KvorumClient } from '../../src/client/index.js';
import { makeJoinToken } from '../../src/server/local-folder.js';
import { until } from '../waiting.js';
import {
  runCommand,
  startCommand,
  temporaryFolder,
  untilSays,
  type CommandResult,
  type RunningCommand,
} from './processes.js';

export interface Seat {
  readonly name: string;
  /** host:port */
  readonly address: string;
  readonly dataDirectory: string;
  readonly command: RunningCommand;
}

export class ChangingCluster {
  /** Those that run, by name. */
  readonly seats = new Map<string, Seat>();
  /** Of every process that was ever a node. */
  readonly pids: number[] = [];
  private readonly folder = temporaryFolder();
  private readonly ports: number[];

  private constructor(ports: number[]) {
    this.ports = ports;
  }

  /** Nodes that form a cluster, by its file. `nodesMax`: how many addresses there will be. */
  static async begin(nodesMax: number, names: readonly string[] = ['n1']): Promise<ChangingCluster> {
    const cluster = new ChangingCluster(await freePorts(nodesMax));
    const members = names.map((id) => ({ id, address: cluster.newAddress() }));
    const file = join(cluster.folder, 'cluster.json');
    writeFileSync(file, JSON.stringify({ members }));
    await Promise.all(
      members.map(({ id, address }) => cluster.start(id, address, ['--cluster', file, '--node', id])),
    );
    // They listen before they have formed the cluster, and only a member lets others in.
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

  folderOf(name: string): string {
    return join(this.folder, name);
  }

  /** Starts a node on the folder of that name, and waits until it listens. */
  async start(name: string, address: string, flags: readonly string[]): Promise<Seat> {
    const dataDirectory = this.folderOf(name);
    const command = startCommand(['start', '--data-dir', dataDirectory, ...flags]);
    await untilSays(command, /listens on/);
    const seat = { name, address, dataDirectory, command };
    this.seats.set(name, seat);
    this.pids.push(command.child.pid ?? 0);
    return seat;
  }

  /** Lets a new node join: a token made beside a member, one command for the new node. */
  async join(name: string, flags: readonly string[] = [], address = this.newAddress()): Promise<Seat> {
    return this.start(name, address, this.joinFlags(name, address, flags));
  }

  joinFlags(name: string, address: string, flags: readonly string[] = []): string[] {
    const [member] = this.endpoints;
    return [
      ...['--join', member ?? '', '--token', this.token()],
      ...['--node', name, '--address', address, ...flags],
    ];
  }

  /** As `kvorum member token`. */
  token(lifeMs?: number): string {
    const [member] = this.seats.values();
    return makeJoinToken(member?.dataDirectory ?? '', lifeMs);
  }

  /** `kvorum member …`, whatever comes of it. */
  change(...parts: readonly string[]): Promise<CommandResult> {
    return runCommand(['member', ...parts], { environment: { KVORUM_ENDPOINTS: this.endpoints.join() } });
  }

  /** As `change`; throws what it is refused with. */
  async mustChange(...parts: readonly string[]): Promise<void> {
    const { code, stderr } = await this.change(...parts);
    if (code !== 0) throw new Error(`kvorum member ${parts.join(' ')}: ${stderr}`);
  }

  /** SIGTERM or SIGKILL, to its end. */
  async end(name: string, signal: 'SIGTERM' | 'SIGKILL'): Promise<CommandResult | undefined> {
    const seat = this.seats.get(name);
    this.seats.delete(name);
    seat?.command.child.kill(signal);
    return seat?.command.result;
  }

  /** How the process of a node ends that nobody ends. */
  async endsByItself(name: string): Promise<CommandResult | undefined> {
    const seat = this.seats.get(name);
    this.seats.delete(name);
    return seat?.command.result;
  }

  /** The machine is gone, with all that it had. */
  async lose(name: string): Promise<void> {
    await this.end(name, 'SIGKILL');
    rmSync(this.folderOf(name), { recursive: true, force: true });
  }
}

/**
 * Until exactly these vote, run, and have applied what was committed. Digits behind a name that was taken
 * before do not count.
 */
export async function untilVoters(client: KvorumClient, names: readonly string[]): Promise<void> {
  const wanted = [...names].sort().join();
  let last: readonly ClusterMember[] = [];
  const vote = async (): Promise<boolean> => {
    last = await client.members.list();
    const ids = last.filter(({ role }) => role === 'voter').map(({ id }) => id.replace(/\..*/, ''));
    return ids.sort().join() === wanted && last.length === names.length;
  };
  await until(vote, `${wanted} to vote, and nobody else`, () => last);
  // Where writes go on, all of them are never at the same index.
  const committed = Math.max(...(await client.status()).nodes.map(({ commitIndex = 0 }) => commitIndex));
  const follow = async (): Promise<boolean> => {
    const { nodes } = await client.status();
    const isThere = nodes.every(({ reachable, appliedIndex = 0 }) => reachable && appliedIndex >= committed);
    return isThere && nodes.length === names.length;
  };
  await until(follow, `${wanted} to have what was committed`, () => client.status());
}

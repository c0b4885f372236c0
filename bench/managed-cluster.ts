// A cluster of kvorum or etcd that is started, repaired, backed up and restored with the system's own commands.
// All processes share the benchmark's session.

import { writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { assertDefined } from '../src/base/assert.js';
import { startProgram, temporaryDirectory, type RunningCommand } from '../test/e2e/processes.js';
import { until } from '../test/waiting.js';
import { isLeader, servesReads } from './etcd-systems.js';

export interface Member {
  readonly id: string;
  readonly address: string;
  /** Only etcd has a separate address for its peers. */
  readonly peerUrl: string;
  readonly dataDirectory: string;
}

export interface ClusterOptions {
  /** A built tree of kvorum, or the directory of etcd's programs. */
  readonly programDirectory: string;
  /** Two ports for each member that the cluster will ever have. */
  readonly ports: readonly number[];
  /** The time limit of a command, and of the start of a member. */
  readonly timeoutMs: number;
}

export function hasExited({ child }: RunningCommand): boolean {
  return child.exitCode !== null || child.signalCode !== null;
}

function exitError({ child, stderr }: RunningCommand): Error {
  const program = child.spawnargs.slice(0, 5).join(' ');
  return new Error(`${program} exited with ${child.signalCode ?? child.exitCode}: ${stderr().slice(-1_000)}`);
}

/** Returns the output of a command that succeeds. It kills a command that exceeds the time limit. */
export async function outputOf(command: RunningCommand, timeoutMs: number): Promise<string> {
  const timer = setTimeout(() => command.child.kill('SIGKILL'), timeoutMs);
  const { code, stdout } = await command.result;
  clearTimeout(timer);
  if (code !== 0) throw exitError(command);
  return stdout.trim();
}

export abstract class ManagedCluster {
  /** The members that should be running, in the order of their last start. */
  readonly nodes = new Map<Member, RunningCommand>();
  /** The administrative commands that were started, such as a backup. */
  readonly commands: RunningCommand[] = [];
  protected readonly directory = temporaryDirectory();
  readonly backupFile = join(this.directory, 'backup');
  protected readonly options: ClusterOptions;
  private initialMembers: readonly Member[] = [];
  private memberCount = 0;

  constructor(options: ClusterOptions) {
    this.options = options;
  }

  abstract saveBackup(): Promise<void>;
  protected abstract startNode(member: Member, members: readonly Member[]): RunningCommand;
  protected abstract startReplacement(member: Member, lost: Member): Promise<RunningCommand>;
  protected abstract startFromBackup(member: Member): Promise<RunningCommand> | RunningCommand;

  get members(): Member[] {
    return [...this.nodes.keys()];
  }

  get oldestMember(): Member {
    return assertDefined(this.members[0], 'a running member');
  }

  async bootstrap(memberCount = 3): Promise<void> {
    this.initialMembers = Array.from({ length: memberCount }, () => this.createMember());
    await Promise.all(this.initialMembers.map((member) => this.start(member)));
  }

  /** Starts one of the initial members. Like `replace` and `restore`, it resolves at the first linearizable read. */
  start(member: Member): Promise<void> {
    return this.addNode(member, this.startNode(member, this.initialMembers));
  }

  async replace(lost: Member): Promise<void> {
    const member = this.createMember();
    await this.addNode(member, await this.startReplacement(member, lost));
  }

  /** Starts a new cluster of one member from the backup. */
  async restore(): Promise<void> {
    const member = this.createMember();
    await this.addNode(member, await this.startFromBackup(member));
  }

  /** The follower that was started last. */
  async findFollower(): Promise<Member> {
    const newest = assertDefined(this.members.at(-1), 'a running member');
    const isNewestLeader = await isLeader(newest.address).catch(() => false);
    return isNewestLeader ? this.oldestMember : newest;
  }

  async kill(member: Member): Promise<void> {
    const node = this.nodes.get(member);
    this.nodes.delete(member);
    node?.child.kill('SIGKILL');
    await node?.result;
  }

  /** Kills members and deletes their data. */
  async destroy(members: readonly Member[]): Promise<void> {
    await Promise.all(members.map((member) => this.kill(member)));
    for (const { dataDirectory } of members) await rm(dataDirectory, { recursive: true, force: true, maxRetries: 5 });
  }

  assertNodesRun(): void {
    for (const node of this.nodes.values()) if (hasExited(node)) throw exitError(node);
  }

  protected runCommand(command: RunningCommand): Promise<string> {
    this.commands.push(command);
    return outputOf(command, this.options.timeoutMs);
  }

  private createMember(): Member {
    const [port, peerPort] = this.options.ports.slice(2 * this.memberCount);
    const id = `n${++this.memberCount}`;
    const dataDirectory = join(this.directory, id);
    return { id, address: `127.0.0.1:${port}`, peerUrl: `http://127.0.0.1:${peerPort}`, dataDirectory };
  }

  private async addNode(member: Member, node: RunningCommand): Promise<void> {
    this.nodes.set(member, node);
    const { timeoutMs } = this.options;
    for (const endMs = performance.now() + timeoutMs; performance.now() < endMs; await sleep(200)) {
      this.assertNodesRun();
      if (await servesReads(member.address)) return;
    }
    throw new Error(`${member.id} did not serve a read within ${timeoutMs} ms: ${node.stderr().slice(-1_000)}`);
  }
}

export class KvorumCluster extends ManagedCluster {
  async saveBackup(): Promise<void> {
    await this.runCommand(this.spawn('backup', 'save', this.backupFile, '--endpoints', this.oldestMember.address));
  }

  protected startNode(member: Member, members: readonly Member[], ...flags: string[]): RunningCommand {
    const file = join(this.directory, `${member.id}.json`);
    writeFileSync(file, JSON.stringify({ members: members.map(({ id, address }) => ({ id, address })) }));
    return this.spawn('start', '--cluster', file, '--node', member.id, '--data-dir', member.dataDirectory, ...flags);
  }

  protected async startReplacement({ id, address, dataDirectory }: Member, lost: Member): Promise<RunningCommand> {
    const contact = this.oldestMember;
    const token = await this.runCommand(this.spawn('member', 'token', '--data-dir', contact.dataDirectory));
    const identity = ['--node', id, '--address', address, '--data-dir', dataDirectory];
    return this.spawn('start', ...identity, '--join', contact.address, '--replace', lost.id, '--token', token);
  }

  protected startFromBackup(member: Member): RunningCommand {
    return this.startNode(member, [member], '--restore', this.backupFile);
  }

  private spawn(...args: string[]): RunningCommand {
    const { programDirectory, timeoutMs } = this.options;
    const environment = { KVORUM_TIMEOUT: `${timeoutMs}ms` };
    return startProgram(process.execPath, [resolve(programDirectory, 'bin/kvorum.js'), ...args], { environment });
  }
}

export class EtcdCluster extends ManagedCluster {
  async saveBackup(): Promise<void> {
    await this.etcdctl(this.oldestMember, 'snapshot', 'save', this.backupFile);
  }

  protected startNode(member: Member, members: readonly Member[], ...flags: string[]): RunningCommand {
    return startProgram(join(this.options.programDirectory, 'etcd'), [
      ...etcdIdentityFlags(member, members),
      `--listen-client-urls=http://${member.address}`,
      `--advertise-client-urls=http://${member.address}`,
      `--listen-peer-urls=${member.peerUrl}`,
      `--quota-backend-bytes=${2 ** 34}`,
      // With a short log, a new member receives a snapshot, as it does in a cluster of any age.
      '--snapshot-count=10000',
      '--log-level=error',
      ...flags,
    ]);
  }

  protected async startReplacement(member: Member, lost: Member): Promise<RunningCommand> {
    const run = (...args: string[]): Promise<string> => this.etcdctl(this.oldestMember, 'member', ...args);
    // A busy etcd may reject a change, or apply it and report a timeout, so each attempt starts from the list.
    await until(async () => {
      const rows = (await run('list')).split('\n').map((line) => line.split(', '));
      const lostId = rows.find((row) => row.includes(lost.peerUrl))?.[0];
      if (lostId !== undefined) await run('remove', lostId);
      if (!rows.flat().includes(member.peerUrl)) await run('add', member.id, '--peer-urls', member.peerUrl);
      return true;
    }, `etcd to replace ${lost.id}`);
    // The new member exits if the peer that it asks has not applied the change yet.
    for (const peer of this.members) {
      await until(() => servesReads(peer.address), `${peer.id} to apply the membership change`);
    }
    return this.startNode(member, [...this.members, member], '--initial-cluster-state=existing');
  }

  protected async startFromBackup(member: Member): Promise<RunningCommand> {
    await this.etcdctl(member, 'snapshot', 'restore', this.backupFile, ...etcdIdentityFlags(member, [member]));
    return this.startNode(member, [member]);
  }

  private etcdctl({ address }: Member, ...args: string[]): Promise<string> {
    const { programDirectory, timeoutMs } = this.options;
    const flags = [`--endpoints=${address}`, `--command-timeout=${timeoutMs}ms`];
    return this.runCommand(startProgram(join(programDirectory, 'etcdctl'), [...args, ...flags]));
  }
}

function etcdIdentityFlags(member: Member, members: readonly Member[]): string[] {
  return [
    `--name=${member.id}`,
    `--data-dir=${member.dataDirectory}`,
    `--initial-advertise-peer-urls=${member.peerUrl}`,
    `--initial-cluster=${members.map(({ id, peerUrl }) => `${id}=${peerUrl}`).join()}`,
  ];
}

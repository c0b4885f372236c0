// Hosts as network namespaces on one bridge, and the faults between them. This process is the host `app`. It must
// already run in network, mount and PID namespaces of its own, so nothing leads out of them and they end with it.

import assert from 'node:assert/strict';
import { execFile, spawn, type ChildProcessWithoutNullStreams } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';

export const nodeIds = ['n1', 'n2', 'n3'] as const;
export const hosts = [...nodeIds, 'app'] as const;
export type NodeId = (typeof nodeIds)[number];
export type Host = (typeof hosts)[number];

export const ipOf = (host: Host): string => `10.78.0.${hosts.indexOf(host) + 1}`;

const run = promisify(execFile);
const bridgePorts = (some: readonly Host[]): string => `{ ${some.map((host) => `"to-${host}"`).join(', ')} }`;

export class Hosts {
  /** It is in memory, so that a busy disk does not look like a network fault. */
  readonly directory: string;

  constructor(directory: string) {
    this.directory = directory;
  }

  async create(): Promise<void> {
    assert.equal(process.pid, 1, 'the test bed needs namespaces of its own: start it with test/network/run.ts');
    await run('mount', ['-t', 'tmpfs', 'none', this.directory]);
    for (const host of ['hub', ...hosts] as const) {
      const create = host === 'app' ? 'mount --bind /proc/self/ns/net "$0"' : 'unshare --net="$0" true';
      await run('sh', ['-ec', `touch "$0"; ${create}`, this.namespaceOf(host)]);
    }
    await this.shell('hub', 'ip link add bridge0 up type bridge');
    for (const host of hosts) {
      const peer = `name eth0 netns "${this.namespaceOf(host)}"`;
      await this.shell('hub', `ip link add to-${host} up master bridge0 type veth peer ${peer}`);
      // Each packet has one segment, so that the rules see what a wire would carry.
      await this.shell(
        host,
        `ip link set lo up; ip link set eth0 gso_max_segs 1 up; ip address add ${ipOf(host)}/24 dev eth0`,
      );
    }
    await this.shell(
      'hub',
      `nft 'add table bridge faults; add chain bridge faults loss { type filter hook forward priority 0; }'`,
    );
  }

  start(host: Host, program: string, parts: readonly string[]): ChildProcessWithoutNullStreams {
    const env = { PATH: process.env['PATH'], HOME: this.directory };
    return spawn('nsenter', [`--net=${this.namespaceOf(host)}`, program, ...parts], { cwd: this.directory, env });
  }

  /** Drops TCP packets in both directions, without a reset. */
  async dropPackets(one: readonly Host[], other: readonly Host[], percent = 100): Promise<void> {
    const rule = (from: readonly Host[], to: readonly Host[]): string =>
      `add rule bridge faults loss iifname ${bridgePorts(from)} oifname ${bridgePorts(to)} meta l4proto tcp numgen random mod 100 <= ${percent - 1} drop`;
    await this.shell('hub', `nft '${[...new Set([rule(one, other), rule(other, one)])].join('; ')}'`);
  }

  async stopDroppingPackets(): Promise<void> {
    await this.shell('hub', 'nft flush chain bridge faults loss');
  }

  /** Limits each direction of the host's link. `Infinity` removes the limit. */
  async limitRate(host: Host, kilobitsPerSecond: number): Promise<void> {
    const queue =
      kilobitsPerSecond === Infinity ? 'pfifo' : `tbf rate ${kilobitsPerSecond}kbit burst 16k latency 100ms`;
    await this.shell('hub', `tc qdisc replace dev to-${host} root ${queue}`);
    await this.shell(host, `tc qdisc replace dev eth0 root ${queue}`);
  }

  /** Puts `app` behind a firewall that forgets idle connections, and then drops their packets. */
  async addFirewall(idleSeconds: number): Promise<void> {
    const chains = ['input', 'output'].map(
      (hook) => `add chain inet firewall ${hook} { type filter hook ${hook} priority 0; ct state invalid drop; }`,
    );
    await this.shell(
      'app',
      `nft 'add table inet firewall; ${chains.join('; ')}'
      cd /proc/sys/net/netfilter
      echo 0 >nf_conntrack_tcp_loose
      for state in established unacknowledged max_retrans; do echo ${idleSeconds} >nf_conntrack_tcp_timeout_$state; done`,
    );
  }

  private namespaceOf(host: Host | 'hub'): string {
    return join(this.directory, `${host}.net`);
  }

  private async shell(host: Host | 'hub', script: string): Promise<void> {
    await run('nsenter', [`--net=${this.namespaceOf(host)}`, 'sh', '-ec', script]);
  }
}

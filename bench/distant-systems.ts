// Three members of kvorum or of etcd that reach each other through the same delaying proxies. Clients connect directly.

import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { NodeProcess } from '../src/cli/bench/processes.js';
import { findFreePorts } from '../src/local/local-cluster.js';
import { startDelayingProxy } from '../src/local/peer-proxies.js';
import { onCleanup, startProgram, temporaryDirectory } from '../test/e2e/processes.js';
import type { System } from './etcd-systems.js';

const memberIds = ['n1', 'n2', 'n3'];
const addressOf = (port: number): string => `127.0.0.1:${port}`;

/** The addresses at which the members reach these ports. */
function startProxies(ports: readonly number[], roundTripMs: number, bytesPerSecond?: number): Promise<string[]> {
  return Promise.all(
    ports.map(async (port) => {
      if (roundTripMs === 0 && bytesPerSecond === undefined) return addressOf(port);
      const proxy = await startDelayingProxy(port, { roundTripMs, bytesPerSecond });
      onCleanup(() => proxy.close());
      return proxy.address;
    }),
  );
}

function startSystem(name: string, addresses: string[], program: string, argsOf: (index: number) => string[]): System {
  const start = (index: number): NodeProcess => ({
    id: `n${index + 1}`,
    pid: startProgram(program, argsOf(index)).child.pid ?? 0,
  });
  return {
    name,
    addresses,
    processes: memberIds.map((_, index) => start(index)),
    restart(this: System, index) {
      this.processes = this.processes.with(index, start(index));
    },
  };
}

/** `build` is a built tree of any release. */
export async function startDistantKvorum(
  name: string,
  build: string,
  roundTripMs: number,
  bytesPerSecond?: number,
): Promise<System> {
  const directory = temporaryDirectory();
  const ports = await findFreePorts(memberIds.length);
  const addresses = ports.map(addressOf);
  const peerAddresses = await startProxies(ports, roundTripMs, bytesPerSecond);
  const file = join(directory, 'cluster.json');
  writeFileSync(file, JSON.stringify({ members: memberIds.map((id, at) => ({ id, address: peerAddresses[at] })) }));
  return startSystem(name, addresses, process.execPath, (at) => [
    ...[resolve(build, 'bin/kvorum.js'), 'start', '--cluster', file, '--node', `${memberIds[at]}`],
    ...['--listen', `${addresses[at]}`, '--data-dir', join(directory, `${at}`), '--log-level', 'error'],
  ]);
}

export async function startDistantEtcd(roundTripMs: number): Promise<System> {
  const download = fileURLToPath(new URL('./etcd/download.sh', import.meta.url));
  const program = join(process.env['ETCD_BIN'] ?? execFileSync(download, { encoding: 'utf8' }).trim(), 'etcd');
  const version = /Version: (\S+)/.exec(execFileSync(program, ['--version'], { encoding: 'utf8' }))?.[1];
  const directory = temporaryDirectory();
  const ports = await findFreePorts(2 * memberIds.length);
  const addresses = ports.slice(0, memberIds.length).map(addressOf);
  const peerPorts = ports.slice(memberIds.length);
  const peerAddresses = await startProxies(peerPorts, roundTripMs);
  const members = memberIds.map((id, at) => `${id}=http://${peerAddresses[at]}`).join();
  return startSystem(`etcd ${version}`, addresses, program, (at) => [
    ...['--name', `${memberIds[at]}`, '--data-dir', join(directory, `${at}`), '--initial-cluster', members],
    ...['--listen-client-urls', `http://${addresses[at]}`, '--advertise-client-urls', `http://${addresses[at]}`],
    ...['--listen-peer-urls', `http://127.0.0.1:${peerPorts[at]}`],
    ...['--initial-advertise-peer-urls', `http://${peerAddresses[at]}`, '--logger', 'zap', '--log-level', 'error'],
  ]);
}

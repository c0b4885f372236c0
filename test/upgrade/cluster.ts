// A cluster of real processes in which each node can run a different build.

import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { startDelayingProxy } from '../../src/local/peer-proxies.js';
import { onCleanup, startProgram, temporaryDirectory, type RunningCommand } from '../e2e/processes.js';

export class MixedCluster {
  readonly endpoints: readonly string[];
  private readonly ports: readonly number[];
  private readonly directory = temporaryDirectory();
  private readonly file = join(this.directory, 'cluster.json');
  private readonly nodes = new Map<string, RunningCommand>();

  /** The nodes listen on `ports`. Members and clients reach them at `endpoints`, by default directly. */
  constructor(ports: readonly number[], endpoints = ports.map((port) => `127.0.0.1:${port}`), settings: object = {}) {
    this.ports = ports;
    this.endpoints = endpoints;
    const members = this.endpoints.map((address, index) => ({ id: `n${index + 1}`, address }));
    writeFileSync(this.file, JSON.stringify({ members, wal: { segmentBytes: 1_048_576 }, ...settings }));
  }

  /** A cluster whose members are `roundTripMs` away from each other and from the clients. */
  static async atDistance(ports: readonly number[], roundTripMs: number): Promise<MixedCluster> {
    const proxies = await Promise.all(ports.map((port) => startDelayingProxy(port, { roundTripMs })));
    for (const proxy of proxies) onCleanup(() => proxy.close());
    return new MixedCluster(
      ports,
      proxies.map(({ address }) => address),
    );
  }

  get ids(): string[] {
    return this.endpoints.map((_, index) => `n${index + 1}`);
  }

  start(id: string, build: string, environment: Readonly<Record<string, string>> = {}): RunningCommand {
    const flags = ['--cluster', this.file, '--node', id, '--data-dir', join(this.directory, id)];
    const listenAddress = `127.0.0.1:${this.ports[this.ids.indexOf(id)]}`;
    if (!this.endpoints.includes(listenAddress)) flags.push('--listen', listenAddress);
    const node = startProgram(process.execPath, [join(build, 'bin/kvorum.js'), 'start', ...flags], { environment });
    this.nodes.set(id, node);
    return node;
  }

  async stop(id: string): Promise<void> {
    const node = this.nodes.get(id);
    node?.child.kill('SIGTERM');
    const result = await node?.result;
    const lastLines = result?.stderr.trimEnd().split('\n').slice(-5).reverse().join('\n');
    assert.equal(
      result?.code,
      0,
      `${id} ended with ${result?.signal ?? result?.code}; newest lines first: ${lastLines}`,
    );
  }

  async replace(id: string, build: string): Promise<void> {
    await this.stop(id);
    this.start(id, build);
  }
}

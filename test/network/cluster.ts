// Three nodes with mutual TLS and access control, each on its own host.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type * as Client from '../../src/client/index.js';
import { caOf, issued, type TestLeaf } from '../certificates/helpers.js';
import { until } from '../waiting.js';
import { ipOf, nodeIds, type Hosts, type NodeId } from './hosts.js';

export const addressOf = (node: NodeId): string => `${ipOf(node)}:7401`;

export class Cluster {
  readonly hosts: Hosts;
  /** The last output of each node. */
  readonly logs = new Map<NodeId, string>();
  private readonly ca = caOf();
  readonly user = issued(this.ca, 'user/app');
  readonly otherUser = issued(this.ca, 'user/other');
  private readonly build: string;

  /** `build` is the built clone that supplies the nodes and the native client. */
  constructor(hosts: Hosts, build: string) {
    this.hosts = hosts;
    this.build = build;
  }

  /** Resolves when the nodes have a leader. */
  async start(): Promise<void> {
    const { directory } = this.hosts;
    const members = nodeIds.map((id) => ({ id, address: addressOf(id) }));
    const config = { name: 'shop', tls: { folder: directory }, members, wal: { segmentBytes: 4 * 1_048_576 } };
    writeFileSync(join(directory, 'cluster.json'), JSON.stringify(config));
    writeFileSync(join(directory, 'ca.crt'), this.ca.pem);
    this.save('user', this.user);
    for (const id of nodeIds) {
      this.save(`node-${id}`, issued(this.ca, `node/${id}`, { hosts: [ipOf(id)] }));
      const node = this.startCommand(id, ['start', '--cluster', 'cluster.json', '--node', id, '--data-dir', id]);
      for (const output of [node.stdout, node.stderr])
        output.on('data', (chunk) => this.logs.set(id, `${this.logs.get(id) ?? ''}${String(chunk)}`.slice(-3_000)));
    }
    await this.findLeader();
    const client = await this.connect();
    for (const name of ['app', 'other']) await client.access.putUser({ name, roles: ['root'] });
    await client.access.enable();
    await client.close();
  }

  async connect(): Promise<Client.KvorumClient> {
    const { connect } = (await import(pathToFileURL(join(this.build, 'dist/client/index.js')).href)) as typeof Client;
    return connect({ endpoints: nodeIds.map(addressOf), tls: this.user, timeoutMs: 90_000 });
  }

  /** Waits until all nodes respond, and one of them leads. */
  async findLeader(): Promise<NodeId> {
    const client = await this.connect();
    const leader = await until(async () => {
      const { leader, nodes } = await client.status();
      return nodes.every(({ reachable }) => reachable) && nodeIds.find((id) => id === leader);
    }, 'a leader');
    await client.close();
    return leader;
  }

  /** Writes a key from a node's host, which works while `app` is cut off. */
  async putFromInside(key: string): Promise<void> {
    const tls = ['--ca', 'ca.crt', '--cert', 'user.crt', '--key', 'user.key'];
    const command = this.startCommand('n1', ['put', key, 'v', '--endpoints', addressOf('n1'), ...tls]);
    assert.deepEqual(await once(command, 'exit'), [0, null]);
  }

  private startCommand(host: NodeId, parts: readonly string[]): ReturnType<Hosts['start']> {
    return this.hosts.start(host, process.execPath, [join(this.build, 'bin/kvorum.js'), ...parts]);
  }

  private save(name: string, { cert, key }: TestLeaf): void {
    writeFileSync(join(this.hosts.directory, `${name}.crt`), cert);
    writeFileSync(join(this.hosts.directory, `${name}.key`), key, { mode: 0o600 });
  }
}

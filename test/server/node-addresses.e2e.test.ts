// Node addresses: a listen address that differs from the advertised one, members that move one at a time
// while the cluster serves, and invalid cluster files.

import { writeFileSync } from 'node:fs';
import { createServer, connect as connectSocket, type AddressInfo } from 'node:net';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { freePorts } from '../ports.js';
import { until } from '../waiting.js';
import {
  connectTo,
  cleanUpAll,
  onCleanup,
  runCommand,
  startCommand,
  temporaryDirectory,
  untilPrints,
  type RunningCommand,
} from '../e2e/processes.js';

afterEach(cleanUpAll);

interface RunningNode {
  readonly id: string;
  address: string;
  listen?: string;
  command?: RunningCommand;
}

const local = (port: number): string => `127.0.0.1:${port}`;

class Cluster {
  readonly seats: RunningNode[];
  readonly file: string;
  private readonly directory = temporaryDirectory();

  constructor(runningNodes: RunningNode[]) {
    this.seats = runningNodes;
    this.file = join(this.directory, 'cluster.json');
    this.write();
  }

  write(change: Record<string, unknown> = {}): void {
    const members = this.seats.map(({ id, address, listen }) => ({ id, address, listen }));
    writeFileSync(this.file, JSON.stringify({ members, ...change }));
  }

  async start(runningNode: RunningNode, flags: readonly string[] = []): Promise<void> {
    const places = [
      '--cluster',
      this.file,
      '--node',
      runningNode.id,
      '--data-dir',
      join(this.directory, runningNode.id),
    ];
    runningNode.command = startCommand(['start', ...places, ...flags]);
    await untilPrints(runningNode.command, /listens on/);
  }

  async startAll(): Promise<void> {
    for (const runningNode of this.seats) await this.start(runningNode);
  }

  /** Signals a node to reload its files, and waits until it has. */
  async reload({ command }: RunningNode, event = 'clusterFileRead'): Promise<void> {
    if (command === undefined) throw new Error('the node does not run');
    const count = (): number => command.stderr().split(`"event":"${event}"`).length;
    const before = count();
    command.child.kill('SIGHUP');
    await until(
      () => count() > before,
      `another ${event}`,
      () => command.stderr(),
    );
  }
}

/** Forwards one port to another, like a container's published port. */
async function forward(to: number): Promise<number> {
  const server = createServer((near) => {
    const far = connectSocket(to, '127.0.0.1');
    near.on('error', () => far.destroy()).pipe(far);
    far.on('error', () => near.destroy()).pipe(near);
    onCleanup(() => near.destroy());
    onCleanup(() => far.destroy());
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  onCleanup(() => server.close());
  return (server.address() as AddressInfo).port;
}

test('nodes bind to the listen address and are reached at the advertised address', async () => {
  const ports = await freePorts(3);
  const published = await Promise.all(ports.map(forward));
  const cluster = new Cluster(
    ports.map((port, i) => ({ id: `n${i + 1}`, address: local(published[i] ?? 0), listen: local(port) })),
  );
  await cluster.startAll();
  const [first] = cluster.seats;
  expect(first?.command?.stdout()).toContain(`listens on ${first?.listen}, advertised as ${first?.address}`);
  const client = await connectTo([local(published[0] ?? 0)]);
  await client.put('a', '1');
  const { nodes } = await client.status();
  expect(nodes.map((node) => node.address)).toEqual(published.map(local));
});

test('members move one after the other while the cluster serves', async () => {
  const ports = await freePorts(6);
  const cluster = new Cluster([1, 2, 3].map((n) => ({ id: `n${n}`, address: local(ports[n - 1] ?? 0) })));
  await cluster.startAll();
  const client = await connectTo(ports.map(local));
  for (const [i, runningNode] of cluster.seats.entries()) {
    await client.put('before', runningNode.id);
    runningNode.command?.child.kill('SIGTERM');
    expect((await runningNode.command?.result)?.code).toBe(0);
    runningNode.address = local(ports[3 + i] ?? 0);
    cluster.write();
    for (const other of cluster.seats) if (other !== runningNode) await cluster.reload(other);
    await cluster.start(runningNode);
    await client.put('after', runningNode.id);
    // Move the next node only when all three are reachable at their current addresses. Nothing is written
    // meanwhile, because followers learn of a commit slightly later.
    const poll = async (): Promise<boolean> => {
      const { nodes } = await client.status();
      const applied = nodes.map((node) => (node.reachable ? (node.appliedIndex ?? -1) : -1));
      const isAt = nodes.every(({ id, address }) => cluster.seats.some((s) => s.id === id && s.address === address));
      return isAt && Math.min(...applied) > 0 && new Set(applied).size === 1;
    };
    await until(poll, `all of them after ${runningNode.id} has moved`, () => client.status());
  }
  expect((await client.get('after'))?.text()).toBe('n3');
});

test('a node with an outdated cluster file reports the moved member and both addresses', async () => {
  const ports = await freePorts(4);
  const cluster = new Cluster([1, 2, 3].map((n) => ({ id: `n${n}`, address: local(ports[n - 1] ?? 0) })));
  await cluster.startAll();
  const [first, , third] = cluster.seats as [RunningNode, RunningNode, RunningNode];
  const client = await connectTo([first.address]);
  const { revision } = await client.put('a', '1');
  // Two nodes suffice for a put, so the third may not have finished bootstrap yet.
  await until(
    async () => (await client.status()).nodes.find(({ id }) => id === 'n3')?.revision === revision,
    'n3 to have the put',
  );
  third.command?.child.kill('SIGTERM');
  await third.command?.result;
  const before = third.address;
  third.address = local(ports[3] ?? 0);
  cluster.write();
  await cluster.start(third);
  const args = `node n3 is unreachable at ${before}, but connects from 127.0.0.1`;
  const warningsOf = async (): Promise<string> =>
    (await client.status()).nodes.find(({ id }) => id === 'n1')?.trouble ?? '';
  await until(async () => (await warningsOf()).includes(args), args, warningsOf);
  await until(() => first.command?.stderr().includes('"event":"memberElsewhere"'), 'its line in the log');
  await cluster.reload(first);
  await until(async () => !(await warningsOf()).includes('n3'), 'n3 is reached', warningsOf);
});

test('reloading an invalid cluster file changes nothing and logs the reason', async () => {
  const ports = await freePorts(1);
  const cluster = new Cluster([{ id: 'n1', address: local(ports[0] ?? 0) }]);
  await cluster.startAll();
  const [runningNode] = cluster.seats as [RunningNode];
  const client = await connectTo([runningNode.address]);
  writeFileSync(cluster.file, '{ "members": [');
  await cluster.reload(runningNode, 'clusterFileRefused');
  cluster.seats.push({ id: 'n2', address: 'localhost:1' });
  cluster.write();
  await cluster.reload(runningNode, 'clusterFileRefused');
  expect(runningNode.command?.stderr()).toContain('can only change member addresses');
  cluster.seats.pop();
  cluster.write({ limits: { streamsMax: 7 } });
  await cluster.reload(runningNode, 'settingsNeedRestart');
  expect(runningNode.command?.stderr()).toContain('"settings":["limits.connectionStreamsMax","limits.streamsMax"]');
  cluster.write({ name: 'shop', tls: {} });
  await cluster.reload(runningNode, 'settingsNeedRestart');
  expect(runningNode.command?.stderr()).toContain('"settings":["name","tls"]');
  await client.put('a', '1');
});

test('an invalid listen address is rejected with a clear error', async () => {
  const cluster = new Cluster([{ id: 'n1', address: 'localhost:7' }]);
  const places = ['--cluster', cluster.file, '--node', 'n1', '--data-dir', temporaryDirectory()];
  const { code, stderr } = await runCommand(['start', ...places, '--listen', '7401']);
  expect(code, stderr).toBe(2);
  expect(stderr).toContain('listen must be host:port, not "7401"');
});

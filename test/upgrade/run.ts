// npm run upgrade -- <commit>: a cluster of that commit becomes one of today, node by node, while clients of
// both count. Before the level is raised an old node may come back, and nothing new is taken; afterwards the
// other way round. Ends with 0 when all of it holds.

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { freePorts } from '../../src/cli/local-cluster.js';
import { KvorumError, type connect, type KvorumClient } from '../../src/client/index.js';
import { commandLevels } from '../../src/kv/format-level.js';
import { root } from '../e2e/pages.js';
import {
  endAll,
  onEnd,
  startProgram,
  temporaryFolder,
  untilSays,
  type RunningCommand,
} from '../e2e/processes.js';
import { patienceMs, until } from '../waiting.js';
import { packageOf } from './builds.js';

const [given] = process.argv.slice(2);
if (given === undefined) {
  console.error('npm run upgrade -- <commit>: name the commit of the earlier version');
  process.exit(2);
}
const commit = execFileSync('git', ['rev-parse', '--short', given], { cwd: root }).toString().trim();

class Cluster {
  readonly endpoints: readonly string[];
  private readonly folder = temporaryFolder();
  private readonly file = join(this.folder, 'cluster.json');
  private readonly nodes = new Map<string, RunningCommand>();

  constructor(ports: readonly number[]) {
    this.endpoints = ports.map((port) => `127.0.0.1:${port}`);
    const members = this.endpoints.map((address, index) => ({ id: `n${index + 1}`, address }));
    writeFileSync(this.file, JSON.stringify({ members }));
  }

  get ids(): string[] {
    return this.endpoints.map((_, index) => `n${index + 1}`);
  }

  start(id: string, build: string): RunningCommand {
    const flags = ['--cluster', this.file, '--node', id, '--data-dir', join(this.folder, id)];
    const node = startProgram(process.execPath, [join(build, 'bin/kvorum.js'), 'start', ...flags]);
    this.nodes.set(id, node);
    return node;
  }

  async stop(id: string): Promise<void> {
    const node = this.nodes.get(id);
    node?.child.kill('SIGTERM');
    assert.equal((await node?.result)?.code, 0, `${id} did not end well: ${node?.stderr().slice(-1_000)}`);
  }

  async replace(id: string, build: string): Promise<void> {
    await this.stop(id);
    this.start(id, build);
  }
}

/** Counts by `update`, one after the other, until it is stopped: exactly once, whatever happens meanwhile. */
class Counter {
  private readonly client: KvorumClient;
  private readonly key: string;
  private stopped = false;
  private readonly ended: Promise<number>;

  constructor(client: KvorumClient, key: string) {
    this.client = client;
    this.key = key;
    this.ended = this.run();
    // `stop` tells of it.
    this.ended.catch(() => undefined);
  }

  async stop(): Promise<void> {
    this.stopped = true;
    const counted = await this.ended;
    const found = Number((await this.client.get(this.key))?.text());
    assert.equal(found, counted, `${this.key} is ${found} after ${counted} counts`);
    console.log(`${this.key}: ${counted} counts, each once`);
  }

  private async run(): Promise<number> {
    let counted = 0;
    while (!this.stopped) {
      await this.client.update(this.key, (entry) => String(Number(entry?.text() ?? 0) + 1));
      counted++;
    }
    return counted;
  }
}

/** Until all run and know the same: the next one may be stopped. */
async function untilWhole(client: KvorumClient, count: number): Promise<void> {
  const look = async (): Promise<boolean> => {
    const { nodes, leader } = await client.status();
    const terms = new Set(nodes.map((node) => (node.reachable ? node.term : undefined)));
    return leader !== undefined && nodes.length === count && terms.size === 1 && !terms.has(undefined);
  };
  await until(look, 'all nodes to be there');
}

async function clientOf(build: string, endpoints: readonly string[]): Promise<KvorumClient> {
  const library = (await import(pathToFileURL(join(build, 'dist/client/index.js')).href)) as {
    readonly connect: typeof connect;
  };
  const client = await library.connect({ endpoints, timeoutMs: patienceMs });
  onEnd(() => client.close());
  return client;
}

/** Something that is taken from a format level on. */
interface Probe {
  readonly name: string;
  readonly level: number;
  readonly ask: (kv: KvorumClient) => Promise<unknown>;
  /** How it fails where it is known: it names a lease or a lock that is not there. */
  readonly code?: string;
}

const probes: readonly Probe[] = [
  {
    name: 'txn',
    level: commandLevels.transaction,
    ask: (kv) => kv.txn({ success: [{ put: 'new', value: '1' }] }),
  },
  { name: 'compact', level: commandLevels.compact, ask: (kv) => kv.compact(1) },
  { name: 'grantLease', level: commandLevels.grantLease, ask: (kv) => kv.grantLease({ ttlMs: 1_000 }) },
  {
    name: 'keepLease',
    level: commandLevels.keepLeases,
    ask: (kv) => kv.keepLease(7),
    code: 'LEASE_NOT_FOUND',
  },
  {
    name: 'revokeLease',
    level: commandLevels.revokeLease,
    ask: (kv) => kv.revokeLease(7),
    code: 'LEASE_NOT_FOUND',
  },
  {
    name: 'put under a lease',
    level: commandLevels.putWithLease,
    ask: (kv) => kv.put('new', '1', { lease: 7 }),
    code: 'LEASE_NOT_FOUND',
  },
  {
    name: 'guard',
    level: commandLevels.guard,
    ask: (kv) => kv.put('new', '1', { guard: { key: 'none', token: 1 } }),
    code: 'GUARD_FAILED',
  },
  {
    name: 'lock',
    level: commandLevels.guard,
    ask: (kv) => kv.withLock('lock', (guard) => kv.put('new', '1', { guard })),
  },
];
const isUnsupported = (error: unknown): boolean => KvorumError.is(error, 'UNSUPPORTED');

try {
  console.log(`packing ${commit}, and the files as they are`);
  const [earlier, today] = [packageOf(commit), packageOf(undefined)];
  const cluster = new Cluster(await freePorts(3));
  const { endpoints, ids } = cluster;
  for (const id of ids) cluster.start(id, earlier);
  const old = await clientOf(earlier, endpoints);
  const kv = await clientOf(today, endpoints);
  await untilWhole(kv, 3);
  const { formatLevel } = (await kv.status()).nodes[0] ?? {};
  const lacking = probes.filter(({ level }) => level > (formatLevel ?? 0));
  const counters = [
    new Counter(old, 'counted by the earlier client'),
    new Counter(kv, "counted by today's client"),
  ];

  for (const id of ids) {
    await cluster.replace(id, today);
    await untilWhole(kv, 3);
    console.log(`${id} is of today`);
    for (const { name, ask } of lacking) await assert.rejects(ask(kv), isUnsupported, `${name} is refused`);
  }
  await cluster.replace('n1', earlier);
  await untilWhole(kv, 3);
  await cluster.replace('n1', today);
  await untilWhole(kv, 3);
  console.log(`a node went back to ${commit}, and forward again`);

  const { nodes } = await kv.status();
  const level = Math.min(...nodes.map((node) => node.formatLevelMax ?? 0));
  assert.ok(level > (formatLevel ?? 0), `both versions know no more than format level ${level}`);
  await kv.raiseFormat(level);
  for (const { ask, code } of probes)
    await (code === undefined ? ask(kv) : assert.rejects(ask(kv), { code }));
  const names = lacking.map(({ name }) => name).join(', ') || 'none of what is asked here';
  console.log(`raised from format level ${formatLevel} to ${level}; refused before, taken now: ${names}`);
  for (const counter of counters) await counter.stop();

  await cluster.stop('n2');
  const refused = cluster.start('n2', earlier);
  await untilSays(refused, /format/i);
  assert.notEqual((await refused.result).code, 0);
  const lastLine = refused.stderr().trim().split('\n').at(-1) ?? '';
  console.log(`a node of ${commit} does not start any more: ${lastLine}`);
  cluster.start('n2', today);
  await untilWhole(kv, 3);
  console.log('all of it holds');
} finally {
  await endAll();
}

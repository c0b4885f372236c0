// The nodes of a sweep, and the data that each point starts from.

import { cpSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect, type Kvorum } from '../../../src/client/index.js';
import { nodeEnvironment } from '../../../src/local/node-environment.js';
import { openDatabase } from '../../../src/storage/leveldb/database.js';
import { markStoreSnapshotSafe } from '../../../src/storage/leveldb/gate-marker.js';
import { onCleanup, startCommand, temporaryDirectory, type RunningCommand } from '../../e2e/processes.js';
import { freePorts } from '../../ports.js';
import { until, waitTimeoutMs } from '../../waiting.js';
import { keyFor, Model, type Write } from './model.js';

const mebibyte = 1_048_576;

export interface FixtureSize {
  /** A multiple of ten. */
  readonly keyCount: number;
  /** The size of a log segment and of a snapshot's chunk. The keys take several times as much. */
  readonly unitBytes: number;
}

/** Fills several tables. */
export const largeSize: FixtureSize = { keyCount: 1_000, unitBytes: mebibyte };
/** For operations that make a call for each key. */
export const smallSize: FixtureSize = { keyCount: 50, unitBytes: mebibyte / 16 };

/** The log is short, so that the store is the only copy of the data and a lagging member needs a snapshot. */
const settingsFor = ({ unitBytes }: FixtureSize) => ({
  wal: { segmentBytes: unitBytes },
  snapshot: { logBytesMax: Math.max(unitBytes / 2, mebibyte / 16), chunkBytes: unitBytes },
  store: { groupIntervalMs: 100 },
  scrub: { intervalMs: 0 },
  raft: { startElectionMsMin: 20 },
});

export class Nodes {
  /** Holds one data directory per node. */
  readonly directory = join(temporaryDirectory(), 'data');
  readonly ports: readonly number[];
  readonly ids: readonly string[];
  readonly processes = new Map<string, RunningCommand>();
  private readonly clients: Kvorum[] = [];
  /** A sweep starts thousands of nodes, and each would otherwise compile the CLI. No fault applies to this directory. */
  private readonly compileCache = temporaryDirectory();

  constructor(ports: readonly number[], size: FixtureSize) {
    this.ports = ports;
    this.ids = ports.map((_, at) => `n${at + 1}`);
    const members = this.ids.map((id) => ({ id, address: this.addressOf(id) }));
    mkdirSync(this.directory);
    writeFileSync(`${this.directory}.json`, JSON.stringify({ members, ...settingsFor(size) }));
    onCleanup(() => this.closeClients());
  }

  start(id: string, environment: Readonly<Record<string, string>> = {}): void {
    const flags = ['--cluster', `${this.directory}.json`, '--data-dir', join(this.directory, id)];
    // Without `nodeEnvironment`, the process would start a second time to set those variables.
    const fastStart = { ...nodeEnvironment(process.env), NODE_COMPILE_CACHE: this.compileCache };
    const options = { environment: { ...fastStart, ...environment } };
    this.processes.set(id, startCommand(['start', '--node', id, ...flags], options));
  }

  hasExited(id: string): boolean {
    const child = this.processes.get(id)?.child;
    return (child?.exitCode ?? child?.signalCode ?? null) !== null;
  }

  /** Waits until the nodes are ready, or one has exited. */
  async untilReady(ids = this.ids): Promise<void> {
    const output = (): unknown => ids.map((id) => this.processes.get(id)?.stderr());
    for (const id of ids) {
      const isReady = async (): Promise<boolean> => {
        if (ids.some((each) => this.hasExited(each))) return true;
        // A node that has logged nothing is still loading, and refused requests would only take CPU time from it.
        if (this.processes.get(id)?.stderr() === '') return false;
        return (await fetch(`http://${this.addressOf(id)}/readyz`)).ok;
      };
      await until(isReady, `${id} to be ready`, output);
    }
  }

  async connect(ids = this.ids): Promise<Kvorum> {
    const endpoints = ids.map((id) => this.addressOf(id));
    const client = await connect({ endpoints, lazy: true, timeoutMs: waitTimeoutMs });
    this.clients.push(client);
    return client;
  }

  async stop(signal: NodeJS.Signals, ids = this.ids): Promise<void> {
    const closed = this.closeClients();
    for (const id of ids) this.processes.get(id)?.child.kill(signal);
    for (const id of ids) await this.processes.get(id)?.result;
    await closed;
  }

  /** Replaces the data of the stopped nodes. */
  reset(from: Nodes): void {
    rmSync(this.directory, { recursive: true });
    cpSync(from.directory, this.directory, { recursive: true });
    this.processes.clear();
  }

  private addressOf(id: string): string {
    return `127.0.0.1:${this.ports[this.ids.indexOf(id)]}`;
  }

  private async closeClients(): Promise<void> {
    await Promise.all(this.clients.splice(0).map((client) => client.close()));
  }
}

export interface Fixture {
  readonly nodes: Nodes;
  readonly model: Model;
}

export const writesFrom = (first: number, count: number, step: number, value?: string): Write[] =>
  Array.from({ length: count }, (_, at) => [keyFor(first + at * step), value] as Write);

/**
 * Creates stopped nodes whose stores have several tables, with newer changes in LevelDB's logs. The third of three
 * nodes has none of the writes.
 */
export async function createFixture(nodeCount: 1 | 3, size: FixtureSize): Promise<Fixture> {
  const nodes = new Nodes(await freePorts(nodeCount), size);
  const tenth = size.keyCount / 10;
  const model = new Model();
  const writers = nodes.ids.slice(0, 2);
  for (const id of nodes.ids) nodes.start(id);
  await nodes.untilReady();
  await nodes.stop('SIGTERM', nodes.ids.slice(2));
  let kv = await nodes.connect(writers);
  for (let at = 0; at < 10; at++) await model.write(kv, writesFrom(at * tenth, tenth, 1, 'first'));
  await nodes.stop('SIGTERM');
  for (const id of writers) await splitIntoTables(join(nodes.directory, id, 'db'));
  for (const id of writers) nodes.start(id);
  kv = await nodes.connect(writers);
  await model.write(kv, writesFrom(0, 11, Math.floor(0.97 * tenth), 'second'));
  await model.write(kv, writesFrom(Math.floor(tenth / 2), 10, tenth));
  await model.write(kv, writesFrom(1, 1, 1, 'third'));
  await nodes.stop('SIGTERM');
  return { nodes, model };
}

/** Moves a store's records into small tables below level 0, which LevelDB opens only when they are read. */
async function splitIntoTables(store: string): Promise<void> {
  for (const directory of [store, join(store, 'history')]) {
    const database = await openDatabase(directory, { compression: false, maxFileSize: mebibyte });
    await database.compactRange(Buffer.of(0), Buffer.of(255));
    await database.close();
  }
  await markStoreSnapshotSafe(store);
}

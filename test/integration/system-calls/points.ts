// Fails the n-th system call of real nodes during an operation, and compares the outcome with a model. Every
// response must be right or an error. A node may stop cleanly, except for a lack of descriptors once it runs.
// After a restart, every acknowledged write must be there.

import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect } from 'vitest';
import { exitCodes } from '../../../src/cli/terminal/exit-codes.js';
import { KvorumError, type Kvorum } from '../../../src/client/index.js';
import { temporaryDirectory } from '../../e2e/processes.js';
import { freePorts } from '../../ports.js';
import { until } from '../../waiting.js';
import { buildLibrary, Injector, type Point } from './injector.js';
import type { Model } from './model.js';
import { createFixture, largeSize, Nodes, smallSize, writesFrom, type Fixture, type FixtureSize } from './nodes.js';

interface Operation {
  /** Set for operations of three nodes: those whose calls fail. */
  readonly faulty?: readonly string[];
  /** The data of three nodes. Default: large. */
  readonly size?: FixtureSize;
  /** Counts only the calls on paths that contain this. */
  readonly pathPart?: string;
  /** The calls of the last node's start count too. */
  readonly includesStart?: boolean;
  /** The store exceeds the memory that the node sees, so LevelDB reads tables with `pread` instead of mapping them. */
  readonly isUnmapped?: boolean;
  run(model: Model, kv: Kvorum, nodes: Nodes): Promise<void>;
}

/** A linearizable read from the lagging member, which it can serve only after it has installed a snapshot. */
async function catchUp(model: Model, _: Kvorum, nodes: Nodes): Promise<void> {
  await nodes.untilReady();
  // After an exit, the read would only wait for its timeout.
  if (!nodes.ids.some((id) => nodes.hasExited(id))) await model.checkRange(await nodes.connect(['n3']));
}

const mappedOperations = {
  get: { run: (model, kv) => model.checkGets(kv) },
  range: { run: (model, kv) => model.checkRange(kv, { limit: 900 }) },
  'reverse range': { run: (model, kv) => model.checkRange(kv, { reverse: true, limit: 900 }) },
  count: { run: (model, kv) => model.checkCount(kv) },
  watch: { run: (model, kv) => model.checkWatch(kv) },
  backup: { run: (model, kv) => model.checkBackup(kv) },
  write: {
    async run(model, kv) {
      await model.write(kv, writesFrom(2, 1, 1, 'put'));
      await model.write(kv, [...writesFrom(3, 5, 100), ...writesFrom(504, 5, 100, 'txn')]);
    },
  },
  // More than LevelDB's write buffer for history, so that it writes a table and the node starts log segments.
  'bulk write': {
    async run(model, kv) {
      for (let at = 0; at < 6; at++) await model.write(kv, writesFrom(at, 1, 1, `${at}`.repeat(900_000)));
      // A backup waits until the store has all writes. The next batch then meets a failed compaction.
      (await kv.backup()).close();
      await model.write(kv, writesFrom(7, 1, 1, 'after'));
      await model.checkGets(kv);
    },
  },
  'garbage collection': {
    async run(model, kv, nodes) {
      const before = historyLogBytes(nodes);
      model.compacted = model.revision - 1;
      await kv.compact(model.compacted);
      await until(() => nodes.hasExited('n1') || historyLogBytes(nodes) > before, 'the removal of history');
    },
  },
  restart: { includesStart: true, run: (model, kv) => model.checkGets(kv) },
  'log recovery': { includesStart: true, pathPart: '.log', run: (model, kv) => model.checkGets(kv) },
  'snapshot sending': { faulty: ['n1', 'n2'], pathPart: '.ldb', run: catchUp },
  'snapshot receiving': { faulty: ['n3'], size: smallSize, pathPart: '-2', run: catchUp },
} satisfies Record<string, Operation>;

const unmapped = (operation: Operation): Operation => ({ ...operation, isUnmapped: true, pathPart: '.ldb' });

export const operations = {
  ...mappedOperations,
  'unmapped get': unmapped(mappedOperations.get),
  'unmapped range': unmapped(mappedOperations.range),
  'unmapped reverse range': unmapped(mappedOperations['reverse range']),
  'unmapped count': unmapped(mappedOperations.count),
  'unmapped backup': unmapped(mappedOperations.backup),
  'unmapped write': unmapped(mappedOperations.write),
};

const smallMachineEnvironment = { NODE_OPTIONS: `--import=${new URL('small-machine.js', import.meta.url).href}` };

function historyLogBytes({ directory }: Nodes): number {
  const history = join(directory, 'n1/db/history');
  const logs = readdirSync(history).filter((name) => name.endsWith('.log'));
  return logs.reduce((bytes, name) => bytes + statSync(join(history, name)).size, 0);
}

export interface Rig {
  readonly fixture: Fixture;
  readonly nodes: Nodes;
  readonly library: string;
}

/** Registers a hook that builds the library and one node's data, and returns a function that creates rigs from them. */
export function prepareRigs(compiler: string): (operation: Operation) => Promise<Rig> {
  let library: string;
  let single: Fixture;
  beforeAll(async () => {
    library = buildLibrary(compiler, temporaryDirectory());
    single = await createFixture(1, largeSize);
  });
  return async ({ faulty, size = largeSize }) => {
    const fixture = faulty === undefined ? single : await createFixture(3, size);
    // The members of a cluster keep their addresses.
    const nodes = new Nodes(faulty === undefined ? await freePorts(1) : fixture.nodes.ports, size);
    return { fixture, nodes, library };
  };
}

/** Runs one point, from the fixture's data. */
export async function runPoint(
  { fixture, nodes, library }: Rig,
  operation: Operation,
  point: Point,
): Promise<Injector> {
  const { faulty = ['n1'], includesStart = false, pathPart = '' } = operation;
  const model = fixture.model.copy();
  nodes.reset(fixture.nodes);
  const injector = new Injector(library, nodes.directory);
  const environment = { ...injector.environment, ...(operation.isUnmapped && smallMachineEnvironment) };
  const start = (id: string): void => nodes.start(id, faulty.includes(id) ? environment : {});
  const first = includesStart ? [] : nodes.ids.slice(0, 2);
  try {
    first.forEach(start);
    await nodes.untilReady(first);
    injector.arm({ pathPart, ...point });
    nodes.ids.slice(first.length).forEach(start);
    await nodes.untilReady(nodes.ids.slice(0, 2));
    const wasRunning = !includesStart || !nodes.hasExited('n1');
    const running = operation.run(model, await nodes.connect(), nodes).catch((error: unknown) => {
      if (!KvorumError.is(error) || injector.failedPath === undefined) throw error;
    });
    await Promise.race([running, ...[...nodes.processes.values()].map(({ result }) => result)]);
    await nodes.stop('SIGTERM');
    await running;
    const mayStop = injector.failedPath !== undefined && !(wasRunning && ['open', 'shortage'].includes(point.fault));
    // An unreadable cluster file is reported as a configuration error.
    const stopCode = injector.failedPath === '../data.json' ? exitCodes.usage : exitCodes.failure;
    await expectCleanExits(nodes, mayStop ? [exitCodes.ok, stopCode] : [exitCodes.ok]);
    if (injector.failedPath === undefined) return injector;
    for (const id of nodes.ids) nodes.start(id);
    await nodes.untilReady();
    for (const id of nodes.ids) expect(nodes.hasExited(id), `${id} exited after the restart`).toBe(false);
    for (const id of faulty) await model.checkAll(await nodes.connect([id]));
    return injector;
  } catch (cause) {
    const output = [...nodes.processes.values()].map((node) => node.stderr()).join('\n');
    throw new Error(`${JSON.stringify(point)} on ${injector.failedPath}:\n${output}`, { cause });
  } finally {
    await nodes.stop('SIGKILL');
  }
}

async function expectCleanExits(nodes: Nodes, codes: readonly number[]): Promise<void> {
  for (const { result } of nodes.processes.values()) {
    const { code, signal, stderr } = await result;
    expect(codes).toContain(code ?? signal);
    expect(stderr).not.toMatch(/unexpected error|INTERNAL|CORRUPT|\bbug\b/);
  }
}

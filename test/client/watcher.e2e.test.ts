// A watching process is repeatedly killed with SIGKILL and restarted, while clients write, nodes are killed,
// and history is compacted up to the watcher's position. It must receive each change exactly once, in order.
// KVORUM_TEST_KILLS sets the number of kills (default 4; 50 take minutes).

import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import type { KvorumClient, WatchPosition } from '../../src/client/index.js';
import { aWhile, AbortWait, until } from '../waiting.js';
import {
  currentLeader,
  cleanUpAll,
  startCluster,
  startProgram,
  temporaryDirectory,
  type RunningCommand,
  type TestCluster,
} from '../e2e/processes.js';

const kills = Number(process.env['KVORUM_TEST_KILLS'] ?? 4);
const program = new URL('./watcher.js', import.meta.url).pathname;
const prefix = 'watched/';

afterEach(cleanUpAll);

/** Revision, key, new value and previous value. A missing value is `null`. */
type Change = readonly [number, string, number | null, number | null];

type Step = { readonly put: string; readonly value: string } | { readonly delete: string };

/** Writes sequentially to its own keys, and records the expected changes. */
class Writer {
  readonly changes: Change[] = [];
  /** The revision of the last write. */
  revision = 0;
  private readonly client: KvorumClient;
  private readonly prefix: string;
  private readonly numbers = new Map<string, number>();
  private written = 0;

  constructor(client: KvorumClient, name: string) {
    this.client = client;
    this.prefix = `${prefix}${name}/`;
  }

  async write(): Promise<void> {
    const number = ++this.written;
    const key = (of: number): string => `${this.prefix}${of % 5}`;
    if (number % 20 === 0) {
      const { revision } = await this.client.delete({ prefix: this.prefix });
      this.note(
        revision,
        [...this.numbers.keys()].sort().map((deleted) => ({ delete: deleted })),
      );
    } else if (number % 20 === 10) {
      // Larger than one message, so the watcher may be killed partway through the revision.
      const value = `${number} ${'x'.repeat(20_000)}`;
      await this.batch([0, 1, 2, 3, 4].map((of) => ({ put: key(of), value })));
    } else if (number % 3 === 0) {
      const value = String(number);
      await this.batch([
        { put: key(number), value },
        { put: `elsewhere/${this.prefix}`, value },
        { put: key(number + 1), value },
        { delete: key(number + 2) },
      ]);
    } else {
      await this.batch([{ put: key(number), value: String(number) }]);
    }
  }

  private async batch(steps: readonly Step[]): Promise<void> {
    const { revision } = await this.client.batch(steps);
    this.note(revision, steps);
  }

  private note(revision: number, steps: readonly Step[]): void {
    this.revision = revision;
    for (const step of steps) {
      const key = 'put' in step ? step.put : step.delete;
      if (!key.startsWith(prefix)) continue;
      const before = this.numbers.get(key) ?? null;
      const now = 'put' in step ? Number.parseInt(step.value, 10) : null;
      if (now !== null) this.numbers.set(key, now);
      else if (!this.numbers.delete(key)) continue;
      this.changes.push([revision, key, now, before]);
    }
  }
}

interface Line {
  readonly position: WatchPosition;
  readonly changes: readonly Change[];
}

const lineOf = (text: string): Line => JSON.parse(text) as Line;

/** The file that the watcher writes. */
class Journal {
  readonly path = join(temporaryDirectory(), 'journal');

  /** The journal is complete up to this revision. */
  get revision(): number {
    const last = this.lines().at(-1);
    if (last === undefined) return 0;
    const { revision, sub } = lineOf(last).position;
    return sub === undefined ? revision : revision - 1;
  }

  get changes(): Change[] {
    return this.lines().flatMap((line) => lineOf(line).changes);
  }

  /** The complete lines. */
  private lines(): string[] {
    return existsSync(this.path) ? readFileSync(this.path, 'utf8').split('\n').slice(0, -1) : [];
  }
}

/** Waits until the watcher's progress makes `condition` true. */
async function untilWatched(watcher: RunningCommand, what: string, condition: () => boolean): Promise<void> {
  await until(() => {
    const { exitCode, signalCode } = watcher.child;
    if (exitCode === null && signalCode === null) return condition();
    throw new AbortWait(`the watcher ended with ${signalCode ?? exitCode}: ${watcher.stderr()}`);
  }, what);
}

/** Kills the leader, another node, or none. Returns a function that restarts it. */
async function killNode({ cluster, client }: TestCluster, round: number): Promise<() => void> {
  if (round % 3 === 0) return () => undefined;
  const leader = await currentLeader(client);
  const others = cluster.nodes.filter(({ id }) => id !== leader);
  const victim = round % 3 === 1 ? leader : (others[round % 2]?.id ?? '');
  await cluster.kill(victim);
  return () => cluster.start(victim);
}

test(`a watcher that is killed ${kills} times has each change once, in order`, async () => {
  const running = await startCluster();
  const { cluster, client } = running;
  const journal = new Journal();
  const start = (): RunningCommand =>
    startProgram(process.execPath, [program, journal.path, prefix, ...cluster.endpoints], {
      keepsInput: true,
    });
  const compact = (): Promise<void> => client.compact(journal.revision);

  const writers = ['a', 'b', 'c'].map((name) => new Writer(client, name));
  const newest = (): number => Math.max(...writers.map(({ revision }) => revision));
  let isOver = false;
  const written = Promise.all(
    writers.map(async (writer) => {
      for (; !isOver; await aWhile(10)) await writer.write();
    }),
  );
  for (let round = 1; round <= kills; round++) {
    const watcher = start();
    const untilBehind = (revision: number): Promise<void> =>
      untilWatched(watcher, `changes behind ${revision}`, () => journal.revision > revision);
    await untilBehind(journal.revision);
    const restart = await killNode(running, round);
    await compact();
    // Every second watcher is killed while it catches up.
    if (round % 2 === 0) await untilBehind(newest());
    watcher.child.kill('SIGKILL');
    await watcher.result;
    await compact();
    restart();
    const before = newest();
    await until(async () => {
      const { nodes } = await client.status();
      return nodes.every(({ reachable, revision = 0 }) => reachable && revision >= before);
    }, 'all nodes to have what was written');
  }
  isOver = true;
  await written;
  // The last change under the watched prefix.
  const key = `${prefix}last`;
  const { revision: last } = await client.put(key, '1');
  await untilWatched(start(), 'the last change', () => journal.revision === last);

  const changes = writers.flatMap((writer) => writer.changes).sort(([a], [b]) => a - b);
  expect(journal.changes).toEqual([...changes, [last, key, 1, null]]);
});

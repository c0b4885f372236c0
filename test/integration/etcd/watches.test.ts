// Opens the same watches on kvorum and etcd while writing the same data to both. All events must match,
// including revisions and previous values, except as listed in `differences`. Needs etcd, like
// `differential.test.ts`.

import { afterAll, expect, test } from 'vitest';
import type { Watch, WatchOptions } from '../../../src/client/index.js';
import { testCluster } from '../../../src/testing/index.js';
import { HashRng } from '../../../src/sim/world/hash-rng.js';
import { cleanUpAll } from '../../e2e/processes.js';
import { describeWithProgram } from '../programs.js';
import type { WatchOutput } from './responses.js';
import { Etcd, type EtcdWatch } from './etcd.js';
import { runOnKvorum, collectKvorumOutput } from './kvorum.js';
import { lastWrites, randomWatch, randomWrite, type Operation } from './operations.js';

const seed = Number(process.env['KVORUM_TEST_SEED'] ?? 1);
const rounds = Number(process.env['KVORUM_TEST_ETCD_ROUNDS'] ?? 40);
const writesPerRound = 30;
const eventsMin = 200 * rounds;

afterAll(cleanUpAll);

/** A watch that is open on both stores. */
interface Pair {
  readonly options: WatchOptions;
  readonly ours: Watch;
  theirs: EtcdWatch;
  /** The watch starts at the last compacted revision, and has not been compared yet. */
  startsAtCompacted: boolean;
}

const refused: readonly WatchOutput[] = [{ refused: 'COMPACTED' }];
const isRefused = (reported: readonly WatchOutput[]): boolean => reported.some((one) => 'refused' in one);

/**
 * The known differences, with kvorum's output in each case. `resume` yields what an etcd user would fetch
 * manually to recover.
 */
const differences: readonly {
  readonly description: string;
  readonly instead: (
    pair: Pair,
    etcd: readonly WatchOutput[],
    resume: () => Promise<readonly WatchOutput[]>,
  ) => readonly WatchOutput[] | Promise<readonly WatchOutput[]> | undefined;
}[] = [
  {
    description: 'what the compacted revision itself did is gone too; etcd tells it, but not what was before',
    instead: ({ startsAtCompacted }) => (startsAtCompacted ? refused : undefined),
  },
  {
    description:
      'where history is gone, etcd cancels the watch, as kvorum does with `resync: false`; otherwise ' +
      'kvorum tells what there is, and goes on',
    instead: ({ options }, etcd, resume) => (isRefused(etcd) && options.resync === true ? resume() : undefined),
  },
];

class Comparison {
  readonly met = { events: 0, resync: 0, refused: 0, startsAtCompacted: 0 };
  private readonly etcd: Etcd;
  private readonly pairs = new Set<Pair>();

  constructor(etcd: Etcd) {
    this.etcd = etcd;
  }

  async open(ours: Watch, options: WatchOptions, compacted: number): Promise<void> {
    const startsAtCompacted = options.startRevision === compacted;
    const theirs = await this.etcd.watch(options);
    // A failure to start is reported with the rest of the watch's output.
    await ours.started.catch(() => undefined);
    this.pairs.add({ options, ours, theirs, startsAtCompacted });
  }

  /** Compares the output of all watches since the previous call, and closes those that were cancelled. */
  async compare(lastPut: number, lastDelete: number): Promise<void> {
    const compareOne = async (pair: Pair): Promise<void> => {
      const { options, ours } = pair;
      const through = options.filter === 'puts' ? lastPut : lastDelete;
      const reported = await collectKvorumOutput(ours, through);
      const expected = await this.expectedOf(pair, reported, through);
      expect(reported, `seed ${seed}, through ${through}: ${JSON.stringify(options)}`).toEqual(expected);
      this.met.events += reported.filter((one) => Array.isArray(one)).length;
      if (isRefused(reported)) this.close(pair);
    };
    await Promise.all([...this.pairs].map(compareOne));
  }

  closeSome(prng: HashRng): void {
    for (const pair of this.pairs) if (prng.chance(0.2)) this.close(pair);
  }

  private async expectedOf(pair: Pair, ours: readonly WatchOutput[], through: number): Promise<readonly WatchOutput[]> {
    let expected: readonly WatchOutput[] = await pair.theirs.reported(through);
    const resume = (): Promise<readonly WatchOutput[]> => this.resume(pair, ours, through);
    for (const { instead } of differences) expected = (await instead(pair, expected, resume)) ?? expected;
    if (pair.startsAtCompacted) this.met.startsAtCompacted++;
    if (isRefused(expected)) this.met.refused++;
    pair.startsAtCompacted = false;
    return expected;
  }

  /** Reads etcd's state at the revision of kvorum's resync, and watches from there. */
  private async resume(pair: Pair, ours: readonly WatchOutput[], through: number): Promise<readonly WatchOutput[]> {
    const [set] = ours;
    if (set === undefined || !('resync' in set)) return refused;
    const { resync } = set;
    const { options } = pair;
    const entries = await this.etcd.watchedEntries(options, resync);
    pair.theirs.close();
    pair.theirs = await this.etcd.watch({ ...options, startRevision: resync + 1 });
    this.met.resync++;
    return [{ resync, entries }, ...(resync < through ? await pair.theirs.reported(through) : [])];
  }

  private close(pair: Pair): void {
    pair.ours.close();
    pair.theirs.close();
    this.pairs.delete(pair);
  }
}

describeWithProgram('etcd', 'compared with etcd', (program) => {
  test(`${eventsMin} events of random watches are etcd's`, async () => {
    await using cluster = await testCluster({ seed });
    const kv = cluster.client();
    const etcd = await Etcd.start(program);
    const prng = new HashRng(seed, 'watches for etcd');
    const comparison = new Comparison(etcd);
    let revision = 0;
    let compacted = 0;
    const write = async (operation: Operation): Promise<number> => {
      const ours = await runOnKvorum(kv, operation);
      // etcd would accept some operations that kvorum rejects. `differential.test.ts` covers those.
      if ('refused' in ours) return revision;
      expect(ours, JSON.stringify(operation)).toEqual(await etcd.respond(operation));
      revision = ours.revision;
      return revision;
    };
    for (let round = 1; round <= rounds; round++) {
      for (let written = 0; written < writesPerRound; written++) {
        if (prng.chance(0.2)) {
          const options = randomWatch(prng, revision, compacted);
          await comparison.open(kv.watch(options), options, compacted);
        }
        await write(randomWrite(prng, revision));
      }
      const [put, deletion] = lastWrites;
      await comparison.compare(await write(put), await write(deletion));
      comparison.closeSome(prng);
      if (prng.chance(0.5)) {
        compacted = Math.max(compacted + 1, revision - prng.integer(0, 100));
        const compaction = { kind: 'compact', revision: compacted } as const;
        await Promise.all([runOnKvorum(kv, compaction), etcd.respond(compaction)]);
        // Let every node apply it.
        await cluster.advance(1_000);
      }
    }
    expect(comparison.met.events).toBeGreaterThan(eventsMin);
    // Watches hit compacted history in each of the possible ways.
    expect(Math.min(...Object.values(comparison.met))).toBeGreaterThan(rounds / 10);
  });
});

// The same watches on kvorum and on etcd, while the same is written to both: every event is the same, with
// its revision and with what was there before, but for what `differences` explains. Runs where etcd's program
// is, as `differential.test.ts` does.

import { afterAll, expect, test } from 'vitest';
import type { Watch, WatchOptions } from '../../../src/client/index.js';
import { testCluster } from '../../../src/sim/index.js';
import { Dice } from '../../../src/sim/world/dice.js';
import { endAll } from '../../e2e/processes.js';
import { describeWithProgram } from '../programs.js';
import type { Told } from './answers.js';
import { Etcd, type EtcdWatch } from './etcd.js';
import { askKvorum, toldByKvorum } from './kvorum.js';
import { lastWrites, randomWatch, randomWrite, type Operation } from './operations.js';

const seed = Number(process.env['KVORUM_TEST_SEED'] ?? 1);
const rounds = 100;
const writesPerRound = 30;
const eventsMin = 20_000;

afterAll(endAll);

/** A watch that is open on both. */
interface Pair {
  readonly options: WatchOptions;
  readonly ours: Watch;
  theirs: EtcdWatch;
  /** It begins with the revision that was compacted last, and has not been compared yet. */
  startsAtCompacted: boolean;
}

const refused: readonly Told[] = [{ refused: 'COMPACTED' }];
const isRefused = (told: readonly Told[]): boolean => told.some((one) => 'refused' in one);

/** Where the two differ: what kvorum tells instead. `goOn`: what a user of etcd finds by himself then. */
const differences: readonly {
  readonly words: string;
  readonly instead: (
    pair: Pair,
    etcd: readonly Told[],
    goOn: () => Promise<readonly Told[]>,
  ) => readonly Told[] | Promise<readonly Told[]> | undefined;
}[] = [
  {
    words: 'what the compacted revision itself did is gone too; etcd tells it, but not what was before',
    instead: ({ startsAtCompacted }) => (startsAtCompacted ? refused : undefined),
  },
  {
    words:
      'where history is gone, etcd cancels the watch, as kvorum does with `resync: false`; otherwise ' +
      'kvorum tells what there is, and goes on',
    instead: ({ options }, etcd, goOn) => (isRefused(etcd) && options.resync === true ? goOn() : undefined),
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
    // Why it did not begin is told with the rest.
    await ours.started.catch(() => undefined);
    this.pairs.add({ options, ours, theirs, startsAtCompacted });
  }

  /** Compares what all watches have told since the last time; those that were cancelled are closed. */
  async compare(lastPut: number, lastDelete: number): Promise<void> {
    const compareOne = async (pair: Pair): Promise<void> => {
      const { options, ours } = pair;
      const through = options.filter === 'puts' ? lastPut : lastDelete;
      const told = await toldByKvorum(ours, through);
      const expected = await this.expectedOf(pair, told, through);
      expect(told, `seed ${seed}, through ${through}: ${JSON.stringify(options)}`).toEqual(expected);
      this.met.events += told.filter((one) => Array.isArray(one)).length;
      if (isRefused(told)) this.close(pair);
    };
    await Promise.all([...this.pairs].map(compareOne));
  }

  closeSome(dice: Dice): void {
    for (const pair of this.pairs) if (dice.chance(0.2)) this.close(pair);
  }

  private async expectedOf(pair: Pair, ours: readonly Told[], through: number): Promise<readonly Told[]> {
    let expected: readonly Told[] = await pair.theirs.told(through);
    const goOn = (): Promise<readonly Told[]> => this.goOn(pair, ours, through);
    for (const { instead } of differences) expected = (await instead(pair, expected, goOn)) ?? expected;
    if (pair.startsAtCompacted) this.met.startsAtCompacted++;
    if (isRefused(expected)) this.met.refused++;
    pair.startsAtCompacted = false;
    return expected;
  }

  /** Reads what there was when kvorum looked, and watches what follows. */
  private async goOn(pair: Pair, ours: readonly Told[], through: number): Promise<readonly Told[]> {
    const [set] = ours;
    if (set === undefined || !('resync' in set)) return refused;
    const { resync } = set;
    const { options } = pair;
    const entries = await this.etcd.watchedEntries(options, resync);
    pair.theirs.close();
    pair.theirs = await this.etcd.watch({ ...options, startRevision: resync + 1 });
    this.met.resync++;
    return [{ resync, entries }, ...(resync < through ? await pair.theirs.told(through) : [])];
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
    const dice = new Dice(seed, 'watches for etcd');
    const comparison = new Comparison(etcd);
    let revision = 0;
    let compacted = 0;
    const write = async (operation: Operation): Promise<number> => {
      const ours = await askKvorum(kv, operation);
      // What kvorum refuses, etcd would do in part of the cases: `differential.test.ts` is about that.
      if ('refused' in ours) return revision;
      expect(ours, JSON.stringify(operation)).toEqual(await etcd.answer(operation));
      revision = ours.revision;
      return revision;
    };
    for (let round = 1; round <= rounds; round++) {
      for (let written = 0; written < writesPerRound; written++) {
        if (dice.chance(0.2)) {
          const options = randomWatch(dice, revision, compacted);
          await comparison.open(kv.watch(options), options, compacted);
        }
        await write(randomWrite(dice, revision));
      }
      const [put, deletion] = lastWrites;
      await comparison.compare(await write(put), await write(deletion));
      comparison.closeSome(dice);
      if (dice.chance(0.5)) {
        compacted = Math.max(compacted + 1, revision - dice.integer(0, 100));
        const compaction = { kind: 'compact', revision: compacted } as const;
        await Promise.all([askKvorum(kv, compaction), etcd.answer(compaction)]);
        // Until every node has applied it.
        await cluster.advance(1_000);
      }
    }
    expect(comparison.met.events).toBeGreaterThan(eventsMin);
    // Watches met history that was gone, in each of the ways.
    expect(Math.min(...Object.values(comparison.met))).toBeGreaterThan(10);
  });
});

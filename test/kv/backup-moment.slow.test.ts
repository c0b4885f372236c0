// Restores to a past moment: the store equals the original at that revision, a time never includes a later write, and
// the new revisions exceed all earlier ones.

import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { BackupVerifier } from '../../src/backup/verifier.js';
import { assertDefined } from '../../src/base/assert.js';
import { Prng } from '../../src/base/prng.js';
import { restoreRevisionOffset } from '../../src/kv/backup/revision-offset.js';
import { RevisionTimeline } from '../../src/kv/backup/timeline.js';
import type { RestorePlan } from '../../src/kv/backup/types.js';
import { RestoreWriter } from '../../src/kv/backup/writer.js';
import type { ClientOperation, KeyRecord } from '../../src/kv/commands.js';
import { currentFormatSupport } from '../../src/kv/format-level.js';
import { RevisionTimeTable, revisionTimeRecord, type RevisionTime } from '../../src/kv/tables/revision-times.js';
import type { StoreOperation } from '../../src/kv/store.js';
import { iterations } from '../iterations.js';
import { backupOf, header } from '../backup/samples.js';
import { save, type Saved } from './backup-source.js';
import { FakeStore } from './fake-store.js';
import { Bench, bytes, command, del, deleteRange, openMachine, put } from './helpers.js';
import { writeTo } from './snapshot-source.js';

const nowMs = 1_900_000_000_000;

function restore({ state, parts }: Saved, plan: RestorePlan, batchBytes = 1_000_000): Bench {
  const bench = new Bench();
  const store = (bench.store = new FakeStore());
  const writer = new RestoreWriter(store, state, nowMs, currentFormatSupport, undefined, undefined, plan);
  for (const part of parts) {
    const pieces = part.kind === 'versions' ? part.versions.map((one) => ({ ...part, versions: [one] })) : [part];
    for (const piece of pieces) {
      writer.addPart(piece);
      if (writer.batchBytes >= batchBytes) writeTo(store, writer.takeBatch());
    }
  }
  while (writer.settleLeases()) writeTo(store, writer.takeBatch());
  writer.end();
  writeTo(store, writer.takeBatch());
  bench.machine = openMachine(store);
  bench.nowMs = bench.machine.clusterTimeMs;
  return bench;
}

function readAt(bench: Bench, revision: number, offset = 0): KeyRecord[] {
  return bench.range({ revision: revision + offset }).records.map((record) => ({
    ...record,
    value: Buffer.from(record.value),
    createRevision: record.createRevision - offset,
    modRevision: record.modRevision - offset,
  }));
}

const keyOf = fc.constantFrom('', 'a', 'ab', 'b', 'c', '\xff');
const valueOf = fc.string({ maxLength: 4 });

/** Makes an operation from the current revision. */
type Action = (revision: number) => ClientOperation;

function weighted<Input>(
  weight: number,
  inputOf: fc.Arbitrary<Input>,
  create: (input: Input, revision: number) => ClientOperation,
): fc.WeightedArbitrary<Action> {
  return { weight, arbitrary: inputOf.map((input) => (revision: number) => create(input, revision)) };
}

const actionOf = fc.oneof(
  weighted(6, fc.tuple(keyOf, valueOf), (entry) => put(...entry)),
  weighted(
    2,
    fc.tuple(
      keyOf.filter((key) => key !== ''),
      fc.constantFrom(7, 8),
    ),
    ([key, leaseId]) => ({
      kind: 'put',
      key,
      value: bytes('leased'),
      leaseId,
    }),
  ),
  weighted(2, keyOf, (key) => del(key)),
  weighted(1, keyOf, (key) => deleteRange(key, undefined)),
  weighted(1, fc.nat(8), (back, revision) => ({ kind: 'compact', revision: Math.max(1, revision - back) })),
  weighted(1, fc.constantFrom(2, 2 ** 45), (by, revision) => ({ kind: 'raiseRevision', revision: revision + by })),
);

/** Returns the store, and the revisions at which it has been. */
function runActions(actions: readonly (readonly [Action, number])[]) {
  const bench = new Bench();
  for (const leaseId of [7, 8]) bench.run({ kind: 'grantLease', leaseId, ttlMs: 3_600_000 });
  const revisions = [bench.run(put('first', '1')).revision];
  for (const [action, pauseMs] of actions) {
    bench.nowMs += pauseMs;
    bench.run(action(bench.machine.revision));
    revisions.push(bench.machine.revision);
  }
  bench.write();
  return { bench, revisions };
}

describe('a restore at a past revision', () => {
  test('equals a read of the original at that revision, with its history, and can go on', async () => {
    const actionsOf = fc.array(fc.tuple(actionOf, fc.constantFrom(0, 400, 1_500)), { maxLength: 25, size: 'max' });
    const property = fc.property(actionsOf, fc.nat(), fc.nat(1), async (actions, choice, back) => {
      const { bench: original, revisions } = runActions(actions);
      const saved = save(original.store);
      const oldest = Math.max(1, saved.state.compactedRevision);
      // The revision before a raised one was skipped.
      const revision = Math.max(oldest, (revisions[choice % revisions.length] ?? 0) - back);
      const restored = restore(saved, { revision });
      const offset = restoreRevisionOffset(saved.state, nowMs, { revision });
      expect(restored.machine.revision).toBeGreaterThan(original.machine.revision + 2 ** 31);
      expect(readAt(restored, restored.machine.revision - offset, offset)).toEqual(
        readAt(original, revision).filter(({ leaseId }) => leaseId === 0),
      );
      for (const earlier of revisions.filter((at) => at >= oldest && at <= revision)) {
        expect(readAt(restored, earlier, offset)).toEqual(readAt(original, earlier));
      }
      expect([restored.machine.tableSize('sessions'), restored.machine.tableSize('leases')]).toEqual([0, 0]);
      expect(restore(saved, { revision }, 1).store.records).toEqual(restored.store.records);

      // Verification finds gaps in history and repeated timestamps, which would stop a node or its snapshots.
      const written = restored.one(command(put('a', 'new'), 1, { created: restored.nowMs }));
      restored.write();
      const again = save(restored.store);
      expect([written.code, openMachine(restored.store).revision]).toEqual(['OK', written.revision]);
      const verifier = new BackupVerifier();
      await verifier.push(backupOf(again.parts, { ...header, ...again.state }));
      expect(verifier.end().revision).toBe(written.revision);
    });
    const raise = (): ClientOperation => ({ kind: 'raiseRevision', revision: 2 });
    await fc.assert(property, { numRuns: iterations(100, 25), examples: [[[[raise, 0]], 1, 1]] });
  });

  test('continues above the newest revision of all backups, also from a migration backup', () => {
    const { state } = save(runActions([[() => put('a', '1'), 0]]).bench.store);
    const migration = { ...state, keepsRevisions: true };
    const newestRevision = 3 * 10 ** 15 + 17;
    expect(restoreRevisionOffset(migration, nowMs, {})).toBe(0);
    for (const saved of [state, migration]) {
      expect(restoreRevisionOffset(saved, 0, { revision: 2 })).toBe(2 ** 32);
      const offset = restoreRevisionOffset(saved, nowMs, { revision: 1, newestRevision });
      expect([1 + offset >= newestRevision + 2 ** 32, offset % 2 ** 20]).toEqual([true, 0]);
    }
  });
});

test.each([false, true])(
  'restores in quick succession reuse no revision, from any backup; short: %s',
  (shortRevisions) => {
    const stepMs = shortRevisions ? 180_000 : 2_000;
    const backups = [{ ...header, revision: 5_000, compactedRevision: 0, savedMs: nowMs }];
    let issued = 5_000;
    // Each number is the backup to restore: 0 is of the original cluster, and n of the nth restored one.
    for (const [step, choice] of [0, 1, 1, 0, 2, 5, 6, 1, 7].entries()) {
      const backup = backups[choice] ?? header;
      const atMs = nowMs + (step + 1) * stepMs;
      const offset = restoreRevisionOffset(backup, atMs, { shortRevisions });
      expect([backup.compactedRevision + offset > issued, offset % 2 ** 20]).toEqual([true, 0]);
      const [revision, compactedRevision] = [backup.revision + offset + 1_000, backup.compactedRevision + offset];
      backups.push({ ...header, revision, compactedRevision, savedMs: atMs + 500 });
      issued = revision + 50_000;
    }
  },
);

describe('short revisions', () => {
  const offsetOf = (revision: number, atMs: number, plan: RestorePlan = {}): number =>
    restoreRevisionOffset({ ...header, revision, compactedRevision: 0 }, atMs, { ...plan, shortRevisions: true });

  test('stay below 10^14 until 2074, and rise from restore to restore', () => {
    for (const atMs of [0, nowMs, Date.parse('2074-01-01')]) {
      for (const revision of [1, 2 ** 20 - 1, 3e9, 9e13]) {
        const offset = offsetOf(revision, atMs);
        expect([offset % 2 ** 20, offset >= 2 ** 32, revision + offset < 1e14]).toEqual([0, true, true]);
      }
    }
    // The first cluster writes 50,000 revisions a second for an hour.
    const lastOfFirst = 3e9 + offsetOf(3e9, nowMs) + 3_600 * 50_000;
    expect(7 + offsetOf(7, nowMs + 3_600_000)).toBeGreaterThan(lastOfFirst);
  });

  test('are refused if the data, another backup or the clock is above the bound', () => {
    expect(() => offsetOf(1e14 - 2 ** 32, nowMs)).toThrow('cannot keep revisions below 10^14');
    expect(() => offsetOf(9, nowMs, { revision: 5, newestRevision: 1.8e15 })).toThrow('cannot keep revisions');
    expect(() => offsetOf(9, Date.parse('2080-01-01'))).toThrow('cannot keep revisions');
  });
});

/** Records writes in a real table. `writtenMs[revision]` is the true time of each. */
function recordWrites(count: number, pauseMs: (at: number) => number, stoppedMs: (at: number) => number = () => 0) {
  const table = new RevisionTimeTable();
  const writtenMs = [0];
  let [clusterTimeMs, wallTimeMs] = [0, nowMs];
  for (let revision = 0; revision < count; revision++) {
    const pause = pauseMs(revision);
    clusterTimeMs += pause;
    wallTimeMs += pause + stoppedMs(revision);
    table.record(revision, clusterTimeMs, wallTimeMs, 0);
    writtenMs.push(wallTimeMs);
  }
  const operations: StoreOperation[] = [];
  table.drainFlushOperations(operations);
  const times: RevisionTime[] = operations.flatMap((operation) =>
    operation.type === 'put' ? revisionTimeRecord.decode(operation.key, operation.value) : [],
  );
  const state = {
    revision: count,
    compactedRevision: 0,
    clusterTimeMs,
    wallTimeMs,
    supersededBytes: 0,
    unthinnedSinceMs: table.unthinnedSinceMs,
  };
  return { state, times, writtenMs, timeline: new RevisionTimeline(state, times) };
}

describe('the revision of a time', () => {
  test.each([
    ['every second', [300, 900, 1_100]],
    ['in bursts', [0, 20, 600, 60_000, 400_000]],
    ['rarely', [50_000, 3_000_000]],
  ])('includes no later write after the timestamps were thinned: writes %s', (_name, pauses) => {
    const random = new Prng(1);
    const pause = (): number => random.pick(pauses);
    const { state, timeline, writtenMs, times } = recordWrites(iterations(30_000, 15_000), pause, () =>
      random.chance(0.005) ? 5_000 : 0,
    );
    expect(times.length).toBeLessThan(8_193);
    const spans = writtenMs.flatMap((atMs, revision) => (revision % 11 === 1 ? [{ atMs, revision }] : []));
    for (const each of [timeline, new RevisionTimeline({ ...state, unthinnedSinceMs: Infinity }, times)]) {
      const late = spans.filter(({ atMs, revision }) => (each.revisionBefore(atMs) ?? 0) >= revision);
      expect(late).toEqual([]);
    }
  });

  test.each([
    ['in a young cluster', 300, (at: number) => (at % 3 === 0 ? 600_000 : 100)],
    ['in a busy cluster', 20_000, (at: number) => (at % 3_000 === 0 ? 120_000 : 150)],
  ])('includes a whole burst that ended a second earlier, %s', (_name, count, pause) => {
    const { state, times, writtenMs } = recordWrites(count, pause);
    const timeline = new RevisionTimeline({ ...state, unthinnedSinceMs: Infinity }, times);
    for (let revision = 1; revision <= count; revision++) {
      const atMs = (writtenMs[revision] ?? 0) + 1_000;
      if ((writtenMs[revision + 1] ?? Infinity) > atMs) expect(timeline.revisionBefore(atMs)).toBe(revision);
    }
  });

  test('names the revisions that it leaves out, and is unknown before the history', () => {
    const { state, times, timeline } = recordWrites(6, (at) => (at % 3 === 0 ? 10_000 : 100));
    expect([timeline.startMs, timeline.revisionBefore(nowMs + 10_000)]).toEqual([nowMs + 10_001, undefined]);
    expect(timeline.revisionBefore(nowMs + 10_150)).toBe(1);
    expect(timeline.uncertainBefore(nowMs + 10_150)).toMatchObject({ first: 2, last: 3, latestMs: nowMs + 10_999 });
    expect(timeline.uncertainBefore(nowMs + 11_000)).toBeUndefined();
    const compacted = new RevisionTimeline({ ...state, compactedRevision: 2 }, times);
    expect([compacted.startMs, compacted.revisionBefore(nowMs + 10_999)]).toEqual([nowMs + 11_000, undefined]);
  });

  test('still includes no later write in a cluster that was restored into thinned history', () => {
    const { state, timeline, writtenMs } = recordWrites(9_000, () => 60_000);
    const revision = writtenMs.findIndex((_atMs, at) => at > 100 && at === timeline.spanOf(at).first + 2);
    const { revisionTimes } = timeline.truncateAt(revision);
    const restored = new RevisionTimeline({ ...state, revision: 2 ** 32 + revision }, revisionTimes.map(renumber));
    const atMs = assertDefined(writtenMs[revision - 1], 'the time of the write');
    expect(restored.revisionBefore(atMs)).toBeLessThan(2 ** 32 + revision - 1);
  });
});

const renumber = (time: RevisionTime): RevisionTime => ({ ...time, revision: time.revision + 2 ** 32 });

// `raiseRevision` against a model: revisions skip forward and nothing else changes. The gap in history
// survives flushes, restarts, garbage collection, snapshots and backups without being taken for corruption.

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { kvLimits, type ClientOperation } from '../../src/kv/commands.js';
import { currentFormatSupport } from '../../src/kv/format-level.js';
import { versionKey } from '../../src/kv/records/schema.js';
import { RestoreWriter } from '../../src/kv/backup/writer.js';
import { decodeCommand, encodeCommand } from '../../src/wire/commands/command-codec.js';
import { FakeStore } from './fake-store.js';
import { Bench, command, del, machineOf, openMachine, put, text } from './helpers.js';
import { save } from './backup-source.js';
import { dump, historyOf, prepared, runTransfer, writeTo } from './snapshot-source.js';

const step = 2 ** 20;
const keys = ['a', 'b', 'c'];
const raise = (revision: number): ClientOperation => ({ kind: 'raiseRevision', revision });

type Action =
  | { readonly kind: 'put' | 'delete'; readonly key: string }
  | { readonly kind: 'raise'; readonly by: number }
  | { readonly kind: 'compact'; readonly back: number }
  | { readonly kind: 'write' | 'restart' | 'remove' };

const actionOf = fc.oneof<fc.Arbitrary<Action>[]>(
  fc.record({ kind: fc.constantFrom('put', 'put', 'delete'), key: fc.constantFrom(...keys) }),
  fc.record({ kind: fc.constant('put'), key: fc.constantFrom(...keys) }),
  fc.record({ kind: fc.constant('raise'), by: fc.constantFrom(-1, 0, 1, step, 2 ** 40 + 1) }),
  fc.record({ kind: fc.constant('compact'), back: fc.constantFrom(0, 1, 3, step) }),
  fc.record({ kind: fc.constantFrom('write', 'restart', 'remove') }),
);

/** The contents after each revision that was ever the newest. */
class Model {
  readonly states: { revision: number; values: Record<string, string> }[] = [{ revision: 0, values: {} }];

  get revision(): number {
    return this.states.at(-1)?.revision ?? 0;
  }

  at(revision: number): Record<string, string> {
    return this.states.findLast((state) => state.revision <= revision)?.values ?? {};
  }

  set(key: string, value: string | undefined): void {
    const { [key]: before, ...others } = this.at(this.revision);
    if (value === undefined && before === undefined) return;
    const values = value === undefined ? others : { ...others, [key]: value };
    this.states.push({ revision: this.revision + 1, values });
  }

  raise(revision: number): void {
    if (revision <= this.revision) return;
    this.states.push({ revision: revision + ((step - (revision % step)) % step), values: this.at(revision) });
  }
}

function perform(bench: Bench, model: Model, action: Action): void {
  if (action.kind === 'put') {
    bench.run(put(action.key, `after ${model.revision}`));
    model.set(action.key, `after ${model.revision}`);
  } else if (action.kind === 'delete') {
    bench.run(del(action.key));
    model.set(action.key, undefined);
  } else if (action.kind === 'raise') {
    const wanted = Math.max(1, model.revision + action.by);
    model.raise(wanted);
    expect(bench.run(raise(wanted))).toMatchObject({ code: 'OK', revision: model.revision });
  } else if (action.kind === 'compact') {
    bench.run({ kind: 'compact', revision: Math.max(1, model.revision - action.back) });
  } else {
    bench.write();
    if (action.kind === 'restart') bench.restart();
    const { gc } = bench.machine;
    while (action.kind === 'remove' && gc.isCollectionDue) {
      gc.readSlice((error) => expect(error).toBeUndefined());
      bench.store.drain();
      bench.store.writeBatch(gc.takeDeletions(), () => gc.onBatchWritten());
      bench.store.drain();
    }
  }
}

function expectHistory(machine: Bench['machine'], model: Model, offset = 0): void {
  expect(machine.revision).toBe(model.revision + offset);
  const revisions = model.states.flatMap(({ revision }) => [revision - 1, revision]);
  for (const revision of revisions) {
    if (revision < 1 || revision + offset < machine.compactedRevision) continue;
    const found = keys.map((key) => text(machine.getAt(key, revision + offset)));
    expect(found).toEqual(keys.map((key) => model.at(revision)[key]));
  }
}

function restored(source: FakeStore): FakeStore {
  const { state, parts } = save(source);
  const store = new FakeStore();
  const writer = new RestoreWriter(store, state, 0, currentFormatSupport);
  for (const part of parts) writer.addPart(part);
  expect(writer.settleLeases()).toBe(false);
  writer.end();
  writeTo(store, writer.takeBatch());
  return store;
}

test('raising the revision changes only the revision, also after restarts, snapshots and restores', async () => {
  const property = fc.property(fc.array(actionOf, { maxLength: 25 }), (actions) => {
    const [bench, model] = [new Bench(), new Model()];
    bench.run(del('nothing'));
    for (const action of actions) perform(bench, model, action);
    expectHistory(bench.machine, model);
    bench.write();
    expectHistory(openMachine(bench.store), model);
    const staging = new FakeStore();
    const limits = { recordsMax: 2, bytesMax: 1_000 };
    expect(runTransfer(staging, { source: bench.store, chunksMax: Infinity, limits })).toBe(true);
    expect(dump(staging)).toEqual(dump(bench.store));
    expectHistory(openMachine(staging), model);
    expectHistory(openMachine(restored(bench.store)), model, 2 ** 32);
  });
  await fc.assert(property, { numRuns: 100 });
});

test('a snapshot that lacks the first revision after raiseRevision is refused', () => {
  const bench = new Bench();
  bench.runAll([put('a', '1'), raise(2), put('b', '1'), put('c', '1')]);
  bench.write();
  const records = historyOf(bench.store).filter(({ key }) => key !== versionKey(step + 1, 0));
  expect(records).toHaveLength(2);
  expect(() => prepared(new FakeStore()).addHistory(records)).toThrow('does not directly follow 1.0');
});

test('raiseRevision has no effect below format level 7', () => {
  const revisions = [6, 7].map((formatLevel) => {
    const store = new FakeStore();
    const machine = machineOf(store);
    machine.load(() => undefined);
    store.drain();
    const times = { clusterTimeMs: 0, wallTimeMs: 0 };
    const applied = machine.applyEntry({
      index: 1,
      term: 1,
      times,
      formatLevel,
      commands: [command(raise(5), 1)],
    });
    return applied.kind === 'done' && [applied.results[0]?.code, machine.revision];
  });
  expect(revisions).toEqual([
    ['UNSUPPORTED', 0],
    ['OK', step],
  ]);
});

test('a node refuses to raise the revision so far that too few revisions would be left', () => {
  const check = (revision: number): unknown => decodeCommand(encodeCommand(command(raise(revision), 1)));
  const { raisedRevisionMax } = kvLimits;
  expect(check(raisedRevisionMax)).toMatchObject({ operation: raise(raisedRevisionMax) });
  expect(() => check(raisedRevisionMax + 1)).toThrow(`the limit is ${raisedRevisionMax}`);
});

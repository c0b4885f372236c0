// The verifier accepts only backups that can be restored, wherever it keeps its digests.

import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { expect, onTestFinished, test, vi } from 'vitest';
import { BackupVerifier, type VerifierOptions } from '../../src/backup/verifier.js';
import { hashSavedVersion } from '../../src/kv/backup/integrity.js';
import type { SavedPart, SavedVersion } from '../../src/kv/backup/types.js';
import { RestoreWriter } from '../../src/kv/backup/writer.js';
import type { ClientOperation } from '../../src/kv/commands.js';
import { etcdApiLevel, currentFormatSupport } from '../../src/kv/format-level.js';
import { ContentHash, formatHashHex } from '../../src/kv/state-hash.js';
import { iterations } from '../iterations.js';
import { leasedBench, save, type Saved } from '../kv/backup-source.js';
import { FakeStore } from '../kv/fake-store.js';
import { Bench, bytes, command, del, deleteRange, openMachine, put } from '../kv/helpers.js';
import { entriesOf, storeOf, writeTo } from '../kv/snapshot-source.js';
import { backupOf, header } from './samples.js';

/** `valid`, or the message of the error. */
async function verdict({ state, parts }: Saved, options?: VerifierOptions): Promise<string> {
  const verifier = new BackupVerifier(options);
  try {
    await verifier.push(backupOf(parts, { ...header, ...state }));
    verifier.end();
    return 'valid';
  } catch (error) {
    return (error as Error).message;
  } finally {
    await verifier.close();
  }
}

function restore({ state, parts }: Saved): FakeStore {
  const store = new FakeStore();
  const writer = new RestoreWriter(store, state, 0, currentFormatSupport);
  for (const part of parts) writer.addPart(part);
  while (writer.settleLeases()) writeTo(store, writer.takeBatch());
  writer.end();
  writeTo(store, writer.takeBatch());
  return store;
}

const versionsIn = ({ parts }: Saved): SavedVersion[] =>
  parts.flatMap((part) => (part.kind === 'versions' ? part.versions : []));
const withVersions = ({ state }: Saved, versions: SavedVersion[]): Saved => ({
  state,
  parts: [{ kind: 'versions', versions }],
});

/** A backup without history in which each of `keys` keys was written twice. */
function manyKeys(keys: number): Saved {
  const versions = Array.from({ length: 2 * keys }, (_, at): SavedVersion => {
    const [key, value] = [`k${at % keys}`, Buffer.from(`${at}`)];
    const [createRevision, version] = [1 + (at % keys), at < keys ? 1 : 2];
    return { revision: at + 1, sub: 0, key, deleted: false, value, createRevision, version, leaseId: 0 };
  });
  const content = new ContentHash();
  for (const version of versions.slice(keys)) content.add(...hashSavedVersion(version));
  const contentHash = formatHashHex(content.high, content.low);
  const state = { ...header, revision: 2 * keys, compactedRevision: 2 * keys, contentHash };
  return { state, parts: [{ kind: 'versions', versions }] };
}

test('every real backup verifies, and one that lacks versions verifies only if it can be restored', async () => {
  const property = fc.property(
    entriesOf,
    fc.nat(3),
    fc.boolean(),
    fc.nat(),
    fc.nat(3),
    async (entries, removals, currentOnly, from, count) => {
      const store = storeOf(
        entries,
        (index) => index % 3 === 0,
        () => removals,
      );
      const saved = save(store, currentOnly);
      fc.pre(saved.state.index > 0);
      expect(await verdict(saved)).toBe('valid');
      const versions = versionsIn(saved);
      const cut = withVersions(saved, versions.toSpliced(from % (versions.length || 1), count + 1));
      if ((await verdict(cut)) === 'valid') restore(cut);
    },
  );
  await fc.assert(property, { numRuns: iterations(600, 60) });
});

test('backups verify after any mix of leases, skipped revisions, compactions and restores', async () => {
  const key = fc.constantFrom('a', 'b', 'c');
  /** Each takes a key and the current revision. */
  const operations: ((key: string, revision: number) => ClientOperation)[] = [
    (key) => put(key, '1'),
    (key) => ({ kind: 'put', key, value: bytes('2'), leaseId: 7 }),
    (key) => del(key),
    (key) => deleteRange(key, undefined),
    () => ({ kind: 'grantLease', leaseId: 7, ttlMs: 60_000 }),
    () => ({ kind: 'revokeLease', leaseId: 7 }),
    () => ({ kind: 'beginRevisions' }),
    (_key, revision) => ({ kind: 'raiseRevision', revision: revision + 5 }),
    (_key, revision) => ({ kind: 'compact', revision: Math.max(1, revision - 1) }),
    (_key, revision) => ({ kind: 'compact', revision: Math.max(1, revision), keepsChanges: true }),
  ];
  const steps = fc.array(fc.tuple(fc.constantFrom(...operations), key), { minLength: 1, maxLength: 12 });
  const rounds = fc.array(fc.tuple(steps, fc.nat(2), fc.boolean()), { minLength: 1, maxLength: 3 });
  const property = fc.property(rounds, async (clusters) => {
    const bench = new Bench();
    bench.entry({ kind: 'raiseFormat', level: etcdApiLevel });
    for (const [round, [writes, collections, currentOnly]] of clusters.entries()) {
      const { store, machine } = bench;
      const session = { session: `round ${round}`, created: machine.clusterTimeMs };
      for (const [at, [operation, name]] of writes.entries()) {
        bench.nowMs = machine.clusterTimeMs + 600;
        bench.one(command(operation(name, machine.revision), at + 1, session));
      }
      bench.write();
      for (let left = collections; left > 0 && machine.gc.isCollectionDue; left--) {
        machine.gc.readSlice((error) => expect(error).toBeUndefined());
        store.drain();
        writeTo(store, [...machine.gc.takeDeletions()]);
        machine.gc.onBatchWritten();
      }
      const saved = save(store, currentOnly);
      expect(await verdict(saved)).toBe('valid');
      bench.store = restore(saved);
      bench.machine = openMachine(bench.store);
      expect(await verdict(save(bench.store))).toBe('valid');
    }
  });
  await fc.assert(property, { numRuns: iterations(1_500, 60) });
});

test('a backup with correct checksums is rejected for each kind of missing or altered content', async () => {
  const saved = save(leasedBench().store);
  const versions = versionsIn(saved);
  const compacted = { ...saved, state: { ...saved.state, compactedRevision: saved.state.revision } };
  const changed = (key: string, fields: Partial<SavedVersion>): SavedVersion[] =>
    versions.map((version) => (version.key === key ? { ...version, ...fields } : version));
  const time = { revision: 1, clusterTimeMs: 0, wallTimeMs: 0, supersededBytes: 0 };
  const twice: SavedPart = { kind: 'revisionTimes', revisionTimes: [time, time] };
  const cases: [Saved, RegExp][] = [
    [withVersions(compacted, versions.slice(1)), /content hash/],
    [withVersions(saved, changed('c', { value: Buffer.from('2') })), /content hash/],
    [withVersions(saved, changed('b', { version: 3 })), /lacks its previous version/],
    [withVersions(compacted, changed('b', { version: 1 })), /lacks its previous version/],
    [withVersions(saved, versions.toSpliced(1, 1)), /history is missing between 1.0 and 3.0/],
    [withVersions(saved, versions.slice(0, -2)), /it ends at revision/],
    [{ ...saved, parts: [{ kind: 'versions', versions }, twice] }, /timestamp of revision 1/],
    [{ ...saved, state: { ...saved.state, index: 0 } }, /entry 0/],
  ];
  for (const [backup, message] of cases) expect(await verdict(backup)).toMatch(message);
});

test('a newer format level is rejected only on request', async () => {
  const { state, parts } = save(leasedBench().store);
  const newer = { state: { ...state, formatLevel: 99 }, parts };
  expect(await verdict(newer)).toBe('valid');
  expect(await verdict(newer, { checksFormatLevel: true })).toMatch(/upgrade/);
});

test('more keys than fit in memory are verified through a file that leaves no trace', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'kvorum-verifier-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const checkFreeSpace = vi.fn(() => Promise.resolve());
  const options = { directory, memoryBytesMax: 50_000, keysMax: 100, checkFreeSpace };
  const saved = manyKeys(33_000);
  expect(await verdict(saved, options)).toBe('valid');
  expect([checkFreeSpace.mock.calls.length, readdirSync(directory)]).toEqual([1, []]);
  const outdated = withVersions(saved, versionsIn(saved).toSpliced(50_000, 1));
  expect(await verdict(outdated, options)).toMatch(/content hash/);
});

test('the digests stay in memory if no directory is writable', async () => {
  const saved = manyKeys(33_000);
  vi.stubEnv('TMPDIR', join(tmpdir(), 'kvorum-missing', 'directory'));
  onTestFinished(() => void vi.unstubAllEnvs());
  expect(await verdict(saved, { memoryBytesMax: 0 })).toBe('valid');
});

// Choosing the backup for a moment, refusing moments that no backup holds, and reading keys from a backup.

import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { afterAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { encryptBackup } from '../../../src/backup/encryption.js';
import { BlockSpool } from '../../../src/backup/block-spool.js';
import type { BackupHeader } from '../../../src/backup/header.js';
import { coverageLines, gapsBefore } from '../../../src/cli/backups/coverage.js';
import { restoreRevisionOffset } from '../../../src/kv/backup/revision-offset.js';
import type { ClientOperation } from '../../../src/kv/commands.js';
import { readBackupSummary } from '../../../src/server/backup/catalog.js';
import { readKeysAtRevision, type KeysQuery, type SavedEntry } from '../../../src/server/backup/keys-at-revision.js';
import { openBackupAtMoment } from '../../../src/server/backup/moment-source.js';
import { backupPeriod, parseZonedTime } from '../../../src/server/backup/periods.js';
import { openBackupToRestore, type RestoreSourceOptions } from '../../../src/server/backup/restore-source.js';
import { backupOf, header } from '../../backup/samples.js';
import { unpackFixture } from '../../compat/fixtures.js';
import { save } from '../../kv/backup-source.js';
import { Bench, command, del, openMachine, put } from '../../kv/helpers.js';

const root = mkdtempSync(join(tmpdir(), 'kvorum-moment-'));
const { signal } = new AbortController();
const minuteMs = 60_000;
const at = (minute: number): string => new Date(minute * minuteMs).toISOString();

afterAll(() => rmSync(root, { recursive: true }));

/**
 * Revision n is written at minute n. Backups are saved half a minute after revisions 10, 20 and 30, with history from
 * revisions 0, 8 and 24.
 */
function saveHistory(fields: Partial<BackupHeader> = {}, currentOnly = false): Record<string, Buffer> {
  const bench = new Bench();
  const backups: Record<string, Buffer> = {};
  for (let minute = 1; minute <= 30; minute++) {
    bench.nowMs = minute * minuteMs;
    const session = { session: `s${minute}`, created: bench.nowMs };
    bench.one(command(minute % 7 === 0 ? del(`k${(minute - 1) % 4}`) : put(`k${minute % 4}`, `${minute}`), 1, session));
    if (minute % 10 !== 0) continue;
    if (minute > 10) bench.one(command({ kind: 'compact', revision: minute === 20 ? 8 : 24 }, 2, session));
    bench.write();
    const { state, parts } = save(bench.store, currentOnly);
    const savedMs = bench.nowMs + 30_000;
    backups[`${minute}.backup`] = backupOf(parts, { ...header, ...state, currentOnly, savedMs, ...fields });
  }
  return backups;
}

const history = saveHistory();

function directoryOf(files: Record<string, Uint8Array | string | undefined>): string {
  const directory = mkdtempSync(join(root, 'd'));
  for (const [name, content = ''] of Object.entries(files)) writeFileSync(join(directory, name), content);
  return directory;
}

/** Returns the chosen file and its plan. A refusal must leave none of the directories that it created. */
async function choose(path: string, options: RestoreSourceOptions) {
  const parent = mkdtempSync(join(root, 'n'));
  const dataDirectory = join(parent, 'new', 'parents', 'data');
  try {
    const source = await openBackupToRestore([path], dataDirectory, signal, options);
    await source.backup.close();
    return { file: basename(source.path), ...source.plan };
  } catch (error) {
    expect(readdirSync(parent)).toEqual([]);
    throw error;
  }
}

test('a backup from before the first write covers no earlier time, and no gap follows it', () => {
  const empty = { ...header, revision: 0, compactedRevision: 0, wallTimeMs: 0, historyStartMs: 1, savedMs: 30_000 };
  expect(backupPeriod(empty)).toEqual({ startMs: 30_000, endMs: 30_000 });
  const next = { ...empty, revision: 5, wallTimeMs: 80_000, historyStartMs: 60_001, savedMs: 90_000 };
  const backups = [empty, next].map((saved) => {
    return { file: 'f', sizeBytes: 0, totals: undefined, header: saved, period: backupPeriod(saved) };
  });
  expect(gapsBefore(backups)).toEqual([undefined, undefined]);
});

const periods = `from 1970-01-01T00:01:00.001Z to ${at(20.5)}, from 1970-01-01T00:25:00.001Z to ${at(30.5)}`;

describe.each([
  ['this release', history],
  ['a release whose header has no period', saveHistory({ historyStartMs: undefined as never })],
])('a directory of backups from %s', (_name, files) => {
  const directory = directoryOf({ ...files, 'notes.txt': 'not a backup', 'next.partial': files['30.backup'] });

  test.each([
    [{ time: at(3.5) }, '10.backup', 3],
    [{ time: at(9) }, '10.backup', 8],
    [{ time: at(10.2) }, '20.backup', 10],
    [{ time: '1970-01-01T01:15:30+01:00' }, '20.backup', 15],
    [{ time: at(30.5) }, '30.backup', 30],
    [{ revision: 11 }, '20.backup', 11],
    [{ revision: 24 }, '30.backup', 24],
  ])('has the moment %j in %s', async (moment, file, revision) => {
    expect(await choose(directory, moment)).toMatchObject({ file, revision, newestRevision: 30 });
  });

  test.each([
    [{ time: at(0.5) }, 'no backup covers 1970-01-01T00:00:30.000Z'],
    [{ time: at(22) }, 'no backup covers'],
    [{ time: at(31) }, 'after the newest one: if the cluster still runs, use kvorum undo'],
    [{ revision: 23 }, 'no backup covers revision 23'],
    [{ revision: 31 }, 'no backup covers revision 31'],
    [{ time: '1970-01-01T00:05:00' }, 'with a zone'],
    [{}, 'need --time or --revision'],
    [{ revision: 5, sourceCluster: 'other' }, 'no backup is from the cluster other'],
  ])('refuses %j with the available periods', async (moment, problem) => {
    const { message } = (await choose(directory, moment).catch((error: unknown) => error)) as Error;
    expect(message).toContain(problem);
    expect(message).toContain(`${periods}, with revisions 1 to 20, 24 to 30.`);
  });

  test('shows each period, and the gaps', async () => {
    const backups = await Promise.all(
      Object.entries(files).map(async ([file, bytes]) => {
        return { file, sizeBytes: 0, totals: undefined, ...(await readBackupSummary(Readable.from([bytes]))) };
      }),
    );
    expect(coverageLines(backups).at(-1)).toBe(`Gap: no backup covers ${at(20.5)} to 1970-01-01T00:25:00.001Z.`);
    expect(gapsBefore(backups)).toEqual([undefined, undefined, { startMs: 20.5 * minuteMs, endMs: 1_500_001 }]);
    expect(coverageLines(backups.slice(0, 2)).at(-1)).toBe('There is no gap between these periods.');
  });
});

test('a backup that is corrupt after the moment is not used, and another one takes its place', async () => {
  const wrongHash = saveHistory({ contentHash: '1'.repeat(16) })['10.backup'];
  for (const bad of [wrongHash, history['10.backup']?.subarray(0, -1)]) {
    const directory = directoryOf({ ...history, '10.backup': bad, 'empty.backup': '' });
    const warn = vi.fn<(message: string) => void>();
    expect(await choose(directory, { revision: 9, warn })).toMatchObject({ file: '20.backup', revision: 9 });
    expect(warn.mock.calls.join()).toMatch(/skipping .*empty.backup.*10.backup: .*trying another backup/);
    await expect(choose(directory, { revision: 2 })).rejects.toMatchObject({ code: 'CORRUPT' });
  }
});

test('backups of several clusters need the name of one, and the revisions rise above all of them', async () => {
  const restored = { ...header, clusterId: 'c'.repeat(32), revision: 2e15, compactedRevision: 2e15 };
  const directory = directoryOf({ ...history, 'restored.backup': backupOf([], restored) });
  for (const sourceCluster of [undefined, 'shop']) {
    await expect(choose(directory, { revision: 5, sourceCluster })).rejects.toThrow(/2 clusters.* bbbb.* cccc/);
  }
  const options = { revision: 5, sourceCluster: 'bbbb' };
  expect(await choose(directory, options)).toMatchObject({ file: '10.backup', newestRevision: 2e15 });
  await expect(choose(directory, { ...options, shortRevisions: true })).rejects.toThrow('below 10^14');
});

test.each([false, true])(
  "another cluster's backup needs no margin if it kept to the clock; short: %s",
  async (shortRevisions) => {
    const nowMs = 1_900_000_000_000;
    const clock = vi.spyOn(Date, 'now').mockReturnValue(nowMs);
    onTestFinished(() => clock.mockRestore());
    const revision = 9 + restoreRevisionOffset({ ...header, revision: 9 }, nowMs - 5 * minuteMs, { shortRevisions });
    const newestRevisionIfSaved = async (minutesAgo: number): Promise<unknown> => {
      const other = { ...header, clusterId: 'c'.repeat(32), revision, savedMs: nowMs - minutesAgo * minuteMs };
      const directory = directoryOf({ ...history, 'other.backup': backupOf([], other) });
      return (await choose(directory, { revision: 5, sourceCluster: 'bbbb', shortRevisions })).newestRevision;
    };
    expect(await newestRevisionIfSaved(5)).toBe(30);
    // The other cluster was ahead of its clock, or this machine's clock is behind.
    expect(await newestRevisionIfSaved(6)).toBe(revision);
    expect(await newestRevisionIfSaved(-1)).toBe(revision);
  },
);

test('a time is refused if the logged time was ahead, and a revision is not', async () => {
  const file = join(directoryOf(saveHistory({ savedMs: 5 * minuteMs })), '10.backup');
  await expect(choose(file, { time: at(4.5) })).rejects.toThrow('the clock of a node was wrong: use --revision');
  expect(await choose(file, { revision: 4 })).toMatchObject({ revision: 4 });
});

test('an old batch is restored whole or refused', async () => {
  const bench = new Bench();
  const writeAt = (minute: number, ...operations: ClientOperation[]): void => {
    bench.nowMs = minute * minuteMs;
    for (const [i, operation] of operations.entries())
      bench.one(command(operation, i + 1, { session: `s${minute}`, created: bench.nowMs }));
  };
  const restore = (fields: Partial<BackupHeader> = {}): Promise<unknown> => {
    bench.write();
    const { state, parts } = save(bench.store);
    const directory = directoryOf({
      'a.backup': backupOf(parts, { ...header, ...state, savedMs: bench.nowMs, ...fields }),
    });
    return choose(directory, { time: at(1_007) });
  };
  writeAt(1_000, { kind: 'raiseRevision', revision: 10_000 }, put('first', '1'));
  writeAt(1_003, put('a', '1'), put('b', '1'), put('c', '1'));
  const { revision } = bench.machine;
  writeAt(1_008, del('a'));
  writeAt(1_020, put('d', '1'));
  expect(await restore()).toMatchObject({ revision });
  // Compacted history may have filled the table of times. Only a node that has run since then knows.
  writeAt(1_021, { kind: 'compact', revision: revision - 3 });
  await expect(restore()).rejects.toThrow(`use --revision; ${revision} was the last revision before ${at(1_008)}`);
  expect(await restore({ unthinnedSinceMs: bench.machine.unthinnedSinceMs })).toMatchObject({ revision });
  expect(openMachine(bench.store).unthinnedSinceMs).toBe(bench.nowMs);
});

test('a restore reports both passes over the file', async () => {
  const onProgress = vi.fn();
  const totalBytes = history['10.backup']?.length;
  const { backup } = await openBackupToRestore([directoryOf(history)], directoryOf({}), signal, {
    revision: 5,
    onProgress,
  });
  await buffer(backup).finally(() => backup.close());
  expect(onProgress.mock.calls).toEqual(
    [true, false].map((isVerifying) => [{ isVerifying, readBytes: totalBytes, totalBytes }]),
  );
});

test('a backup without history has only its own moment', async () => {
  const file = join(directoryOf(saveHistory({}, true)), '20.backup');
  for (const moment of [{ revision: 19 }, { time: at(19.5) }]) {
    await expect(choose(file, moment)).rejects.toThrow(
      `to ${at(20.5)}, with revisions 20. A backup that was saved with`,
    );
  }
  expect(await choose(file, { time: at(20.2) })).toMatchObject({ revision: 20 });
});

test("a stopped node's backup ends at its last entry, and a salvaged one needs consent", async () => {
  const stopped = join(directoryOf(saveHistory({ source: 'folder' })), '20.backup');
  await expect(choose(stopped, { time: at(20.2) })).rejects.toThrow('no backup covers');
  const salvaged = saveHistory({ salvage: { lost: ['entries'], affectedKeys: 0, isAccessLost: false } });
  const directory = directoryOf({ ...history, '10.backup': salvaged['10.backup'] });
  expect(await choose(directory, { revision: 9 })).toMatchObject({ file: '20.backup' });
  await expect(choose(directory, { revision: 2 })).rejects.toThrow('--accept-data-loss');
});

test('a restore verifies in its data directory, because TMPDIR may be read-only', async () => {
  const close = vi.spyOn(BlockSpool.prototype, 'close');
  onTestFinished(() => close.mockRestore());
  const dataDirectory = directoryOf({});
  const { backup } = await openBackupToRestore([directoryOf(history)], dataDirectory, signal, { revision: 5 });
  await backup.close();
  expect(close.mock.contexts).toMatchObject([{ options: { directory: dataDirectory } }]);
});

test('encrypted backups need their key', async () => {
  const identity = await generateX25519Identity();
  const recipients = [await identityToRecipient(identity)];
  const encrypted = await buffer(encryptBackup(Readable.from([history['20.backup']]), recipients));
  const directory = directoryOf({ '20.backup.age': encrypted });
  await expect(choose(directory, { time: at(12.5) })).rejects.toThrow('20.backup.age: the backup is encrypted');
  expect(await choose(directory, { time: at(12.5), identities: [identity] })).toMatchObject({ revision: 12 });
});

test.each([
  ['2026-01-31T14:06:59.9999Z', '2026-01-31T14:06:59.999Z'],
  ['2026-01-31 14:06+0530', '2026-01-31T08:36:00.000Z'],
  ['2026-01-31T23:30:00-01', '2026-02-01T00:30:00.000Z'],
  ...[
    '2026-01-31',
    '2026-01-31T14:06',
    '2026-02-30T14:06Z',
    '2026-01-31T14:06+25:00',
    '2026-01-31T14:06 CET',
    '10m',
  ].map((text) => [text, undefined]),
])('the time %s is %s', (text = '', expected) => {
  expect(parseZonedTime(text)).toBe(expected && Date.parse(expected));
});

async function readKeys(backup: AsyncIterable<Uint8Array>, query: KeysQuery): Promise<SavedEntry[]> {
  const entries: SavedEntry[] = [];
  for await (const entry of readKeysAtRevision(backup, query)) entries.push(entry);
  return entries;
}

test.each([undefined, 1])('the keys of a range are read at a revision, with %s bytes of memory', async (memory) => {
  const scratch = mkdtempSync(join(root, 't'));
  vi.stubEnv('TMPDIR', scratch);
  onTestFinished(() => void vi.unstubAllEnvs());
  const read = async (revision: number): Promise<string[]> => {
    const query = { revision, start: 'k1', end: 'k3', ...(memory === undefined ? {} : { memoryBytesMax: memory }) };
    const entries = await readKeys(Readable.from([history['20.backup']]), query);
    return entries.map(({ key, value, modRevision }) => `${String(key)}=${String(value)}@${modRevision}`);
  };
  expect(await read(13)).toEqual(['k1=13@13', 'k2=10@10']);
  expect(await read(14)).toEqual(['k2=10@10']);
  expect(await read(20)).toEqual(['k1=17@17', 'k2=18@18']);
  expect(readdirSync(scratch)).toEqual([]);
});

test.each(['0.1.0', '0.2.0', '0.3.0', '0.4.0', '0.5.0', '0.6.0', '0.7.0', '0.8.0', '0.9.0'])(
  'a backup of %s has the keys that its client read in the past',
  async (name) => {
    const directory = directoryOf({});
    const { past } = unpackFixture(`data-${name}`, directory);
    const file = join(directory, 'fixture.backup');
    const backup = await openBackupAtMoment([file], signal, { revision: past.revision });
    const entries = await readKeys(backup, { revision: past.revision, start: '', end: undefined });
    await backup.close();
    expect(
      entries.map(({ key, value, modRevision }) => [Buffer.from(key).toString('hex'), value.length, modRevision]),
    ).toEqual(past.entries.map(({ keyHex, valueBytes, modRevision }) => [keyHex, valueBytes, modRevision]));
    const { period } = await readBackupSummary(Readable.from([readFileSync(file)]));
    const time = new Date(period?.endMs ?? 0).toISOString();
    expect(await choose(file, { time })).toMatchObject({ revision: backup.header.revision });
  },
);

// Tests how backups are ranked and described, and what a failed save leaves behind.

import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { open, type FileHandle } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import type { BackupHeader } from '../../src/client/index.js';
import { rankingLines } from '../../src/cli/backups/ranking.js';
import { rankBackups } from '../../src/backup/ranking.js';
import { metadataLines, type InspectedBackup } from '../../src/cli/backups/description.js';
import { runVerify } from '../../src/cli/backups/inspection.js';
import { saveBackup, type SaveOptions } from '../../src/cli/backups/save.js';
import { backupOf, emptyHeader, header } from '../backup/samples.js';

const of = (file: string, facts: Partial<BackupHeader>): InspectedBackup => ({
  file,
  sizeBytes: 1_000,
  header: { ...header, ...facts },
  totals: undefined,
});

describe('ranking backups', () => {
  test('orders by the term of the last entry, then by its index', () => {
    const backups = [
      of('long', { term: 3, index: 900, revision: 800 }),
      of('newest', { term: 4, index: 120 }),
      of('bare', { term: 4, index: 120, currentOnly: true }),
      of('short', { term: 3, index: 100 }),
    ];
    const order = ['newest', 'bare', 'long', 'short'];
    expect(
      rankBackups(backups)
        .flat()
        .map(({ file }) => file),
    ).toEqual(order);
    expect(
      rankBackups(backups.toReversed())
        .flat()
        .map(({ file }) => file),
    ).toEqual(order);
  });

  test('explains the ranking, and which writes may be missing or unacknowledged', () => {
    const n1 = of('n1', { source: 'folder', term: 4, index: 125, commitIndex: 120 });
    const lines = rankingLines(rankBackups([of('n2', { term: 4, index: 120 }), n1])).join(' ');
    expect(lines).toContain('n1 is the most up to date (log index 125, term 4');
    expect(lines).toContain('Log entries after index 120 may be uncommitted');
    expect(metadataLines(n1, header.savedMs + 7_300_000).join('\n')).toMatch(
      /2 h 2 min ago[^]*the last 5 entries may be uncommitted/,
    );
  });

  test('lists different clusters separately', () => {
    const other = of('other', { clusterId: 'c'.repeat(32), clusterName: null, term: 99 });
    const lines = rankingLines(rankBackups([of('old', { term: 3 }), other, of('new', { term: 4 })])).join('\n');
    expect(lines).toMatch(/^cluster shop.*\n.*\nnew .*\nold [^]*new is the most up to date[^]*\n\ncluster c/);
    expect(lines).not.toContain('other is the most up to date');
  });
});

// Some file systems report a full disk only at sync.
test.each(['writeFile', 'sync'] as const)('a full disk at %s keeps the previous backup', async (call) => {
  const directory = mkdtempSync(join(tmpdir(), 'kvorum-full-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const file = join(directory, 'daily.backup');
  writeFileSync(file, 'of yesterday');
  await using handle = await open(file);
  const full = Object.assign(new Error('no space left on device'), { code: 'ENOSPC' });
  const failing = vi.spyOn(Object.getPrototypeOf(handle) as FileHandle, call).mockRejectedValue(full);
  onTestFinished(() => failing.mockRestore());
  const source = Object.assign(Readable.from([backupOf([], emptyHeader)]), { header });
  const { signal } = new AbortController();
  await expect(saveBackup(source, { file, bytesPerSecondMax: undefined, json: true, signal })).rejects.toMatchObject({
    code: 'DISK',
    message: `cannot write ${file}: no space left on device; free some disk space, or write it elsewhere`,
  });
  expect(readdirSync(directory)).toEqual(['daily.backup']);
  expect(readFileSync(file, 'utf8')).toBe('of yesterday');
  expect(source.destroyed).toBe(true);
});

test('Ctrl-C stops a backup whose source ignores the signal, and leaves no file', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'kvorum-ended-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const source = Object.assign(Readable.from([backupOf([], emptyHeader)]), { header });
  const options = {
    file: join(directory, 'a'),
    bytesPerSecondMax: undefined,
    json: true,
    signal: AbortSignal.abort(),
  };
  await expect(saveBackup(source, options)).rejects.toMatchObject({ name: 'AbortError' });
  expect(readdirSync(directory)).toEqual([]);
});

test('a backup that cannot be restored keeps the previous backup, and does not verify', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'kvorum-incomplete-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const file = join(directory, 'daily.backup');
  writeFileSync(file, 'of yesterday');
  const withoutKeys = backupOf([], { ...emptyHeader, contentHash: header.contentHash });
  const source = Object.assign(Readable.from([withoutKeys]), { header });
  const { signal } = new AbortController();
  const rejected = { code: 'CORRUPT', message: expect.stringContaining('content hash') as string };
  await expect(saveBackup(source, { file, bytesPerSecondMax: undefined, json: true, signal })).rejects.toMatchObject(
    rejected,
  );
  expect([readdirSync(directory), readFileSync(file, 'utf8')]).toEqual([['daily.backup'], 'of yesterday']);
  writeFileSync(file, withoutKeys);
  await expect(runVerify([file], { json: true })).rejects.toMatchObject(rejected);
});

describe('a file that is already a backup', () => {
  async function saveOver(
    first: Partial<BackupHeader>,
    second: Partial<BackupHeader>,
    more: Partial<SaveOptions> = {},
  ) {
    const directory = mkdtempSync(join(tmpdir(), 'kvorum-replaced-'));
    const printed = vi.spyOn(process.stdout, 'write').mockImplementation((_text, done) => {
      (done as unknown as (() => void) | undefined)?.();
      return true;
    });
    onTestFinished(() => {
      printed.mockRestore();
      rmSync(directory, { recursive: true });
    });
    const { signal } = new AbortController();
    const file = join(directory, 'nightly');
    const options = { file, bytesPerSecondMax: undefined, json: true, signal, ...more };
    const save = (facts: Partial<BackupHeader>): Promise<void> => {
      const given = { ...emptyHeader, ...facts };
      return saveBackup(Object.assign(Readable.from([backupOf([], given)]), { header: given }), options);
    };
    await save(first);
    const before = readFileSync(file);
    const outcome = await save(second).then(() => 'replaced', String);
    expect(before.equals(readFileSync(file))).toBe(outcome !== 'replaced');
    return outcome;
  }

  const salvage = { lost: [], affectedKeys: 0, isAccessLost: false };

  test.each<[Partial<BackupHeader>, Partial<BackupHeader>, string]>([
    [{ clusterId: 'real' }, { clusterId: 'empty' }, 'is a backup of cluster real'],
    [{ clusterId: 'real' }, { clusterId: 'restored', earlierIds: ['real'] }, 'is a backup of cluster real'],
    [{ revision: 9, compactedRevision: 9 }, {}, 'holds revision 9'],
    [{}, { salvage }, 'is complete'],
  ])('is replaced by one that lacks its data only on request: %j, %j', async (first, second, reason) => {
    expect(await saveOver(first, second)).toMatch(new RegExp(`${reason}.*--overwrite`));
    expect(await saveOver(first, second, { overwrite: true })).toBe('replaced');
  });

  test('is replaced by a later one of its cluster, and an encrypted one names its cluster', async () => {
    const recipients = [await identityToRecipient(await generateX25519Identity())];
    for (const more of [{}, { recipients }]) expect(await saveOver({}, { savedMs: 7 }, more)).toBe('replaced');
    expect(await saveOver({ clusterId: 'real' }, {}, { recipients })).toContain('is a backup of cluster real');
  });
});

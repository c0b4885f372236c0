// Which settings a member may lose at a restart.

import { mkdtempSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { parseClusterConfig } from '../../../src/server/config/cluster-file.js';
import { checkKeepsSettings, saveStartRecord, type StartSettings } from '../../../src/server/lifecycle/start-record.js';
import { NodeDisk } from '../../../src/storage/disk/node-disk.js';

let root = '';

beforeEach(() => {
  root = realpathSync(mkdtempSync(join(tmpdir(), 'kvorum-start-')));
  onTestFinished(() => rmSync(root, { recursive: true }));
});

function startWith(file: string | undefined, fields: object, options: Partial<StartSettings> = {}): StartSettings {
  const members = [{ id: 'n1', address: '127.0.0.1:1' }];
  return { cluster: { ...parseClusterConfig({ name: 'shop', members, ...fields }, 'the test'), file }, ...options };
}

function restart(before: StartSettings, now: StartSettings): void {
  const disk = new NodeDisk(root);
  saveStartRecord(disk, before);
  checkKeepsSettings(disk, now);
}

test.each([
  ['tls', { tls: {} }],
  ['backup.directory', { backup: { directory: '/b' } }],
  ['audit.file', { audit: { file: 'audit.log' } }],
  ['history.keepMs', { history: { keepMs: 86_400_000 } }],
])('%s is dropped only by an edit of the same file, or on request', (name, fields) => {
  const before = startWith('/a.json', fields);
  for (const file of [undefined, '/b.json'])
    expect(() => restart(before, startWith(file, {}))).toThrow(
      `${name}, which this start lacks: start it with --cluster /a.json,`,
    );
  expect(() => restart(startWith(undefined, fields), startWith(undefined, {}))).toThrow('give those settings again');
  restart(before, startWith('/a.json', {}));
  restart(before, startWith('/b.json', fields));
  restart(before, startWith(undefined, {}, { dropSettings: true }));
});

test('a setting from a flag must be given again, or moved into the file', () => {
  const backup = { directory: '/my backups', intervalMs: 60_000, keep: 99, recipients: ['age1a', 'age1b'] };
  const before = startWith('/a.json', {}, { backup, audit: { level: 'all' } });
  expect(() => restart(before, startWith('/a.json', {}))).toThrow(
    "--backup-dir '/my backups' --backup-interval 60000ms --backup-keep 99 --backup-recipient age1a --backup-recipient age1b --audit all,",
  );
  const unencrypted = { ...before, backup: { ...backup, recipients: undefined } };
  expect(() => restart(before, unencrypted)).toThrow('last ran with backup.recipients, which');
  restart(before, { ...before, backup: { ...backup, directory: '/other' } });
  restart(before, startWith('/a.json', { backup, audit: { level: 'writes' } }));
});

test('a relative backup directory does not move with the working directory', () => {
  const disk = new NodeDisk(root);
  const start = (directory: string) => startWith('/a.json', {}, { backup: { directory } });
  using cwd = vi.spyOn(process, 'cwd').mockReturnValue('/srv');
  restart(start('backups'), start('backups'));
  cwd.mockReturnValue('/home');
  expect(() => checkKeepsSettings(disk, start('backups'))).toThrow('--backup-dir /srv/backups');
  for (const directory of ['../srv/backups', '/home/backups']) checkKeepsSettings(disk, start(directory));
});

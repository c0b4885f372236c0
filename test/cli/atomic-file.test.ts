// Tests which files a backup or export may replace.

import { lstatSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { AtomicFile } from '../../src/cli/backups/atomic-file.js';
import { cleanUpAll, temporaryDirectory } from '../e2e/processes.js';

afterEach(cleanUpAll);

test('a file is replaced only when the new one is complete', async () => {
  const path = join(temporaryDirectory(), 'shop.backup');
  writeFileSync(path, 'old');
  const file = await AtomicFile.create(path);
  await file.write(Buffer.from('new'));
  expect(readFileSync(path, 'utf8')).toBe('old');
  await file.commit();
  expect(readFileSync(path, 'utf8')).toBe('new');
});

test('a symlink such as /dev/stdout is rejected and left in place', async () => {
  const directory = temporaryDirectory();
  const path = join(directory, 'stdout');
  symlinkSync('/dev/null', path);
  await expect(AtomicFile.create(path)).rejects.toThrow(`cannot write ${path}: it is not a regular file`);
  expect([lstatSync(path).isSymbolicLink(), readdirSync(directory)]).toEqual([true, ['stdout']]);
});

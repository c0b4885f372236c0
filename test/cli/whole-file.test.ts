// Tests which files a backup or export may replace.

import { lstatSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { WholeFile } from '../../src/cli/backups/whole-file.js';
import { endAll, temporaryFolder } from '../e2e/processes.js';

afterEach(endAll);

test('a file is replaced only when the new one is complete', async () => {
  const path = join(temporaryFolder(), 'shop.backup');
  writeFileSync(path, 'old');
  const file = await WholeFile.create(path);
  await file.write(Buffer.from('new'));
  expect(readFileSync(path, 'utf8')).toBe('old');
  await file.finish();
  expect(readFileSync(path, 'utf8')).toBe('new');
});

test('a symlink such as /dev/stdout is rejected and left in place', async () => {
  const folder = temporaryFolder();
  const path = join(folder, 'stdout');
  symlinkSync('/dev/null', path);
  await expect(WholeFile.create(path)).rejects.toThrow(`cannot write ${path}: it is not a regular file`);
  expect([lstatSync(path).isSymbolicLink(), readdirSync(folder)]).toEqual([true, ['stdout']]);
});

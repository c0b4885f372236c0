// Files of backups and exports: what may be replaced by one.

import { lstatSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { WholeFile } from '../../src/cli/backups/whole-file.js';
import { endAll, temporaryFolder } from '../e2e/processes.js';

afterEach(endAll);

test('a file is replaced once the next one is whole', async () => {
  const path = join(temporaryFolder(), 'shop.backup');
  writeFileSync(path, 'old');
  const file = await WholeFile.create(path);
  await file.write(Buffer.from('new'));
  expect(readFileSync(path, 'utf8')).toBe('old');
  await file.finish();
  expect(readFileSync(path, 'utf8')).toBe('new');
});

test('what only leads elsewhere, as /dev/stdout does, is refused and stays', async () => {
  const folder = temporaryFolder();
  const path = join(folder, 'stdout');
  symlinkSync('/dev/null', path);
  await expect(WholeFile.create(path)).rejects.toThrow(`cannot write ${path}: it is not a regular file`);
  expect([lstatSync(path).isSymbolicLink(), readdirSync(folder)]).toEqual([true, ['stdout']]);
});

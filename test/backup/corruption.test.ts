// Every truncation and every bit flip of a backup file is rejected with a descriptive error.

import { expect, test } from 'vitest';
import { BackupDecoder, type BackupPart } from '../../src/backup/decoder.js';
import { KvorumError } from '../../src/base/errors.js';
import { leasedBench, save } from '../kv/backup-source.js';
import { backupOf, header } from './samples.js';

const { state, parts } = save(leasedBench().store);
const backup = backupOf(parts, { ...header, ...state });

/** Returns all parts, or the error code. Any other kind of error is rethrown. */
function read(bytes: Uint8Array): BackupPart[] | string {
  const decoder = new BackupDecoder();
  try {
    const found = [...decoder.push(bytes)];
    decoder.end();
    return found;
  } catch (error) {
    if (!KvorumError.is(error) || error.message.length < 20) throw error;
    return error.code;
  }
}

test('a backup truncated at any byte is rejected', () => {
  expect(read(backup)).toBeInstanceOf(Array);
  for (let length = 0; length < backup.length; length++) {
    expect([length, read(backup.subarray(0, length))]).toEqual([length, 'CORRUPT']);
  }
});

test('a backup with any single bit flipped is rejected', () => {
  for (let bit = 0; bit < 8 * backup.length; bit++) {
    const corrupted = backup.slice();
    corrupted[bit >> 3] = (corrupted[bit >> 3] ?? 0) ^ (1 << (bit & 7));
    expect([bit, read(corrupted)]).toEqual([bit, 'CORRUPT']);
  }
});

// The percentage and the time left of a backup and a restore.

import { expect, test } from 'vitest';
import { addVersionsToTotals, zeroTotals } from '../../src/backup/bodies.js';
import { createRestoreReporter } from '../../src/cli/backups/restore-progress.js';
import { estimateShareRead } from '../../src/cli/backups/save.js';
import { header } from '../backup/samples.js';
import { save } from '../kv/backup-source.js';
import { Bench, del, put } from '../kv/helpers.js';

test.each([false, true])('a backup is measured by its bytes; currentOnly: %s', (currentOnly) => {
  const bench = new Bench();
  for (const operation of [put('a', 'x'.repeat(20_000)), put('b', '1'), put('b', '2'), del('b')]) bench.run(operation);
  bench.write();
  const { state, parts } = save(bench.store, currentOnly);
  const versions = parts.flatMap((part) => (part.kind === 'versions' ? part.versions : []));
  const shareAfter = (count: number): number =>
    estimateShareRead(
      { ...header, ...state, currentOnly },
      { totalsRead: addVersionsToTotals(zeroTotals, versions.slice(0, count)), lastRevisionRead: count },
    );
  expect(shareAfter(1)).toBeGreaterThan(0.98);
  expect(shareAfter(4)).toBe(1);
});

test('a restore prints a line every five seconds, with the speed of the current pass', () => {
  const lines: string[] = [];
  let nowMs = 0;
  const report = createRestoreReporter(
    (line) => lines.push(line),
    () => nowMs,
  );
  for (const step of [25, 10]) {
    for (let readBytes = step; readBytes <= 100; readBytes += step) {
      nowMs += 1_000;
      report({ isVerifying: step === 25, readBytes, totalBytes: 100 });
    }
  }
  expect(lines).toEqual([
    'verifying the backup: 50%, about 2 s left',
    'restoring the backup: 30%, about 7 s left',
    'restoring the backup: 80%, about 2 s left',
  ]);
});

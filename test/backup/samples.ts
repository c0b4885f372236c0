// Generates and decodes backups for tests.

import * as fc from 'fast-check';
import { BackupDecoder, type BackupPart } from '../../src/backup/decoder.js';
import { BackupEncoder } from '../../src/backup/encoder.js';
import type { BackupHeader } from '../../src/backup/header.js';
import type { SavedPart, SavedVersion } from '../../src/kv/backup/types.js';

export const header: BackupHeader = {
  clusterId: 'b'.repeat(32),
  earlierIds: [],
  clusterName: 'shop',
  nodeId: 'n2',
  source: 'member',
  index: 40,
  term: 3,
  commitIndex: 40,
  revision: 1_000_000,
  compactedRevision: 7,
  currentOnly: false,
  formatLevel: 4,
  clusterTimeMs: 5_000,
  wallTimeMs: 1_700_000_000_000,
  savedMs: 1_700_000_000_500,
  contentHash: '0123456789abcdef',
  supersededBytes: 12,
};

const key = fc.uint8Array({ maxLength: 12 }).map((bytes) => Buffer.from(bytes).toString('latin1'));
const count = fc.nat(Number.MAX_SAFE_INTEGER);

const content = fc.oneof(
  fc.record({
    key,
    deleted: fc.constant(false),
    value: fc.uint8Array({ maxLength: 400 }),
    createRevision: count,
    version: count,
    leaseId: count,
  }),
  key.map((name) => ({
    key: name,
    deleted: true,
    value: new Uint8Array(0),
    createRevision: 0,
    version: 0,
    leaseId: 0,
  })),
);

/** Ascending versions, some of which share a revision. */
export const versionsOf: fc.Arbitrary<SavedVersion[]> = fc
  .array(fc.tuple(fc.nat(2), content), { maxLength: 30 })
  .map((steps) => {
    let [revision, sub] = [1, -1];
    return steps.map(([step, rest]) => {
      revision += step;
      sub = step === 0 ? sub + 1 : 0;
      return { revision, sub, ...rest };
    });
  });

/** The header of a backup without versions that can be restored. */
export const emptyHeader: BackupHeader = { ...header, revision: 7, contentHash: '0'.repeat(16) };

export function backupOf(parts: readonly SavedPart[], given = header): Buffer {
  const encoder = new BackupEncoder();
  return Buffer.concat([
    encoder.encodePreamble(given),
    ...parts.flatMap((part) => encoder.encodePart(part)),
    encoder.end(),
  ]);
}

/** Decodes all parts of a backup, or throws. */
export function partsOf(backup: Uint8Array, sliceBytes = Infinity): BackupPart[] {
  const decoder = new BackupDecoder();
  const parts: BackupPart[] = [];
  for (let at = 0; at < backup.length; at += sliceBytes) {
    parts.push(...decoder.push(backup.subarray(at, at + sliceBytes)));
  }
  decoder.end();
  return parts;
}

export function versionsIn(parts: readonly BackupPart[]): SavedVersion[] {
  return parts.flatMap((part) =>
    part.kind === 'versions' ? part.versions.map((one) => ({ ...one, value: new Uint8Array(one.value) })) : [],
  );
}

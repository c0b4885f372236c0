// The backup format: data round-trips however the file is chunked, and missing, extra or altered bytes are
// rejected.

import { brotliCompressSync, constants } from 'node:zlib';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { BackupDecoder } from '../../src/backup/decoder.js';
import { BackupCompressor } from '../../src/backup/compressor.js';
import { bodyBytesMax, FrameReader, FrameWriter } from '../../src/backup/frames.js';
import { encodeHeader } from '../../src/backup/header.js';
import { KvorumError } from '../../src/base/errors.js';
import type { SavedPart, SavedVersion } from '../../src/kv/backup/types.js';
import { iterations } from '../iterations.js';
import { backupOf, header, partsOf, versionsIn, versionsOf } from './samples.js';

const noBytes = new Uint8Array(0);
const revisionTimes = [{ revision: 3, clusterTimeMs: 1_000, wallTimeMs: 2_000, supersededBytes: 64 }];

async function packedOf(plain: Buffer, sliceBytes = Infinity): Promise<Buffer> {
  const [decoder, packer] = [new BackupDecoder(), new BackupCompressor()];
  const packed: Uint8Array[] = [];
  for (let at = 0; at < plain.length; at += sliceBytes) {
    for (const { frame } of decoder.pushWithFrames(plain.subarray(at, at + sliceBytes)))
      packed.push(...(await packer.compressFrame(frame)));
  }
  return Buffer.concat(packed);
}

const put = (revision: number, key: string, value: string): SavedVersion => ({
  revision,
  sub: 0,
  key,
  deleted: false,
  value: Buffer.from(value),
  createRevision: revision,
  version: 1,
  leaseId: 0,
});

const deletion = (revision: number, key: string): SavedVersion => ({
  ...put(revision, key, ''),
  deleted: true,
  createRevision: 0,
  version: 0,
});

const small: readonly SavedPart[] = [
  { kind: 'versions', versions: [put(1, 'a', '{"name":"Ada"}'.repeat(30)), put(2, 'b', '1')] },
  { kind: 'versions', versions: [deletion(3, 'b')] },
  { kind: 'revisionTimes', revisionTimes },
];

/** The code of what is thrown; `whole` when nothing is. */
function verdictOf(backup: Uint8Array): string {
  try {
    partsOf(backup);
    return 'whole';
  } catch (error) {
    if (KvorumError.is(error)) return error.code;
    throw error;
  }
}

describe('a backup', () => {
  test('round-trips however its bytes are chunked', async () => {
    const property = fc.property(versionsOf, fc.nat(20), fc.integer({ min: 1, max: 700 }), (all, cut, slice) => {
      const parts: SavedPart[] = [
        { kind: 'versions', versions: all.slice(0, cut) },
        { kind: 'versions', versions: all.slice(cut) },
        { kind: 'revisionTimes', revisionTimes },
      ];
      const found = partsOf(backupOf(parts), slice);
      expect(found[0]).toEqual({ kind: 'header', header });
      expect(versionsIn(found)).toEqual(all.map((one) => ({ ...one, value: new Uint8Array(one.value) })));
      expect(found.at(-2)).toEqual({ kind: 'revisionTimes', revisionTimes });
      const deletions = all.filter(({ deleted }) => deleted).length;
      expect(found.at(-1)).toMatchObject({ totals: { versions: all.length - deletions, deletions } });
    });
    await fc.assert(property, { numRuns: iterations(200, 50) });
  });

  test('is split into frames of bounded size, whatever the input batch', () => {
    const versions = Array.from({ length: 30 }, (_, at) => put(at + 1, `k${at}`, 'x'.repeat(60_000)));
    const parts = partsOf(backupOf([{ kind: 'versions', versions }]));
    expect(parts.filter(({ kind }) => kind === 'versions').length).toBeGreaterThan(5);
    expect(versionsIn(parts)).toHaveLength(30);
  });

  test('keeps its frame order when concurrent compressions finish out of order', async () => {
    const versions = Array.from({ length: 20 }, (_, at) => put(at + 1, 'k', 'x'.repeat([5_000, 300, 1][at % 3] ?? 0)));
    const plain = backupOf(versions.map((version) => ({ kind: 'versions', versions: [version] })));
    expect(versionsIn(partsOf(await packedOf(plain)))).toEqual(versionsIn(partsOf(plain)));
  });

  test('is not compressed if its checksums are valid but its versions are not', async () => {
    const plain = backupOf([2, 1].map((at) => ({ kind: 'versions', versions: [put(at, 'k', 'v')] })));
    await expect(packedOf(plain)).rejects.toThrow('1.0 is out of order: it comes after 2.0');
  });

  test.each([
    { formatLevel: 10, version: 4, compression: 'brotli' },
    { formatLevel: 13, version: 4, compression: 'brotli' },
  ])(
    'is smaller when compressed at format level $formatLevel, and decodes to the same data',
    async ({ formatLevel, ...frame }) => {
      const plain = backupOf(small, { ...header, formatLevel });
      const backup = await packedOf(plain, 100);
      expect([...new FrameReader().push(backup)][1]).toMatchObject(frame);
      expect(backup.length).toBeLessThan(plain.length / 1.3);
      expect(versionsIn(partsOf(backup))).toEqual(versionsIn(partsOf(plain)));
    },
  );
});

describe.each(['plain', 'packed'])('a small backup, %s', (form) => {
  const given = async (): Promise<Buffer> => {
    const plain = backupOf(small);
    return form === 'plain' ? plain : packedOf(plain);
  };

  test('is rejected if truncated anywhere or followed by extra data', async () => {
    const backup = await given();
    expect(verdictOf(backup)).toBe('whole');
    for (let length = 0; length < backup.length; length++) {
      expect([length, verdictOf(backup.subarray(0, length))]).toEqual([length, 'CORRUPT']);
    }
    expect(verdictOf(Buffer.concat([backup, Buffer.alloc(1)]))).toBe('CORRUPT');
    expect(verdictOf(Buffer.concat([backup, backup]))).toBe('CORRUPT');
  });

  test('is rejected with any single bit flipped', async () => {
    const backup = await given();
    for (let bit = 0; bit < backup.length * 8; bit++) {
      const rotten = Buffer.from(backup);
      rotten[bit >> 3] = (rotten[bit >> 3] ?? 0) ^ (1 << (bit & 7));
      // A higher format version gets its own error, because that file may be intact.
      const isVersion = bit >> 3 >= 8 && bit >> 3 < 12 && rotten.readUInt32BE(8) > 5;
      expect([bit, verdictOf(rotten)]).toEqual([bit, isVersion ? 'FORMAT' : 'CORRUPT']);
    }
  });
});

test.each([
  [3, 0, 'unknown kind'],
  [4, bodyBytesMax + 1, 'cannot be decompressed'],
])('a Brotli frame in format %i that expands to %i bytes is rejected', (version, bytes, problem) => {
  const writer = new FrameWriter();
  writer.formatVersion = version;
  const body = brotliCompressSync(Buffer.alloc(bytes), { params: { [constants.BROTLI_PARAM_QUALITY]: 0 } });
  const frames = [writer.write('header', encodeHeader(header)), writer.write('versions', body, 'brotli')];
  expect(() => partsOf(Buffer.concat(frames))).toThrow(problem);
});

test('frames from another backup or in another order are rejected', () => {
  const parts = (key: string): SavedPart[] =>
    [1, 2, 3].map((revision) => ({ kind: 'versions', versions: [put(revision, key, 'v')] }));
  const [one, other] = [backupOf(parts('a')), backupOf(parts('b'))];
  const chunkBytes = 16 + 15 + 1 + 28 + 1;
  const begin = one.length - 48 - 3 * chunkBytes;
  const chunk = (backup: Buffer, at: number): Buffer =>
    backup.subarray(begin + at * chunkBytes, begin + (at + 1) * chunkBytes);
  const end = one.subarray(-48);
  const put3 = (chunks: readonly Buffer[]): Buffer => Buffer.concat([one.subarray(0, begin), ...chunks, end]);
  expect(verdictOf(put3([chunk(one, 0), chunk(one, 1), chunk(one, 2)]))).toBe('whole');
  expect(verdictOf(put3([chunk(one, 0), chunk(other, 1), chunk(one, 2)]))).toBe('CORRUPT');
  expect(verdictOf(put3([chunk(one, 1), chunk(one, 0), chunk(one, 2)]))).toBe('CORRUPT');
  expect(verdictOf(put3([chunk(one, 0), chunk(one, 2)]))).toBe('CORRUPT');
});

test('versions that no store can hold are rejected despite valid checksums', () => {
  const wrong: readonly SavedPart[][] = [
    [{ kind: 'versions', versions: [put(2, 'a', ''), put(1, 'b', '')] }],
    [{ kind: 'versions', versions: [put(header.revision + 1, 'a', '')] }],
    [{ kind: 'versions', versions: [put(1, 'k'.repeat(4_097), '')] }],
    [{ kind: 'versions', versions: [{ ...put(1, 'a', ''), value: new Uint8Array(1_048_577) }] }],
    [
      { kind: 'revisionTimes', revisionTimes },
      { kind: 'versions', versions: [put(1, 'a', '')] },
    ],
  ];
  for (const parts of wrong) expect(verdictOf(backupOf(parts))).toBe('CORRUPT');
  expect(verdictOf(backupOf([], { ...header, contentHash: 'none' }))).toBe('CORRUPT');
  expect(verdictOf(noBytes)).toBe('CORRUPT');
});

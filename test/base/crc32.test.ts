// The checksum for runtimes without `zlib.crc32` equals zlib's, and no module bypasses it.

import * as fc from 'fast-check';
import { readdirSync, readFileSync } from 'node:fs';
import { crc32 } from 'node:zlib';
import { expect, test } from 'vitest';
import { portableCrc32 } from '../../src/base/crc32.js';

test('the portable CRC-32 equals that of zlib', async () => {
  expect(portableCrc32('123456789')).toBe(0xcbf43926);
  const data = fc.oneof(fc.uint8Array({ minLength: 1 }), fc.string({ minLength: 1, unit: 'grapheme-composite' }));
  await fc.assert(
    fc.property(data, fc.nat(0xffffffff), (bytes, previous) => {
      expect(portableCrc32(bytes, previous)).toBe(crc32(bytes, previous));
    }),
  );
});

test('no source imports crc32 from node:zlib, which fails to load on Node 22.1', () => {
  const source = new URL('../../src/', import.meta.url);
  const importers = readdirSync(source, { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.ts'))
    .filter((path) => /\bcrc32\b[^;]*\} from 'node:zlib'/.test(readFileSync(new URL(path, source), 'utf8')));
  expect(importers).toEqual([]);
});

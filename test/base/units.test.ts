// Sizes and durations as people read them.

import { expect, test } from 'vitest';
import { formatBytes, formatDuration } from '../../src/base/units.js';

test.each([
  [0, '0 B'],
  [1_023, '1023 B'],
  [1_024, '1 KiB'],
  [2 ** 20 - 1, '1 MiB'],
  [12_345_678, '11.8 MiB'],
  [320 * 2 ** 20, '320 MiB'],
  [5e9, '4.7 GiB'],
  [2 ** 50, '1024 TiB'],
])('%d bytes are %s', (bytes, text) => expect(formatBytes(bytes)).toBe(text));

test.each([
  [-5, '0 s'],
  [0.25, '250 µs'],
  [5.21, '5.2 ms'],
  [217, '217 ms'],
  [999.6, '1.0 s'],
  [4_230, '4.2 s'],
  [59_960, '1 min'],
  [61_000, '1 min 1 s'],
  [3_599_900, '1 h'],
  [5_400_000, '1 h 30 min'],
  [86_400_000, '24 h'],
  [172_799_000, '2 days'],
  [600_000_000, '6 days 23 h'],
])('%d ms are %s', (durationMs, text) => expect(formatDuration(durationMs)).toBe(text));

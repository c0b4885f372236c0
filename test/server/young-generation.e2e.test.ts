// The young generation of a node's process stays small. Without the limit, this fails on Node 24.

import { afterAll, expect, test } from 'vitest';
import { cleanUpAll, startProgram } from '../e2e/processes.js';

afterAll(cleanUpAll);

const source = new URL('../../src/server/resources/young-generation.ts', import.meta.url);
const loader = new URL('../loader.js', import.meta.url);

/** Allocates objects that survive a collection, which makes V8 grow the young generation. Prints its peak in MiB. */
const script = `
  import { getHeapSpaceStatistics } from 'node:v8';
  import { limitYoungGeneration } from '${source.href}';
  limitYoungGeneration([]);
  const kept = [];
  let peak = 0;
  for (let round = 0; round < 300; round++) {
    kept[round % 16] = Array.from({ length: 15_000 }, (_, at) => ({ at }));
    await new Promise(setImmediate);
    peak = Math.max(peak, getHeapSpaceStatistics().find((space) => space.space_name === 'new_space').space_size);
  }
  process.stdout.write(String(peak / 2 ** 20));`;

test('the two semi-spaces grow to about 16 MiB each, and no further', async () => {
  const flags = ['--import', loader.href, '--input-type=module', '--eval', script];
  const { stdout, stderr } = await startProgram(process.execPath, flags).result;
  expect(stderr).toBe('');
  expect(Number(stdout)).toBeGreaterThan(12);
  expect(Number(stdout)).toBeLessThanOrEqual(48);
});

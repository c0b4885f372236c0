// The pinned LevelDB stops mapping tables once the placeholders hold its mappings. That lasts for the whole process.

import { readdirSync, readFileSync } from 'node:fs';
import { promisify } from 'node:util';
import { afterEach, expect, test } from 'vitest';
import { openDatabase } from '../../src/storage/leveldb/database.js';
import { applyMappingLimit, limitTableMappings, mayMapTables } from '../../src/storage/leveldb/mapping-limit.js';
import { openLevelStore } from '../../src/storage/leveldb/store.js';
import { cleanUpAll, onCleanup, temporaryDirectory } from '../e2e/processes.js';

afterEach(cleanUpAll);

const countMappings = (directory: string): number =>
  readFileSync('/proc/self/maps', 'utf8').split(`${directory}/`).length - 1;
const countDescriptors = (): number => readdirSync('/proc/self/fd').length;

async function isNewTableMapped(): Promise<boolean> {
  const database = await openDatabase(temporaryDirectory());
  onCleanup(() => database.close());
  const key = Buffer.from('a');
  await database.put(key, key);
  await database.compactRange(key, key);
  expect(database.getSync(key)).toEqual(key);
  return countMappings(database.location) > 0;
}

test.each([
  [1_024, 0, 512],
  [1_024, 513, 640],
  [512, 0, 128],
  [4_096, 100, 3_584],
])('in %i MiB, a store that opened with %i MiB is mapped up to %i MiB', (memoryMiB, openingMiB, limitMiB) => {
  const mayMap = (sizeMiB: number) => mayMapTables(memoryMiB * 2 ** 20, sizeMiB * 2 ** 20, openingMiB * 2 ** 20);
  expect([mayMap(limitMiB), mayMap(limitMiB + 1)]).toEqual([true, false]);
});

test.runIf(process.platform === 'linux')('tables are mapped until a store outgrows the memory', async () => {
  const directory = temporaryDirectory();
  await applyMappingLimit(directory, 2 ** 50);
  expect(await isNewTableMapped(), 'without the limit, as in an embedded node').toBe(true);

  limitTableMappings(2 ** 30);
  await applyMappingLimit(directory, 640 * 2 ** 20);
  expect(await isNewTableMapped(), 'with a store that just fits').toBe(true);

  limitTableMappings(400_000);
  const store = await openLevelStore(directory);
  onCleanup(() => promisify(store.close.bind(store))());
  await applyMappingLimit(`${directory}/missing`, 2 ** 50);
  expect(await isNewTableMapped(), 'with a small store, and after a failed attempt').toBe(true);

  const descriptorCount = countDescriptors();
  await promisify(store.writeBatch.bind(store))([{ type: 'put', key: 'a', value: new Uint8Array(100_001) }]);
  await store.measureBytesOnDisk();
  expect(countMappings(directory)).toBe(997);
  expect(countDescriptors() - descriptorCount).toBeLessThan(10);
  expect(readdirSync(directory)).not.toContain('placeholders');
  expect(await isNewTableMapped()).toBe(false);
});

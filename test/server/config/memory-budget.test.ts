// The memory budget: how it is divided, when it is rejected, and how it is configured.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { describe, expect, onTestFinished, test } from 'vitest';
import { gibibyte, mebibyte } from '../../../src/base/settings.js';
import { resolveStartConfig } from '../../../src/cli/commands/start/config.js';
import { parseSize } from '../../../src/cli/terminal/options.js';
import { parseClusterConfig } from '../../../src/server/config/cluster-file.js';
import { bytesMaxByPart } from '../../../src/server/config/memory-budget.js';
import { defaultNodeConfig, type NodeConfig } from '../../../src/server/config/node-config.js';

const members = [{ id: 'n1', address: '127.0.0.1:7401' }];

/** In MiB. */
type Given = Partial<Record<'budget' | 'cache' | 'group' | 'entries', number | undefined>>;

function fileOf({ budget, cache, group, entries }: Given): object {
  const bytes = (size: number | undefined): number | undefined => size && size * mebibyte;
  const file = {
    members,
    memory: { budgetBytes: bytes(budget) },
    store: { cacheBytesMax: bytes(cache), groupBytesMax: bytes(group) },
    raft: { entryCacheBytesMax: bytes(entries) },
  };
  return JSON.parse(JSON.stringify(file)) as object;
}

const configOf = (given: Given): NodeConfig => parseClusterConfig(fileOf(given), 'test.json').node;

/** Budget, cache, memtable and log entries, in MiB. */
function sizesOf({ memory, store, raft }: NodeConfig): number[] {
  const sizes = [memory.budgetBytes, store.cacheBytesMax, store.groupBytesMax, raft.entryCacheBytesMax];
  return sizes.map((bytes) => bytes / mebibyte);
}

describe('the memory budget', () => {
  test('gives the defaults of its parts by default', () => {
    const expected = { ...defaultNodeConfig, limits: { ...defaultNodeConfig.limits, connectionStreamsMax: 4_000 } };
    expect(configOf({})).toEqual(expected);
    expect(configOf({ budget: defaultNodeConfig.memory.budgetBytes / mebibyte })).toEqual(expected);
  });

  test.each<[Given, number[]]>([
    [{}, [112, 48, 8, 32]],
    [{ budget: 56 }, [56, 24, 4, 16]],
    [{ budget: 1_088 }, [1_088, 1_024, 8, 32]],
    [{ budget: 4_096 }, [4_096, 2_048, 8, 32]],
    [{ budget: 112, entries: 64 }, [112, 16, 8, 64]],
    [{ budget: 256, group: 16 }, [256, 160, 16, 32]],
    [{ budget: 112, cache: 80 }, [112, 80, 4, 16]],
    [{ budget: 112, cache: 48, group: 8, entries: 32 }, [112, 48, 8, 32]],
    [{ entries: 512 }, [592, 48, 8, 512]],
    [{ cache: 1_024, group: 1_024, entries: 1_024 }, [6_144, 1_024, 1_024, 1_024]],
    [{ cache: 1, group: 1, entries: 1 }, [16, 1, 1, 1]],
  ])('%j is divided into %j', (given, sizes) => {
    expect(sizesOf(configOf(given))).toEqual(sizes);
  });

  test('is never exceeded, and is rejected only if the parts cannot fit', async () => {
    const part = fc.option(fc.integer({ min: 1, max: 100 }), { nil: undefined });
    const budget = fc.integer({ min: 16, max: 400 });
    await fc.assert(
      fc.property(fc.record({ budget, cache: part, group: part, entries: part }), (given) => {
        const leastMebibytes = (given.cache ?? 1) + 4 * (given.group ?? 1) + (given.entries ?? 1);
        if (leastMebibytes > given.budget) {
          expect(() => configOf(given)).toThrow('but its parts take');
          return;
        }
        const { keys, groups, entries } = bytesMaxByPart(configOf(given));
        expect(keys + groups + entries).toBeLessThanOrEqual(given.budget * mebibyte);
      }),
      { numRuns: 500, examples: [[{ budget: 16, cache: 11, group: undefined, entries: undefined }]] },
    );
  });

  test('is rejected with the sizes and advice', () => {
    expect(() => configOf({ budget: 64, cache: 48, group: 8 })).toThrow(
      'test.json: the memory budget is 64 MiB, but its parts take 81 MiB, 17 MiB too much: ' +
        'store.cacheBytesMax 48 MiB (set), ' +
        '4 times store.groupBytesMax 8 MiB (set), raft.entryCacheBytesMax 1 MiB (not set); ' +
        'raise memory.budgetBytes or --memory-budget, or lower or leave out a part that is set',
    );
    expect(() => configOf({ budget: 2 })).toThrow(
      'test.json: memory.budgetBytes must be a whole number from 16,777,216 to 8,589,934,592, not 2097152',
    );
  });
});

describe('--memory-budget', () => {
  test('overrides the cluster file, and works without one', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'kvorum-budget-'));
    onTestFinished(() => rmSync(directory, { recursive: true }));
    const cluster = join(directory, 'cluster.json');
    writeFileSync(cluster, JSON.stringify(fileOf({ budget: 100, entries: 64 })));
    const sizesWith = async (more: object): Promise<number[]> => {
      const flags = { node: 'n1', dataDir: join(directory, 'n1'), memoryBudget: gibibyte, ...more };
      return sizesOf((await resolveStartConfig(flags, new AbortController().signal)).readCluster().node);
    };
    const address = '127.0.0.1:7409';
    expect(await sizesWith({ cluster })).toEqual([1_024, 928, 8, 64]);
    expect(await sizesWith({ cluster, address })).toEqual([1_024, 928, 8, 64]);
    const joining = {
      address,
      join: '127.0.0.1:7401',
      token: `kvorum-join.${'0'.repeat(16)}.1.${'A'.repeat(43)}`,
    };
    expect(await sizesWith(joining)).toEqual([1_024, 960, 8, 32]);
    await expect(sizesWith({ ...joining, memoryBudget: 1 })).rejects.toThrow(/^--memory-budget: .* 16,777,216/);
    await expect(sizesWith({ cluster, memoryBudget: 1 })).rejects.toThrow('json with --memory-budget: ');
  });

  test('is a size with its unit', () => {
    expect(['512MiB', '1.5GiB', '200MB', '1GB'].map(parseSize)).toEqual([2 ** 29, 1.5 * 2 ** 30, 2e8, 1e9]);
    for (const text of ['512', 'MiB', '-1GiB', '1G']) expect(() => parseSize(text)).toThrow('such as 512MiB');
  });
});

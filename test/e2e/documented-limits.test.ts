// Every bound in docs/reference/limits.md and docs/reference/settings.md, read from the pages: the library, the command line and the
// cluster file accept it at its edge, and refuse one step beyond it with the limit named. A row that is added to
// either page fails this test until it is covered.

import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { runnableCommands, createProgram, fullCommandName } from '../../src/cli/main.js';
import type { Kvorum, Transaction, WriteStep } from '../../src/client/index.js';
import { kvLimits } from '../../src/kv/commands.js';
import { parseClusterConfig } from '../../src/server/config/cluster-file.js';
import { testCluster } from '../../src/testing/index.js';
import { errorOf } from '../errors.js';
import { watchUnhandled } from '../testing/test-cluster-fixture.js';

watchUnhandled();

/** The cells of each table row, from the heading `from` on. */
function rowsOf(page: string, from = ''): string[][] {
  const text = readFileSync(new URL(`../../docs/reference/${page}`, import.meta.url), 'utf8');
  const lines = text.slice(text.indexOf(from)).split('\n');
  const rows = lines.filter(
    (line, at) => line.startsWith('| ') && !/^\| ?-/.test(line) && !/^\| ?-/.test(lines[at + 1] ?? ''),
  );
  return rows.map((line) =>
    line
      .split('|')
      .slice(1, -1)
      .map((cell) => cell.trim()),
  );
}

const units: Record<string, number> = {
  KiB: 2 ** 10,
  MiB: 2 ** 20,
  GiB: 2 ** 30,
  s: 1_000,
  days: 86_400_000,
};

/** The numbers of a cell, in bytes or milliseconds where they have a unit. */
function numbersOf(cell: string): number[] {
  const found = [...cell.matchAll(/(\d+(?:,\d{3})*)(?: (\w+))?/g)];
  return found.map(([, digits = '', unit = '']) => Number(digits.replaceAll(',', '')) * (units[unit] ?? 1));
}

const list = <T>(length: number, of: (at: number) => T): T[] => Array.from({ length }, (_, at) => of(at));
const keys = (count: number): string[] => list(count, (at) => `k${at}`);
const puts = (count: number): WriteStep[] => keys(count).map((put) => ({ put, value: '' }));
const bytes = (count: number): Uint8Array => new Uint8Array(count);
const mebibyte = 2 ** 20;

/** Writes the keys of `keys(count)`, in several revisions. */
async function fill(kv: Kvorum, count: number, lease?: number): Promise<void> {
  const steps = keys(count).map((put) => ({ put, value: '', lease }));
  while (steps.length > 0) await kv.batch(steps.splice(0, 10_000));
}

function nested(depth: number): Transaction {
  return depth === 1 ? { success: puts(1) } : { success: [{ transaction: nested(depth - 1) }] };
}

/** Keys `a` and `b` with values, `total` bytes in all. */
async function storeBytes(kv: Kvorum, total: number): Promise<void> {
  await kv.put('a', bytes(mebibyte));
  await kv.put('b', bytes(total - mebibyte - 2));
}

interface Probe {
  /** The first cell of its row. */
  readonly row: string;
  readonly name: string;
  /** Which number of the row's second cell it tests. Default: the first. */
  readonly number?: number;
  /** -1 for a lower bound. Default 1. */
  readonly step?: number;
  /** It is refused without any request reaching a node. */
  readonly isLocal?: true;
  run(kv: Kvorum, amount: number): Promise<unknown>;
}

const ttlCalls: Record<string, (kv: Kvorum, ttlMs: number) => Promise<unknown>> = {
  put: (kv, ttlMs) => kv.put('k', '', { ttlMs }),
  batch: (kv, ttlMs) => kv.batch([{ put: 'k', value: '', ttlMs }]),
  transact: (kv, ttlMs) => kv.transact((scope) => scope.put('k', '', { ttlMs })),
  lease: (kv, ttlMs) => kv.lease({ ttlMs }),
  grantLease: (kv, ttlMs) => kv.grantLease({ ttlMs }),
  keep: async (kv, ttlMs) => {
    let registered = (): void => undefined;
    const { lease } = await kv.keepAlive(() => registered(), { ttlMs });
    // It must be able to register again, too.
    const again = new Promise<void>((resolve) => (registered = resolve));
    await lease?.revoke();
    await again;
  },
  withLock: (kv, ttlMs) => kv.withLock('locks/a', () => undefined, { ttlMs }),
  lead: (kv, ttlMs) => kv.lead('locks/a', () => undefined, { ttlMs }),
  barrier: (kv, ttlMs) => kv.barrier('start', { parties: 1, ttlMs }),
  queue: async (kv, ttlMs) => {
    const queue = kv.queue('jobs', { ttlMs });
    await queue.push('job');
    await (await queue.take()).done();
  },
};

const ttlRow = 'TTL of a lease or lock';
const keyTtlCalls = ['put', 'batch', 'transact'];
const sizeRow = 'transaction size';
const readRow = '… keys and values read, also by `getMany`';
const touchRow = '… distinct keys touched';
/** What a transaction with two puts of one-byte keys takes besides the second value. */
const sizeOverhead = 49 + 2 * (8 + 1) + mebibyte;
const twoPuts = (size: number) => [
  { put: 'a', value: bytes(mebibyte) },
  { put: 'b'.repeat(1 + 2_000), value: bytes(size - sizeOverhead - 2_000) },
];

const probes: readonly Probe[] = [
  { row: 'key size', name: 'put', isLocal: true, run: (kv, n) => kv.put('k'.repeat(n), '') },
  { row: 'key size', name: 'getMany', isLocal: true, run: (kv, n) => kv.getMany(['k'.repeat(n)]) },
  {
    row: 'key size',
    name: 'range',
    isLocal: true,
    run: async (kv, n) => kv.range({ after: 'k'.repeat(n) }).all(),
  },
  {
    row: '… the prefix of `putStamped`',
    name: 'batch',
    isLocal: true,
    run: (kv, n) => kv.batch([{ putStamped: 'k'.repeat(n), value: '' }]),
  },
  { row: 'value size', name: 'put', isLocal: true, run: (kv, n) => kv.put('k', bytes(n)) },
  { row: 'value size', name: 'update', run: (kv, n) => kv.update('k', () => bytes(n)) },
  {
    row: 'keys of `getMany`',
    name: 'getMany',
    run: async (kv, n) => {
      await kv.put('k', '');
      expect(await kv.getMany(list(n, () => 'k'))).toHaveLength(n);
    },
  },
  { row: sizeRow, name: 'batch', isLocal: true, run: (kv, n) => kv.batch(twoPuts(n)) },
  {
    row: sizeRow,
    name: 'transact',
    isLocal: true,
    run: (kv, n) => kv.transact((scope) => twoPuts(n).forEach(({ put, value }) => scope.put(put, value))),
  },
  {
    row: sizeRow,
    name: 'a guard counts',
    run: async (kv, n) => {
      const key = 'g'.repeat(4_096);
      const { revision: token } = await kv.put(key, '');
      await kv.batch(twoPuts(n - 10 - key.length), { guard: { key, token } });
    },
  },
  {
    row: '… compares and steps',
    name: 'txn',
    isLocal: true,
    run: (kv, n) => kv.txn({ compare: list(n - 1, () => ({ key: 'k0', exists: false })), success: puts(1) }),
  },
  {
    row: '… compares and steps',
    name: 'a txn that only reads',
    isLocal: true,
    run: (kv, n) => kv.txn({ success: list(n, () => ({ get: 'k' })) }),
  },
  {
    row: '… ranges',
    name: 'batch',
    isLocal: true,
    run: (kv, n) => kv.batch(list(n, (at) => ({ delete: { prefix: `r${at}/` } }))),
  },
  {
    row: '… nested transactions, including the outermost',
    name: 'txn',
    isLocal: true,
    run: (kv, n) => kv.txn({ success: list(n - 1, () => ({ transaction: {} })), failure: puts(1) }),
  },
  { row: '… nesting depth', name: 'txn', isLocal: true, run: (kv, n) => kv.txn(nested(n)) },
  {
    row: touchRow,
    name: 'compared and written',
    run: (kv, n) => kv.txn({ compare: keys(1_000).map((key) => ({ key, version: { '<': 2 } })), success: puts(n) }),
  },
  {
    row: touchRow,
    name: 'compared and read',
    run: async (kv, n) => {
      await fill(kv, n);
      await kv.txn({ compare: [{ prefix: 'k', exists: true }], success: [{ range: { prefix: 'k' } }] });
    },
  },
  {
    row: '… uses of these keys by compares and steps',
    name: 'txn',
    run: async (kv, n) => {
      await fill(kv, 299);
      const ranges = list(100, () => ({ prefix: 'k', exists: true }));
      await kv.txn({ compare: ranges, success: puts(n - 29_900) });
    },
  },
  {
    row: '… entries returned',
    name: 'txn',
    run: (kv, n) => kv.txn({ success: [...puts(1), ...list(n, () => ({ get: 'k0' }))] }),
  },
  { row: readRow, name: 'getMany', run: (kv, n) => storeBytes(kv, n).then(() => kv.getMany(['a', 'b'])) },
  {
    row: readRow,
    name: 'txn',
    run: (kv, n) => storeBytes(kv, n).then(() => kv.txn({ success: [{ get: 'a' }, { get: 'b' }, ...puts(1)] })),
  },
  {
    row: 'a number in `increment`, `min` or `max`',
    name: 'increment',
    isLocal: true,
    run: (kv, n) => kv.increment(`n${n}`, 10n ** BigInt(n) - 1n),
  },
  {
    row: 'changed keys in `diff` or `undo`',
    name: 'diff',
    run: (kv, n) => fill(kv, n).then(() => kv.diff(0, undefined, { prefix: 'k' })),
  },
  {
    row: 'keys per lease',
    name: 'batch',
    run: async (kv, n) => fill(kv, n, await kv.grantLease({ ttlMs: 60_000 })),
  },
  {
    row: 'keys per lease',
    name: 'bytes',
    number: 1,
    run: async (kv, n) => {
      const lease = await kv.grantLease({ ttlMs: 60_000 });
      const steps = list(Math.ceil(n / 4_096), (at) => ({
        put: `${at}.`.padEnd(4_096, '.').slice(0, n - at * 4_096),
        value: '',
        lease,
      }));
      while (steps.length > 0) await kv.batch(steps.splice(0, 256));
    },
  },
  {
    row: 'permits of a semaphore',
    name: 'withLock',
    isLocal: true,
    run: (kv, permits) => kv.withLock('locks/a', () => undefined, { permits }),
  },
  {
    row: '… ranges per watch',
    name: 'live',
    isLocal: true,
    run: async (kv, n) => (await kv.live({ ranges: list(n, (at) => ({ prefix: `r${at}/` })) })).close(),
  },
  ...Object.entries(ttlCalls).flatMap(([name, run]): Probe[] =>
    keyTtlCalls.includes(name)
      ? [{ row: 'TTL of a key', name, number: 1, isLocal: true, run }]
      : [
          { row: ttlRow, name, step: -1, isLocal: true, run },
          { row: ttlRow, name, number: 1, isLocal: true, run },
        ],
  ),
];

/** Rows that no single call exceeds: a large delete is split, history ages, and leases add up over clients. */
const withoutProbe = ['keys deleted per command', 'history', 'leases per cluster', 'size of the lease table'];

const limitRows = rowsOf('limits.md');
const rowOf = (name: string): string[] => limitRows.findLast(([first]) => first === name) ?? [];

describe('the library', () => {
  test('has a probe for each limit of a call', () => {
    const covered = [...probes.map(({ row }) => row), ...withoutProbe];
    const rows = rowsOf('limits.md', '## Keys and values').map(([first = '']) => first);
    expect(rows.filter((row) => !covered.includes(row))).toEqual([]);
    expect(numbersOf(rowOf('leases per cluster')[1] ?? '')).toEqual([kvLimits.leasesMax]);
  });

  test.each(probes)('$row: $name', async ({ row, number = 0, step = 1, isLocal, run }) => {
    const cells = rowOf(row);
    const bound = numbersOf(cells[1] ?? '')[number] ?? expect.unreachable(`no bound in the row ${row}`);
    await using cluster = await testCluster({ nodes: 1 });
    const kv = cluster.client();
    const lock = await kv.lock('locks/held');
    let disconnects = 0;
    kv.on('disconnected', () => disconnects++);
    await run(kv, bound);

    if (isLocal) cluster.partition(['c1'], ['n1']);
    const beganMs = cluster.now;
    const error = await errorOf((async () => run(kv, bound + step))());
    if (isLocal) expect(cluster.now - beganMs).toBeLessThan(10);
    cluster.heal();
    expect(cells.at(-1)).toContain(`\`${error.code}\``);
    expect(error.outcome).toBe('none');
    expect(error.message).toMatch(new RegExp(`\\b${bound}\\b`));
    await kv.put('after', '', { guard: lock });
    expect(disconnects).toBe(0);
  });

  test('refuses a transaction that contains itself', async () => {
    await using cluster = await testCluster({ nodes: 1 });
    const success: { transaction: Transaction }[] = [];
    success.push({ transaction: { success } });
    expect((await errorOf(cluster.client().txn({ success }))).code).toBe('TOO_LARGE');
  });
});

const commands = runnableCommands(await createProgram());

describe('the command line', () => {
  const flags: [command: string, flag: string, row: string, unit: string][] = [
    ['put', '--ttl', 'TTL of a key', 'ms'],
    ['lease grant', 'ttl', ttlRow, 'ms'],
    ['lock', '--ttl', ttlRow, 'ms'],
    ['elect', '--ttl', ttlRow, 'ms'],
    ['lock', '--places', 'permits of a semaphore', ''],
  ];

  test.each(flags)('%s %s', (name, flag, row, unit) => {
    const command = commands.find((each) => fullCommandName(each) === name);
    const input = command?.options.find(({ long }) => long === flag) ?? command?.registeredArguments[0];
    const parse = (amount: number): unknown => input?.parseArg?.(`${amount}${unit}`, undefined);
    const bounds = numbersOf(rowOf(row)[1]?.replace('above 0', 'from 1') ?? '');
    for (const [at, bound] of bounds.entries()) {
      expect(parse(bound)).toBe(bound);
      expect(() => parse(at === bounds.length - 1 ? bound + 1 : bound - 1)).toThrow(String(bound));
    }
  });
});

describe('the cluster file', () => {
  const members = (count: number) => list(count, (at) => ({ id: `n${at + 1}`, address: `127.0.0.1:${at + 1}` }));
  /** The settings that the page says must fit this one, chosen so that they do. */
  const companions: Record<string, Record<string, number>> = {
    'raft.linkDownElectionMsMin': { linkDownElectionMsMax: 60_000 },
    'raft.linkDownElectionMsMax': { linkDownElectionMsMin: 1 },
    'wal.quotaBytes': { segmentBytes: 65_536 },
  };
  const rows = rowsOf('settings.md', '<!-- fields:');
  const experimental = rowsOf('../internals/experimental.md').filter(([cell = '']) => /^`\w+\.\w+`$/.test(cell));
  const settings = [...rowsOf('settings.md', '<!-- settings:'), ...experimental].flatMap(
    ([cell = '', , bounds = '']) => {
      const [min, max] = numbersOf(bounds);
      const name = cell.replaceAll('`', '');
      return [{ name, bound: min, step: -1 }, ...(max === undefined ? [] : [{ name, bound: max, step: 1 }])];
    },
  );

  test('has its settings on the page', () => expect(settings.length).toBeGreaterThan(60));

  test.each(settings)('$name $bound', ({ name, bound = Number.NaN, step }) => {
    const [group = '', field = ''] = name.split('.');
    const parse = (value: number): unknown =>
      parseClusterConfig({ members: members(1), [group]: { ...companions[name], [field]: value } }, 'file').node;
    expect(parse(bound)).toMatchObject({ [group]: { [field]: bound } });
    expect(() => parse(bound + step)).toThrow(`${name} must be`);
    expect(() => parse(bound + step)).toThrow(` ${bound.toLocaleString('en')}`);
  });

  test.each(['txnOpsMax', 'progressMs'])('etcd.%s', (field) => {
    const [min = Number.NaN, max = Number.NaN] = numbersOf(
      rows.find(([cell]) => cell === `\`etcd.${field}\``)?.[2] ?? '',
    );
    const parse = (value: number): unknown =>
      parseClusterConfig({ members: members(1), etcd: { [field]: value } }, 'file');
    for (const bound of [min, max]) expect(parse(bound)).toMatchObject({ etcd: { [field]: bound } });
    for (const beyond of [min - 1, max + 1]) expect(() => parse(beyond)).toThrow(`etcd.${field} must be`);
  });

  test('voters', () => {
    const [max = 0] = numbersOf(rowOf('voters')[1] ?? '');
    expect(parseClusterConfig({ members: members(max) }, 'file').members).toHaveLength(max);
    expect(() => parseClusterConfig({ members: members(max + 1) }, 'file')).toThrow(`at most ${max}`);
  });
});

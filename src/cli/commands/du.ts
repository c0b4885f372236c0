// `kvorum du`: shows which prefixes and keys use the store's space.

import type { Command } from 'commander';
import { fromByteString, prefixEnd, toByteString } from '../../base/bytes.js';
import { bytesToJson, escapeKey, parseKey } from '../../base/escapes.js';
import { countOf } from '../../base/plural.js';
import { formatBytes } from '../../base/units.js';
import { KvorumError, type ClusterStatus, type Kvorum } from '../../client/index.js';
import { PrefixSizes, type PrefixSize, type SizeReport } from '../prefix-sizes.js';
import { UsageError } from '../terminal/exit-codes.js';
import { addClientFlags, integerParser, withClient, type ClientFlags } from '../terminal/options.js';
import { alignColumns, writeJson, writeLine } from '../terminal/output.js';
import { Progress } from '../terminal/progress.js';

interface DuFlags extends ClientFlags {
  readonly prefix?: Uint8Array;
  readonly depth: number;
  readonly separator?: Uint8Array;
  readonly limit: number;
}

const progressLogIntervalMs = 5_000;

export function addDuCommand(program: Command): void {
  addClientFlags(program.command('du'))
    .description(
      'show the keys and bytes of each prefix, largest first, and the largest keys; counts as the store quota does',
    )
    .option('--prefix <key>', 'only the keys that start with this prefix', parseKey)
    .option('--depth <levels>', 'how many levels of prefixes to list', integerParser(1, 32), 1)
    .option('--separator <text>', 'what ends a level of a key (default: /)', parseKey)
    .option('--limit <count>', 'rows of each table', integerParser(1, 10_000), 20)
    .action(async (flags: DuFlags) => {
      const report = await measureSizes(flags);
      if (flags.json) await writeJson(reportToJson(report));
      else await writeLine(reportLines(report).join('\n'));
    });
}

async function measureSizes(flags: DuFlags): Promise<SizeReport> {
  const prefix = flags.prefix === undefined ? '' : toByteString(flags.prefix);
  const separator = flags.separator === undefined ? '/' : toByteString(flags.separator);
  if (separator === '') throw new UsageError('--separator must not be empty');
  const sizes = new PrefixSizes({ prefix, separator, depth: flags.depth, limit: flags.limit });
  await withClient(flags, async (client) => {
    const status = await client.status({ timeoutMs: flags.timeout });
    const scan = new SizeScan(sizes, status.hasQuorum === false ? 'serializable' : 'linearizable');
    const describe = (): string => `${sizes.total.keys} keys, ${formatBytes(sizes.total.bytes)}`;
    const progress =
      flags.json && !process.stderr.isTTY
        ? undefined
        : new Progress('reading the keys', describe, progressLogIntervalMs);
    try {
      const isDone = await scanOnFollowers(scan, status, flags);
      if (!isDone) await scan.run(client);
    } finally {
      progress?.end();
    }
  });
  return sizes.finish();
}

/** Returns false if there is no follower, or if they cannot be reached, as behind a load balancer. */
async function scanOnFollowers(scan: SizeScan, { nodes }: ClusterStatus, flags: ClientFlags): Promise<boolean> {
  const endpoints = nodes
    .filter(({ reachable, role, state }) => reachable && role !== 'leader' && state === 'running')
    .map(({ address }) => address);
  if (endpoints.length === 0) return false;
  try {
    await withClient({ ...flags, endpoints }, (client) => scan.run(client), { endpointsOnly: true });
    return true;
  } catch (error) {
    // The scan continues on the other client, which reports the error if it is not the followers' own.
    if (KvorumError.is(error)) return false;
    throw error;
  }
}

export class SizeScan {
  private readonly sizes: PrefixSizes;
  private readonly consistency: 'linearizable' | 'serializable';
  private lastKey: string | undefined;

  constructor(sizes: PrefixSizes, consistency: 'linearizable' | 'serializable') {
    this.sizes = sizes;
    this.consistency = consistency;
  }

  /** Reads the keys that have not been read yet. If its revision is compacted, it continues at the latest one. */
  async run(kv: Pick<Kvorum, 'range'>): Promise<void> {
    for (;;) {
      const before = this.lastKey;
      try {
        return await this.readRest(kv);
      } catch (error) {
        if (!KvorumError.is(error, 'COMPACTED') || this.lastKey === before) throw error;
      }
    }
  }

  private async readRest(kv: Pick<Kvorum, 'range'>): Promise<void> {
    const { prefix } = this.sizes.total;
    const start = this.lastKey === undefined ? prefix : `${this.lastKey}\0`;
    const end = prefixEnd(prefix);
    const bounds = {
      ...(start === '' ? {} : { start: fromByteString(start) }),
      ...(end === undefined ? {} : { end: fromByteString(end) }),
    };
    for await (const { key, value } of kv.range({ ...bounds, consistency: this.consistency })) {
      this.lastKey = toByteString(key);
      this.sizes.add(this.lastKey, value.length);
    }
  }
}

function reportToJson({ total, ungrouped, prefixes, prefixCount, largestKeys }: SizeReport): Record<string, unknown> {
  return {
    keys: total.keys,
    bytes: total.bytes,
    prefixes: prefixes.map(({ prefix, ...size }) => ({ ...bytesToJson('prefix', fromByteString(prefix)), ...size })),
    prefixCount,
    ungrouped: { keys: ungrouped.keys, bytes: ungrouped.bytes },
    largestKeys: largestKeys.map(({ key, bytes }) => ({ ...bytesToJson('key', fromByteString(key)), bytes })),
  };
}

function reportLines({ total, ungrouped, prefixes, prefixCount, largestKeys }: SizeReport): string[] {
  if (total.keys === 0) return ['no keys'];
  const formatSize = (size: PrefixSize): string[] => [
    formatBytes(size.bytes),
    `${Math.round((100 * size.bytes) / total.bytes)}%`,
    String(size.keys),
    size === ungrouped ? '(keys without a separator)' : escapeKey(fromByteString(size.prefix)),
  ];
  const rows = [...prefixes, ...(ungrouped.keys === 0 ? [] : [ungrouped])].sort(
    (one, other) => other.bytes - one.bytes,
  );
  const keyRows = largestKeys.map(({ key, bytes }) => [formatBytes(bytes), escapeKey(fromByteString(key))]);
  return [
    ...alignColumns([['size', 'share', 'keys', 'prefix'], ...rows.map(formatSize)], [0, 1, 2]),
    ...(prefixCount > prefixes.length ? [`(${prefixCount - prefixes.length} smaller prefixes are left out)`] : []),
    `total: ${formatBytes(total.bytes)} in ${countOf(total.keys, 'key')}`,
    '',
    ...alignColumns([['size', 'largest keys'], ...keyRows], [0]),
  ];
}

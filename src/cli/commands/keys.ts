// The commands that read and write keys: put, get, delete, range, count.

import { Option, type Command } from 'commander';
import type { ConsistencyLevel, RangeSelection } from '../../client/index.js';
import { omitUndefined } from '../../client/calls/undefined-fields.js';
import { tryDecodeUtf8, escapeBytes, escapeKey, parseKey, escapeLines } from '../../base/escapes.js';
import { NonZeroResultError, UsageError } from '../terminal/exit-codes.js';
import { checkPrefixEnds, literalPrefixOption } from '../terminal/literal-prefix.js';
import {
  addClientFlags,
  integerParser,
  parseConsistency,
  parseKeyTtl,
  readStdin,
  durationOption,
  withClient,
  type ClientFlags,
} from '../terminal/options.js';
import { missingKeyToJson, entryToJson, writeData, writeJson, writeLine } from '../terminal/output.js';
import { parseLeaseId } from './leases.js';

export interface RangeFlags {
  readonly prefix?: Uint8Array;
  readonly start?: Uint8Array;
  readonly end?: Uint8Array;
}

interface ReadFlags extends ClientFlags {
  readonly consistency?: ConsistencyLevel;
  readonly revision?: number;
}

/** The help text of every key argument. */
export const keyHelp = 'the key, with \\xNN for a byte and \\\\ for a backslash, as range prints it';

export function addKeyCommands(program: Command): void {
  addPutCommand(program);
  addGetCommand(program);
  addDeleteCommand(program);
  addRangeCommand(program);
  addCountCommand(program);
}

interface PutFlags extends ClientFlags {
  readonly lease?: number;
  readonly ttl?: number;
  readonly ifRevision?: number;
  readonly ifAbsent?: boolean;
}

function addPutCommand(program: Command): void {
  addClientFlags(program.command('put'))
    .description('write a key; prints the revision of the write')
    .argument('<key>', keyHelp, parseKey)
    .argument('<value>', 'the value, taken literally, or - to read its bytes from stdin')
    .addOption(
      new Option(
        '--if-revision <revision>',
        'only if the key was last modified at this revision; 0 means only if it does not exist',
      ).argParser(integerParser(0)),
    )
    .option('--if-absent', 'only if the key does not exist')
    .option('--lease <id>', 'attach the key to this lease, which deletes it on expiry or revocation', parseLeaseId)
    .addOption(
      durationOption('--ttl <time>', 'delete the key after this time, or up to 5% later', '30s, up to 400d').argParser(
        parseKeyTtl,
      ),
    )
    .action(async (key: Uint8Array, value: string, flags: PutFlags) => {
      if (flags.ifAbsent && flags.ifRevision !== undefined) {
        throw new UsageError('--if-absent cannot be used with --if-revision');
      }
      if (flags.lease !== undefined && flags.ttl !== undefined) {
        throw new UsageError('--lease cannot be used with --ttl');
      }
      const bytes = value === '-' ? await readStdin() : value;
      const { ifRevision, ifAbsent, lease, ttl: ttlMs, timeout: timeoutMs } = flags;
      const { revision } = await withClient(flags, (client) =>
        client.put(key, bytes, omitUndefined({ ifRevision, ifAbsent, lease, ttlMs, timeoutMs })),
      );
      if (flags.json) await writeJson({ revision });
      else await writeLine(`revision ${revision}`);
    });
}

function addGetCommand(program: Command): void {
  addReadFlags(addClientFlags(program.command('get')))
    .description('read a key and print its value; a pipe or file receives the exact bytes')
    .argument('<key>', keyHelp, parseKey)
    .action(async (key: Uint8Array, flags: ReadFlags) => {
      const entry = await withClient(flags, (client) => client.get(key, readOptionsFromFlags(flags)));
      if (flags.json) await writeJson(entry === undefined ? missingKeyToJson(key) : entryToJson(entry));
      if (entry === undefined) throw new NonZeroResultError('keyNotFound', `key not found: ${escapeKey(key)}`);
      if (flags.json) return;
      if (process.stdout.isTTY) await writeLine(formatValueForTerminal(entry.value));
      else await writeData(entry.value);
    });
}

/**
 * Formats a value for a terminal: text keeps its lines, without the final line feed, and binary data is
 * escaped.
 */
function formatValueForTerminal(value: Uint8Array): string {
  const text = tryDecodeUtf8(value);
  return text === undefined ? escapeBytes(value) : escapeLines(text.replace(/\n$/, ''));
}

interface DeleteFlags extends ClientFlags, RangeFlags {
  readonly all?: boolean;
}

function addDeleteCommand(program: Command): void {
  addRangeFlags(addClientFlags(program.command('delete')))
    .description('delete a key, or every key of a range; prints how many were deleted')
    .argument('[key]', keyHelp, parseKey)
    .addOption(new Option('--all', 'delete every key').conflicts(['prefix', 'start', 'end']))
    .addOption(literalPrefixOption())
    .action(async (key: Uint8Array | undefined, flags: DeleteFlags, command: Command) => {
      const range = flags.all ? { start: '' } : rangeFromFlags(flags);
      if ((key === undefined) === (range === undefined)) {
        throw new UsageError('give either a key or a range (--prefix, --start, --end, --all)');
      }
      if (flags.prefix !== undefined) checkPrefixEnds(command, [flags.prefix]);
      const target = key ?? range ?? {};
      const { deleted, revision } = await withClient(flags, (client) => client.delete(target));
      if (flags.json) await writeJson({ deleted, revision });
      else await writeLine(`deleted ${deleted}, revision ${revision}`);
    });
}

interface RangeCommandFlags extends ReadFlags, RangeFlags {
  readonly limit?: number;
  readonly reverse?: boolean;
  readonly keysOnly?: boolean;
}

function addRangeCommand(program: Command): void {
  addReadFlags(addRangeFlags(addClientFlags(program.command('range'))))
    .description('read keys in byte order; one line per key, key and value separated by a tab')
    .addOption(new Option('--limit <count>', 'maximum number of keys').argParser(integerParser(1)))
    .option('--reverse', 'list in descending order')
    .option('--keys-only', 'print keys without their values')
    .action(async (flags: RangeCommandFlags) => {
      const keysOnly = flags.keysOnly === true;
      await withClient(flags, async (client) => {
        const entries = client.range({
          ...rangeFromFlags(flags),
          ...readOptionsFromFlags(flags),
          ...(flags.limit === undefined ? {} : { limit: flags.limit }),
          reverse: flags.reverse === true,
          keysOnly,
        });
        for await (const entry of entries) {
          if (flags.json) await writeJson(entryToJson(entry, keysOnly));
          else if (keysOnly) await writeLine(escapeKey(entry.key));
          else await writeLine(`${escapeKey(entry.key)}\t${escapeBytes(entry.value)}`);
        }
      });
    });
}

function addCountCommand(program: Command): void {
  addReadFlags(addRangeFlags(addClientFlags(program.command('count'))))
    .description('count the keys of a range')
    .action(async (flags: ReadFlags & RangeFlags) => {
      const count = await withClient(flags, (client) =>
        client.count({ ...rangeFromFlags(flags), ...readOptionsFromFlags(flags) }),
      );
      if (flags.json) await writeJson({ count });
      else await writeLine(String(count));
    });
}

export function addRangeFlags(command: Command): Command {
  const bound = (flags: string, description: string): Option => new Option(flags, description).argParser(parseKey);
  return command
    .addOption(bound('--prefix <key>', 'only the keys that start with this prefix'))
    .addOption(bound('--start <key>', 'start of the range (inclusive)'))
    .addOption(bound('--end <key>', 'end of the range (exclusive)'));
}

function addReadFlags(command: Command): Command {
  return command
    .addOption(
      new Option(
        '--consistency <level>',
        'linearizable (default), leaderLease, serializable, or a maximum staleness such as 2s',
      ).argParser(parseConsistency),
    )
    .addOption(new Option('--revision <revision>', 'read as of this revision').argParser(integerParser(1)));
}

/** The range that the flags select, or `undefined` if none is given. */
export function rangeFromFlags(flags: RangeFlags): RangeSelection | undefined {
  const { prefix, start, end } = flags;
  if (prefix !== undefined) {
    if (start !== undefined || end !== undefined) {
      throw new UsageError('--prefix cannot be used with --start or --end');
    }
    return { prefix };
  }
  if (start === undefined && end === undefined) return undefined;
  return omitUndefined({ start, end });
}

function readOptionsFromFlags(flags: ReadFlags): {
  timeoutMs: number;
  consistency?: ConsistencyLevel;
  revision?: number;
} {
  return {
    timeoutMs: flags.timeout,
    ...(flags.consistency === undefined ? {} : { consistency: flags.consistency }),
    ...(flags.revision === undefined ? {} : { revision: flags.revision }),
  };
}

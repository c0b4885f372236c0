// `kvorum ttl`: reads, sets or removes the TTL of a key.

import { Option, type Command } from 'commander';
import { escapeKey, parseKey } from '../../base/escapes.js';
import { formatDuration } from '../../base/units.js';
import { omitUndefined } from '../../client/calls/undefined-fields.js';
import { NonZeroResultError, UsageError } from '../terminal/exit-codes.js';
import {
  addClientFlags,
  durationOption,
  integerParser,
  parseKeyTtl,
  withClient,
  type ClientFlags,
} from '../terminal/options.js';
import { missingKeyToJson, writeJson, writeLine } from '../terminal/output.js';
import { keyHelp } from './keys.js';
import { formatTtl } from './leases.js';

interface TtlFlags extends ClientFlags {
  readonly set?: number;
  readonly remove?: boolean;
  readonly ifRevision?: number;
}

export function addTtlCommand(program: Command): void {
  addClientFlags(program.command('ttl'))
    .description('print the time left of a key, or change its TTL and keep its value')
    .argument('<key>', keyHelp, parseKey)
    .addOption(
      durationOption('--set <time>', 'delete the key after this time, or up to 5% later', '30s, up to 400d').argParser(
        parseKeyTtl,
      ),
    )
    .option('--remove', 'keep the key until it is deleted')
    .addOption(
      new Option('--if-revision <revision>', 'only if the key was last modified at this revision').argParser(
        integerParser(1),
      ),
    )
    .action(async (key: Uint8Array, flags: TtlFlags) => {
      if (flags.set !== undefined && flags.remove) throw new UsageError('--set cannot be used with --remove');
      if (flags.set !== undefined || flags.remove) return changeTtl(key, flags);
      if (flags.ifRevision !== undefined) throw new UsageError('--if-revision needs --set or --remove');
      return printTtl(key, flags);
    });
}

async function printTtl(key: Uint8Array, flags: TtlFlags): Promise<void> {
  const ttl = await withClient(flags, (client) => client.getTtl(key, { timeoutMs: flags.timeout }));
  if (ttl === undefined) return failForMissingKey(key, flags);
  const format = process.stdout.isTTY ? formatDuration : formatTtl;
  if (flags.json) await writeJson(ttl);
  else await writeLine(ttl.remainingMs === null ? 'no TTL' : `expires in ${format(ttl.remainingMs)}`);
}

async function changeTtl(key: Uint8Array, flags: TtlFlags): Promise<void> {
  const { set: ttlMs = null, ifRevision, timeout: timeoutMs } = flags;
  const options = omitUndefined({ ifRevision, timeoutMs });
  const result = await withClient(flags, (client) => client.setTtl(key, ttlMs, options));
  if (result === undefined) return failForMissingKey(key, flags);
  if (flags.json) await writeJson(result);
  else await writeLine(`revision ${result.revision}`);
}

async function failForMissingKey(key: Uint8Array, { json }: TtlFlags): Promise<never> {
  if (json) await writeJson(missingKeyToJson(key));
  throw new NonZeroResultError('keyNotFound', `key not found: ${escapeKey(key)}`);
}

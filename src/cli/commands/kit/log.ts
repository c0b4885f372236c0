// `kvorum log`: lists the events and followers of a log, and unblocks or removes a follower.

import { InvalidArgumentError, type Command } from 'commander';
import { parseVerbatim } from '../../../base/exact-json.js';
import { isStamp } from '../../../kit/common/stamps.js';
import { forgetFollower, skipEvent } from '../../../kit/log/cursors.js';
import { listEvents, listFollowers } from '../../../kit/log/inspect.js';
import { LogKeys } from '../../../kit/log/layout.js';
import { tryDecodeUtf8, escapeBytes, bytesToJson } from '../../../base/escapes.js';
import { NonZeroResultError, UsageError } from '../../terminal/exit-codes.js';
import { integerParser, parseNonEmpty, withClient, type ClientFlags } from '../../terminal/options.js';
import { addRetentionCommands } from './log-retention.js';
import { addUntrimCommands } from './log-untrim.js';
import { formatError, formatTime, addKitCommand, writeRow } from './shared.js';

interface EventFlags extends ClientFlags {
  readonly stream?: string;
  readonly after?: string;
  readonly limit?: number;
  readonly reverse?: boolean;
}

export function addLogCommands(program: Command): void {
  const log = program.command('log').description('inspect the event logs of kvorum/kit');
  const command = (name: string): Command => addKitCommand(log, name, 'log', 'orders/');
  const nameHelp = 'the name given to follow() or on()';
  command('events')
    .description('list events: position, time, ID, type, stream, version and data, separated by tabs')
    .option('--stream <name>', 'only the events of this stream, without their positions', parseNonEmpty)
    .option('--after <position>', 'only the events after this position', parsePosition)
    .option('--limit <n>', 'print at most this many events', integerParser(1))
    .option('--reverse', 'print the newest events first')
    .action(printEvents);
  command('followers')
    .description('list followers: name, kind, state, position, lag, and the ID and error of a blocking event')
    .action(printFollowers);
  command('skip')
    .description('skip the event that a follower keeps failing on')
    .argument('<follower>', nameHelp)
    .argument('<id>', 'the ID of the event, as printed by followers')
    .action(async (prefix: string, follower: string, id: string, flags: ClientFlags) => {
      await withClient(flags, (client) => skipEvent(client, new LogKeys(prefix).cursorKey(follower), id));
      await writeRow(flags, { follower, skipped: id }, [`skipped ${id}`]);
    });
  command('forget')
    .description(
      'remove a follower permanently, so that old events can be deleted without waiting for it; its name cannot be used again',
    )
    .argument('<follower>', nameHelp)
    .action(async (prefix: string, follower: string, flags: ClientFlags) => {
      if (!(await withClient(flags, (client) => forgetFollower(client, new LogKeys(prefix).cursorKey(follower))))) {
        throw new NonZeroResultError('keyNotFound', `the log ${prefix} has no follower ${follower}`);
      }
      await writeRow(flags, { forgotten: follower }, [`forgot ${follower}`]);
    });
  addRetentionCommands(command);
  addUntrimCommands(command);
}

function parsePosition(text: string): string {
  if (isStamp(text)) return text;
  throw new InvalidArgumentError('It must be the 20 hexadecimal digits of a position.');
}

async function printEvents(prefix: string, flags: EventFlags): Promise<void> {
  const { stream, after, reverse, limit = Infinity, timeout: timeoutMs } = flags;
  if (stream !== undefined && after !== undefined) {
    throw new UsageError('--stream and --after exclude each other; give one of them');
  }
  await withClient(flags, async (client) => {
    const selection = { stream, after, reverse, pageSize: Math.min(limit, 256), timeoutMs };
    let count = 0;
    for await (const { body, ...event } of listEvents(client, prefix, selection)) {
      const { position, timeMs, id, type, version, erased } = event;
      const json = erased === true ? event : { ...event, ...dataToJson(body) };
      const data = erased === true ? '(erased)' : escapeBytes(body);
      await writeRow(flags, json, [position, formatTime(timeMs), id, type, event.stream, version, data]);
      if (++count === limit) return;
    }
  });
}

/** JSON data, which may follow a version marker, is embedded as `data`. Other bytes are `raw` or `rawBase64`. */
function dataToJson(body: Uint8Array): Record<string, unknown> {
  const text = tryDecodeUtf8(body) ?? '';
  const isMarked = text.startsWith('\0kv');
  try {
    const data: unknown = parseVerbatim(isMarked ? text.slice(4) : text);
    return isMarked ? { schemaVersion: text.charCodeAt(3), data } : { data };
  } catch {
    return bytesToJson('raw', body);
  }
}

async function printFollowers(prefix: string, flags: ClientFlags): Promise<void> {
  const reports = await withClient(flags, (client) => listFollowers(client, prefix, { timeoutMs: flags.timeout }));
  for (const report of reports) {
    const { name, kind, isActive, position, lag, blocked } = report;
    const state = blocked !== undefined ? 'blocked' : isActive ? 'active' : 'inactive';
    const cells = [name, kind, state, position || undefined, lag, blocked?.id, formatError(blocked?.error)];
    await writeRow(flags, report, cells);
  }
}

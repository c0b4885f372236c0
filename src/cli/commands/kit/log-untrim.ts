// `kvorum log untrim` and `discard-partial`: bring back what a log's retention has deleted, and give up on a stream that
// cannot be completed.

import type { Command } from 'commander';
import { toByteString } from '../../../base/bytes.js';
import { countOf } from '../../../base/plural.js';
import { keyArgument, shellCommand } from '../../../base/printed-command.js';
import { KvorumError, type KvorumClient } from '../../../client/index.js';
import { checkName } from '../../../kit/common/arguments.js';
import { formatDiscardCommand } from '../../../kit/log/discard-command.js';
import { LogKeys } from '../../../kit/log/layout.js';
import { discardSealedStream } from '../../../kit/log/sealed-streams.js';
import type { UntrimStep } from '../../../kit/log/untrim-plan.js';
import { untrim, type UntrimResult } from '../../../kit/log/untrim.js';
import { PlanFile } from '../../../revert/plan-file.js';
import { spansOfPrefixes } from '../../../revert/plan.js';
import { RevertStore } from '../../../revert/store.js';
import { findStartRevision } from '../../../revert/time-bounds.js';
import { typedConnectionOptions } from '../../terminal/command-text.js';
import { NonZeroResultError } from '../../terminal/exit-codes.js';
import { parseUtf8Argument } from '../../terminal/guard.js';
import { momentHelp, parseMoment, throwWithBackupAdvice, type Moment } from '../../terminal/moment.js';
import { withClient, type ClientFlags } from '../../terminal/options.js';
import { failOnStdoutWriteError, printMessage } from '../../terminal/output.js';
import { readSettings, warnIfDue } from './log-retention.js';
import { writeRow } from './shared.js';

interface UntrimFlags extends ClientFlags {
  readonly from: Moment;
}

/** `command` adds a subcommand whose first argument is the log's prefix. */
export function addUntrimCommands(command: (name: string) => Command): void {
  command('untrim')
    .description('bring back the events and streams that were deleted, from the history; correct the retention first')
    .requiredOption('--from <moment>', `a moment before the first deletion: ${momentHelp}`, parseMoment)
    .action(untrimLog);
  command('discard-partial')
    .description('delete a stream that untrim has restored only in part, so that its name can be used again')
    .argument('<stream>', 'the name of the stream; a whole stream is never deleted', parseUtf8Argument)
    .action(discardPartialStream);
}

async function untrimLog(prefix: string, flags: UntrimFlags, command: Command): Promise<void> {
  const keys = new LogKeys(prefix);
  // A closed pipe must not end the command halfway with exit code 0.
  failOnStdoutWriteError();
  await withClient(flags, async (client) => {
    await readSettings(client, keys);
    const result = await restoreDeleted(client, keys, flags, typedConnectionOptions(command));
    const { events, streams, reused } = result;
    await writeRow(flags, result, [`restored ${countOf(events, 'published event')} and ${countOf(streams, 'stream')}`]);
    if (events + streams + reused === 0) {
      printMessage(
        'warning: nothing that was deleted after --from is missing; if events are still missing, give an earlier --from while the history lasts',
      );
    }
    await warnIfDue(client, keys);
    if (reused > 0) throw new NonZeroResultError('keysKept', `${countOf(reused, 'stream')} could not be restored`);
  });
}

async function restoreDeleted(
  client: KvorumClient,
  keys: LogKeys,
  flags: UntrimFlags,
  connection: readonly string[],
): Promise<UntrimResult> {
  const { prefix } = keys;
  const onReused = (stream: string): Promise<void> =>
    writeRow(flags, { reusedStream: stream }, [`not restored, because its name is in use again: ${stream}`]);
  const storage = new PlanFile<UntrimStep>();
  const partialStreams = new Set<string>();
  try {
    const from = await findStart(client, keys, flags.from);
    const rerun = shellCommand`kvorum log untrim ${connection} --from ${from} ${keyArgument(prefix)}`;
    // A duration would mean a later revision in a rerun.
    if (flags.from instanceof Date) printMessage(`if this stops, complete it while the history lasts with: ${rerun}`);
    return await untrim(client, keys, { from, storage, partialStreams, onReused });
  } catch (error) {
    for (const stream of partialStreams) {
      const discard = formatDiscardCommand(prefix, stream, connection);
      printMessage(`a stream may be restored only in part; if a rerun cannot complete it, delete it with: ${discard}`);
    }
    if (KvorumError.is(error, 'COMPACTED')) {
      const discard = formatDiscardCommand(prefix, 'STREAM', connection);
      printMessage(`nothing was restored; if an earlier run has left a stream partial, delete it with: ${discard}`);
    }
    return throwWithBackupAdvice(error);
  } finally {
    await storage.close();
  }
}

/** A time includes the deletions that are too close to it to tell on which side they lie. */
async function findStart(client: KvorumClient, keys: LogKeys, from: Moment): Promise<number> {
  if (typeof from === 'number') return from;
  const prefixes = [keys.eventsPrefix, keys.streamsPrefix].map((prefix) => toByteString(Buffer.from(prefix)));
  const start = { timeMs: from.getTime(), revision: await client.revisionAt(from), deletesOnly: true };
  return findStartRevision(new RevertStore(client), spansOfPrefixes(prefixes), start, Date.now());
}

async function discardPartialStream(prefix: string, name: string, flags: ClientFlags): Promise<void> {
  const [keys, stream] = [new LogKeys(prefix), checkName(name, 'stream')];
  const { events, state } = await withClient(flags, async (client) => {
    await readSettings(client, keys);
    return discardSealedStream(client, keys, stream);
  });
  if (state === 'whole')
    throw new KvorumError('CONFLICT', `the stream ${JSON.stringify(stream)} is not partial, so it was kept`);
  const text = events > 0 ? `deleted ${countOf(events, 'event')} of ${stream}` : `no event of ${stream} is left`;
  await writeRow(flags, { stream, deleted: events }, [text]);
}

// `kvorum watch`: prints changes as they happen, or runs a command for each. On exit it prints the revision
// to resume from, so that no change is missed.

import type { Command } from 'commander';
import type { KvorumClient, Watch, WatchOptions } from '../../client/index.js';
import { omitUndefined } from '../../client/calls/undefined-fields.js';
import { Supervisor } from '../../local/children/supervisor.js';
import { toJsonLine, parseKey } from '../../base/escapes.js';
import { UsageError } from '../terminal/exit-codes.js';
import {
  addClientFlags,
  connectionEnvVariables,
  integerParser,
  withClient,
  type ClientFlags,
} from '../terminal/options.js';
import { exitCodeOfSignal } from '../terminal/interruption.js';
import { printMessage, writeJson, writeLine } from '../terminal/output.js';
import { addRangeFlags, keyHelp, rangeFromFlags, type RangeFlags } from './keys.js';
import { runCommandForNotice } from './watch-exec.js';
import { formatNotice, toNotices, noticeToJson, type WatchNotice } from './watch-notices.js';

interface WatchFlags extends ClientFlags, RangeFlags {
  readonly from?: number;
  readonly current?: boolean;
  readonly previous?: boolean;
  readonly exec?: string;
}

export function addWatchCommand(program: Command): void {
  addRangeFlags(addClientFlags(program.command('watch')))
    .description('print changes until Ctrl-C: revision, key and value, separated by tabs')
    .argument('[key]', keyHelp, parseKey)
    .option(
      '--from <revision>',
      'start at this revision, or with the current keys if it was compacted or is of another cluster',
      integerParser(1),
    )
    .option('--current', 'start with the current keys and values')
    .option('--previous', 'also print the previous value after each new value')
    .option('--exec <command>', 'run this shell command for each change, one at a time, instead of printing')
    .action(async (key: Uint8Array | undefined, flags: WatchFlags) => {
      const options = watchOptionsFromFlags(key, flags);
      await withClient(flags, (client) => followWatch(client, options, flags), { needsLeader: true });
    });
}

function watchOptionsFromFlags(key: Uint8Array | undefined, flags: WatchFlags): WatchOptions {
  const { from, current, previous, exec } = flags;
  const range = rangeFromFlags(flags);
  if (key !== undefined && range !== undefined) {
    throw new UsageError('give either a key or a range (--prefix, --start, --end), not both');
  }
  if (current && from !== undefined) throw new UsageError('--current cannot be used with --from');
  if (exec?.trim() === '') throw new UsageError('--exec needs a command');
  return omitUndefined({ key, ...range, startAfter: from && from - 1, current, previous });
}

async function followWatch(client: KvorumClient, options: WatchOptions, flags: WatchFlags): Promise<void> {
  const watch = client.watch(options);
  await using supervisor = flags.exec === undefined ? undefined : new Supervisor();
  let endedBy: NodeJS.Signals | undefined;
  // Each listener runs once. A second signal of the same kind ends this process immediately, and the watchdog
  // then kills the commands.
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT'] as const) {
    process.once(signal, () => {
      endedBy = signal;
      watch.close();
      supervisor?.forwardSignal(signal);
    });
  }
  if (supervisor !== undefined) {
    for (const signal of ['SIGUSR1', 'SIGUSR2'] as const) process.on(signal, () => supervisor.forwardSignal(signal));
  }
  // With --json, stderr carries only JSON.
  const stalls = flags.json ? undefined : setInterval(createStallReporter(watch), pollMs);
  /**
   * The first revision that has not been fully delivered, or `undefined` until there is a position to resume
   * from.
   */
  let next: number | undefined;
  if (!options.current) {
    watch.started.then(
      (revision) => {
        next ??= revision + 1;
        if (!flags.json) printMessage(`watching from revision ${next}`);
      },
      () => undefined,
    );
  }
  try {
    for await (const batch of watch) {
      if (batch.kind === 'changes') next = batch.revision;
      for (const notice of toNotices(batch)) {
        await supervisor?.waitForWatchdog();
        if (endedBy !== undefined) return;
        await deliverNotice(notice, flags, supervisor);
      }
      if (!batch.more) next = batch.revision + 1;
    }
    // Also skip revisions that changed only other keys: the last matching change may have been compacted.
    if (next !== undefined) next = Math.max(next, watch.status.revision + 1);
  } catch (error) {
    if (endedBy === undefined) throw error;
  } finally {
    clearInterval(stalls);
    if (next !== undefined) printMessage(flags.json ? toJsonLine({ from: next }) : `resume with --from ${next}`);
    if (endedBy !== undefined) process.exitCode = exitCodeOfSignal(endedBy);
  }
}

async function deliverNotice(
  notice: WatchNotice,
  flags: WatchFlags,
  supervisor: Supervisor | undefined,
): Promise<void> {
  const { exec, json } = flags;
  if (exec !== undefined && supervisor !== undefined)
    await runCommandForNotice(notice, exec, connectionEnvVariables(flags), supervisor);
  else if (json) await writeJson(noticeToJson(notice));
  else await writeLine(formatNotice(notice));
}

const pollMs = 1_000;
/** Consecutive polls before a stall is reported. A watch stalls briefly whenever it moves to another node. */
const stalledPollsMin = 3;

/** Returns a function to call periodically, which reports when the watch stalls and when it resumes. */
function createStallReporter(watch: Watch): () => void {
  let polls = 0;
  return () => {
    if (watch.status.state === 'stalled') {
      if (++polls === stalledPollsMin) printMessage('the watch is stalled: waiting for an up-to-date node');
      return;
    }
    if (polls >= stalledPollsMin) printMessage('the watch has resumed');
    polls = 0;
  };
}

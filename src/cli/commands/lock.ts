// `kvorum lock` and `kvorum elect`: hold a lock or leadership while a command runs, or print it and hold it
// until interrupted.

import { Option, type Command } from 'commander';
import { KvorumError, type KvorumClient, type Leader, type Term } from '../../client/index.js';
import { escapeBytes } from '../../base/escapes.js';
import { ChildExitError, NonZeroResultError, UsageError } from '../terminal/exit-codes.js';
import { formatGuard, parseUtf8Argument } from '../terminal/guard.js';
import { waitForAbort, runInterruptibly } from '../terminal/interruption.js';
import {
  addClientFlags,
  connectionEnvVariables,
  integerParser,
  parseDuration,
  parseTtl,
  durationOption,
  withClient,
  aliasedOption,
  type ClientFlags,
} from '../terminal/options.js';
import { entryToJson, printMessage, writeJson, writeLine } from '../terminal/output.js';
import { runWhileLockHeld } from './child-process.js';
import { describeHolder, showLock } from './lock-holders.js';

interface LeaseTtlFlags extends ClientFlags {
  readonly ttl: number;
}

interface LockFlags extends LeaseTtlFlags {
  readonly wait?: number;
  readonly shared?: boolean;
  readonly places?: number;
  readonly show?: boolean;
}

const defaultTtlMs = 15_000;

export function addLockCommands(program: Command): void {
  addLockCommand(program);
  addElectCommand(program);
}

function addTtlFlag(command: Command): Command {
  const description = 'lease TTL, which is how long others wait if this process dies or is disconnected';
  return command.addOption(
    durationOption('--ttl <time>', description, '30s, from 1s to 30d').argParser(parseTtl).default(defaultTtlMs, '15s'),
  );
}

function addLockCommand(program: Command): void {
  addTtlFlag(addClientFlags(program.command('lock')))
    .description(
      "hold a lock while a command runs; without a command, print the lock's key and fencing token and hold it until Ctrl-C",
    )
    .argument('<name>', 'lock name', parseUtf8Argument)
    .argument('[command...]', 'command after --; runs once the lock is acquired, and is stopped if the lock is lost')
    .addOption(
      durationOption('--wait <time>', 'how long to wait for the lock; 0 fails immediately if it is held').argParser(
        parseWait,
      ),
    )
    .option('--shared', 'acquire a shared lock, which other shared holders can hold at the same time')
    .addOption(
      aliasedOption(
        '--places <count>',
        '--permits',
        'allow this many holders at once (a semaphore); all holders must give the same count',
      )
        .argParser(integerParser(1, 1_000))
        .conflicts('shared'),
    )
    .addOption(
      new Option(
        '--show',
        'do not acquire the lock; list its holders and waiters, with their users and addresses',
      ).conflicts(['wait', 'shared', 'places']),
    )
    .action(async (name: string, command: readonly string[], flags: LockFlags) => {
      if (flags.show && command.length > 0) throw new UsageError('--show cannot be used with a command');
      if (flags.show) return withClient(flags, (client) => showLock(client, name, flags));
      await withClient(flags, (client) => holdLock(client, name, command, flags), { needsLeader: true });
    });
}

function parseWait(text: string): number {
  if (/^0(ms|s|m)?$/.test(text)) return 0;
  return parseDuration(text);
}

async function holdLock(
  client: KvorumClient,
  name: string,
  command: readonly string[],
  flags: LockFlags,
): Promise<void> {
  const { ttl: ttlMs, wait: waitMs, shared, places } = flags;
  await runInterruptibly(async (interruption) => {
    const { signal } = interruption;
    const run = async (lock: Term): Promise<number> => {
      if (command.length > 0) return runWhileLockHeld(lock, command, connectionEnvVariables(flags), interruption);
      await printAcquiredLock(lock, flags);
      await Promise.race([waitForAbort(signal), waitForAbort(lock.signal)]);
      return 0;
    };
    const exitCode = await client
      .withLock(name, run, { ttlMs, waitMs, shared, permits: places, signal })
      .catch(async (error: unknown) => {
        const isHeld = KvorumError.is(error, 'TIMEOUT') && error.details['waitMs'] !== undefined;
        const holder = isHeld ? await describeHolder(client, name) : undefined;
        if (isHeld && holder !== undefined)
          throw new KvorumError('TIMEOUT', `${error.message}; ${holder}`, { details: error.details, cause: error });
        // Fail even if the command exited on its own: it may have acted without holding the lock.
        throw KvorumError.is(error, 'LOCK_LOST')
          ? new NonZeroResultError('lockLost', `the lock ${name} was lost`)
          : error;
      });
    if (exitCode !== 0) throw new ChildExitError(exitCode);
  });
}

async function printAcquiredLock(term: Term, { json }: ClientFlags): Promise<void> {
  const { name, key, token } = term;
  if (json) await writeJson({ name, key, token });
  else await writeLine(formatGuard(term));
}

interface ElectFlags extends LeaseTtlFlags {
  readonly value?: string;
  readonly observe?: boolean;
}

function addElectCommand(program: Command): void {
  addTtlFlag(addClientFlags(program.command('elect')))
    .description(
      'campaign in a leader election, and run a command whenever elected, until the command exits on its own',
    )
    .argument('<name>', 'election name', parseUtf8Argument)
    .argument('[command...]', 'command after --; runs when elected, and is stopped when leadership is lost')
    .option('--value <value>', 'value that observers see while this candidate is the leader, such as its address')
    .option(
      '--observe',
      "do not campaign; print each leader's fencing token and value, or \\none while there is no leader",
    )
    .action(async (name: string, command: readonly string[], flags: ElectFlags) => {
      if (flags.observe && (flags.value !== undefined || command.length > 0)) {
        throw new UsageError('--observe cannot be used with --value or a command');
      }
      const act = flags.observe ? observeLeader : campaign;
      await withClient(flags, (client) => act(client, name, flags, command), { needsLeader: true });
    });
}

async function campaign(
  client: KvorumClient,
  name: string,
  flags: ElectFlags,
  command: readonly string[],
): Promise<void> {
  const { ttl: ttlMs, value } = flags;
  await runInterruptibly(async (interruption) => {
    const { signal } = interruption;
    const runTerm = async (term: Term): Promise<number> => {
      let exitCode = 0;
      if (command.length > 0) {
        exitCode = await runWhileLockHeld(term, command, connectionEnvVariables(flags), interruption);
        if (!term.isHeld) {
          interruption.forwardTo(undefined);
          interruption.interruptIfSigtermForwarded();
        }
      } else {
        await printAcquiredLock(term, flags);
        await waitForAbort(term.signal);
      }
      if (!term.isHeld && !signal.aborted && !flags.json)
        printMessage(`lost the leadership of ${name}; campaigning again`);
      return exitCode;
    };
    const exitCode = await client.lead(name, runTerm, { ttlMs, value, signal });
    if (exitCode !== 0) throw new ChildExitError(exitCode);
  });
}

async function observeLeader(client: KvorumClient, name: string, flags: ElectFlags): Promise<void> {
  await runInterruptibly(async ({ signal }) => {
    for await (const leader of client.leader(name, { signal })) {
      if (flags.json) await writeJson(leaderToJson(leader));
      else await writeLine(leader === undefined ? '0\t\\none' : formatLeader(leader));
    }
  });
}

function leaderToJson(leader: Leader | undefined): Record<string, unknown> {
  if (leader === undefined) return { token: 0, entry: null };
  return { token: leader.token, entry: entryToJson(leader.entry) };
}

function formatLeader({ token, entry }: Leader): string {
  return `${token}\t${escapeBytes(entry.value)}`;
}

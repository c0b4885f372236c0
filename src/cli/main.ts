// The entry point of the CLI: registers the commands and handles their errors. An error is printed on stderr
// and mapped to an exit code from `cli/terminal/exit-codes.ts`. Stack traces are printed only for bugs.

import { Command, CommanderError, Option } from 'commander';
import { readFileSync } from 'node:fs';
import {
  hasJsonFlag,
  checkArguments,
  checkCommandName,
  checkOptionPositions,
  checkRangeOptions,
} from './terminal/arguments.js';
import { addCommandChecks } from './terminal/command-checks.js';
import { normalizeEnvironment, parseBooleanVariables } from './terminal/environment.js';
import { ErrorReporter } from './terminal/errors.js';
import { escapeLines } from '../base/escapes.js';
import { suggestForExcessArgument } from './terminal/excess-arguments.js';
import { UsageError } from './terminal/exit-codes.js';
import { addGuardFlag } from './terminal/guard.js';
import { configureHelpLayout, addCommandHelp } from './terminal/help.js';
import { maskInput, setMaskedInput } from './terminal/masking.js';
import { exitOnBrokenPipe } from './terminal/output.js';
import { redactSecretOption } from './terminal/token.js';
import { fullCommandName, typedSettings } from './terminal/typed-line.js';

export { fullCommandName };

interface CommandGroup {
  /** The top-level commands that the group adds. */
  readonly names: readonly string[];
  readonly load: () => Promise<(program: Command) => unknown>;
}

/** The modules that define commands. `cli/terminal/help.ts` orders the commands in the help. */
const commandGroups: readonly CommandGroup[] = [
  { names: ['--version', '-V'], load: async () => () => undefined },
  { names: ['start'], load: async () => (await import('./commands/start/start.js')).addStartCommand },
  { names: ['dev'], load: async () => (await import('./commands/dev/dev.js')).addDevCommand },
  {
    names: ['put', 'get', 'delete', 'range', 'count'],
    load: async () => (await import('./commands/keys.js')).addKeyCommands,
  },
  { names: ['ttl'], load: async () => (await import('./commands/ttl.js')).addTtlCommand },
  { names: ['txn'], load: async () => (await import('./commands/txn.js')).addTransactionCommand },
  {
    names: ['history', 'diff', 'undo', 'revision-at', 'compact'],
    load: async () => (await import('./commands/history.js')).addHistoryCommands,
  },
  { names: ['revert'], load: async () => (await import('./commands/revert.js')).addRevertCommand },
  { names: ['watch'], load: async () => (await import('./commands/watch.js')).addWatchCommand },
  { names: ['lease'], load: async () => (await import('./commands/leases.js')).addLeaseCommands },
  { names: ['lock', 'elect'], load: async () => (await import('./commands/lock.js')).addLockCommands },
  { names: ['kit'], load: async () => (await import('./commands/kit/overview.js')).addKitCommands },
  { names: ['log'], load: async () => (await import('./commands/kit/log.js')).addLogCommands },
  { names: ['task'], load: async () => (await import('./commands/kit/task.js')).addTaskCommands },
  { names: ['service'], load: async () => (await import('./commands/kit/service.js')).addServiceCommands },
  {
    names: ['migration'],
    load: async () => (await import('./commands/kit/migration.js')).addMigrationCommands,
  },
  { names: ['status'], load: async () => (await import('./commands/status.js')).addStatusCommand },
  { names: ['doctor'], load: async () => (await import('./commands/doctor.js')).addDoctorCommand },
  { names: ['top'], load: async () => (await import('./commands/top.js')).addTopCommand },
  { names: ['du'], load: async () => (await import('./commands/du.js')).addDuCommand },
  { names: ['console'], load: async () => (await import('./commands/console.js')).addConsoleCommand },
  { names: ['member'], load: async () => (await import('./commands/member.js')).addMemberCommands },
  { names: ['upgrade'], load: async () => (await import('./commands/upgrade.js')).addUpgradeCommand },
  {
    names: ['raise-revision'],
    load: async () => (await import('./commands/raise-revision.js')).addRaiseRevisionCommand,
  },
  { names: ['scrub'], load: async () => (await import('./commands/scrub.js')).addScrubCommand },
  { names: ['backup'], load: async () => (await import('./commands/backup.js')).addBackupCommands },
  { names: ['export', 'import'], load: async () => (await import('./commands/export.js')).addExportCommands },
  { names: ['mirror'], load: async () => (await import('./commands/mirror.js')).addMirrorCommand },
  { names: ['cert'], load: async () => (await import('./commands/cert.js')).addCertificateCommands },
  { names: ['access'], load: async () => (await import('./commands/access/access.js')).addAccessCommands },
  {
    names: ['completion'],
    load: async () => {
      const { addCompletionCommand } = await import('./commands/completion.js');
      return (program) => addCompletionCommand(program, () => createProgram());
    },
  },
  { names: ['bench'], load: async () => (await import('./commands/bench.js')).addBenchCommand },
  { names: ['sim'], load: async () => (await import('./commands/sim.js')).addSimCommand },
  { names: ['fault'], load: async () => (await import('./commands/dev/fault.js')).addFaultCommands },
  { names: ['chaos'], load: async () => (await import('./commands/chaos/chaos.js')).addChaosCommand },
  { names: ['chaos-load'], load: async () => (await import('./commands/chaos/load.js')).addChaosLoadCommand },
];

/**
 * Builds the command parser without running anything. Only the group that `argv` names is loaded, because
 * loading everything triples the startup time; if it names none, all are loaded. With `isQuiet`, usage errors
 * are thrown but not printed.
 */
export async function createProgram(argv: readonly string[] = [], isQuiet = false): Promise<Command> {
  const program = new Command('kvorum')
    .description(
      'A strongly consistent key-value store. Writes are replicated with Raft and synced to disk before they are acknowledged.',
    )
    .version(packageVersion())
    // Otherwise -V is recognized anywhere, and `put key -Version2` succeeds without writing.
    .enablePositionalOptions()
    .showHelpAfterError('(kvorum --help lists the commands, kvorum <command> --help the options of one)')
    .configureOutput({
      writeErr: (text) => void (isQuiet || process.stderr.write(escapeLines(maskInput(redactSecretOption(text))))),
    })
    .exitOverride();
  configureHelpLayout(program);
  const matching = commandGroups.filter(({ names }) => names.some((name) => name === argv[0]));
  const added = await Promise.all((matching.length === 0 ? commandGroups : matching).map(({ load }) => load()));
  for (const addTo of added) addTo(program);
  addCommandHelp(program);
  for (const command of runnableCommands(program)) configureCommand(command);
  return program;
}

function configureCommand(command: Command): void {
  const takesArguments = command.registeredArguments.length > 0;
  const hint = takesArguments ? '; put -- before arguments that start with a hyphen' : '';
  command.showHelpAfterError(`(--help lists the options${hint})`).exitOverride((error) => {
    const suggestion = error.code === 'commander.excessArguments' ? suggestForExcessArgument(command) : undefined;
    if (suggestion !== undefined) {
      command.configureOutput().writeErr?.(`Did you mean: ${suggestion}\n`);
      error.message += ` Did you mean: ${suggestion}`;
    }
    // `put key -h` and `lock job ls -h` must not report success to a script.
    const hasArguments = takesArguments && command.args.some((word) => !word.startsWith('-'));
    if (error.code !== 'commander.helpDisplayed' || !hasArguments) throw error;
    throw new UsageError(
      `kvorum ${fullCommandName(command)} printed its help and did not run; if -h or --help is an argument, put -- before the arguments`,
    );
  });
  addGuardFlag(command);
  parseBooleanVariables(command);
  addCommandChecks(command);
  if (takesArguments && command.name() !== 'chaos') return;
  // This command takes no arguments before `--`, so -V cannot be mistaken for a key or a value.
  command.addOption(new Option('-V, --version').hideHelp());
  command.on('option:version', () => {
    process.stdout.write(`${packageVersion()}\n`);
    throw new CommanderError(0, 'commander.version', packageVersion());
  });
}

/** All runnable commands, including the subcommands of groups such as `lease`. */
export function runnableCommands({ commands }: Command): Command[] {
  return commands.flatMap((command) => (command.commands.length === 0 ? [command] : runnableCommands(command)));
}

/** Runs one command line and leaves the exit code in `process.exitCode`. Never rejects. */
export async function run(argv: readonly string[]): Promise<void> {
  const json = hasJsonFlag(argv);
  const errors = new ErrorReporter(json);
  exitOnBrokenPipe();
  process.on('uncaughtException', (error) => errors.reportBugAndExit(error));
  process.on('unhandledRejection', (reason) => errors.reportBugAndExit(reason));
  try {
    normalizeEnvironment(process.env);
    setMaskedInput(argv);
    checkArguments(argv);
    checkCommandName(argv);
    checkRangeOptions(argv);
    const program = await createProgram(argv, json);
    checkOptionPositions(program, argv);
    // A key may look like a URL with a password, and the advice in a message must name it exactly.
    program.hook('preAction', (_program, command) => setMaskedInput(typedSettings(command)));
    await program.parseAsync(argv, { from: 'user' });
  } catch (error) {
    process.exitCode = errors.report(error);
  }
}

function packageVersion(): string {
  const text = readFileSync(new URL('../../package.json', import.meta.url), 'utf8');
  return (JSON.parse(text) as { version: string }).version;
}

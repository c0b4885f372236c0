// `kvorum chaos`: injects faults into a cluster of real processes, by default one that it starts, and checks
// the recorded history against the guarantees. It can run the user's programs under the same faults. This file
// has the options and the exit code, and `session.ts` the run.

import { InvalidArgumentError, Option, type Command } from 'commander';
import { randomInt } from 'node:crypto';
import { assertNever } from '../../../base/assert.js';
import { hasSignals } from '../../../base/platform.js';
import { formatDuration } from '../../../base/units.js';
import {
  appFaults,
  tlsFaults,
  clientSideFaults,
  faultSpecByName,
  faultNames,
  faultsByGroupName,
  runMinutesMax,
  type FaultName,
} from '../../../chaos/plan.js';
import { outlastedTtlMsMax } from '../../../chaos/faults/lease-faults.js';
import { chooseThoroughSeconds, thoroughSecondsMax } from '../../../chaos/thorough-plan.js';
import type { Verdict } from '../../../chaos/verdict.js';
import { checkProgramsExist } from './programs.js';
import { runChaosSession } from './session.js';
import { defaultCommandTimeoutMs, defaultFaultsFor, type ChaosSettings } from './settings.js';
import { roundTripOption } from '../round-trip-option.js';
import { exitCodes, UsageError } from '../../terminal/exit-codes.js';
import { parseEndpoints } from '../../terminal/endpoints.js';
import {
  integerParser,
  choiceListParser,
  aliasedOption,
  durationOption,
  addCredentialFlags,
  tlsOptionsFromFlags,
  type CredentialFlags,
} from '../../terminal/options.js';
import { printMessage, writeJson, writeLine } from '../../terminal/output.js';
import { tokenFromEnvironment } from '../../terminal/token.js';

interface ChaosFlags extends CredentialFlags {
  readonly nodes?: number;
  readonly port?: number;
  readonly roundTrip?: number;
  readonly minutes?: number;
  readonly seconds?: number;
  readonly seed?: number;
  readonly faults?: FaultName[];
  readonly clients: number | undefined;
  readonly keys: number;
  readonly out?: string;
  readonly floors?: boolean;
  readonly endpoints?: string[];
  readonly tls?: boolean;
  readonly mirror?: boolean;
  readonly verbose?: boolean;
  readonly json?: boolean;
  readonly app?: string[];
  readonly check?: string;
  readonly commandTimeout: number;
  readonly thorough?: boolean;
  readonly compaction: boolean;
}

const defaultSeconds = 60;
const defaultClients = 12;
const defaultPacedClients = 3;
const durationLimitReason = 'all operations are kept in memory and checked at once';
const appsMax = 32;

const portHelp =
  'port of the first node; the others use the following ports, and the proxies free ones (default: free ports)';
const clientsHelp = `number of built-in clients, each with one operation in flight; the default plan for your programs has ${defaultPacedClients} unless this is given`;
const minCoverageHelp =
  'also fail if coverage is too low (few operations or faults), for example on an overloaded machine';

export function addChaosCommand(program: Command): void {
  const count = (flags: string, description: string, min: number, max: number): Option =>
    new Option(flags, description).argParser(integerParser(min, max));
  const chaos = program
    .command('chaos')
    .description('inject faults into a cluster of real processes, and check its guarantees or your own programs');
  addProgramOptions(chaos)
    .addOption(new Option('--nodes <count>', 'number of nodes to start: 3 or 5 (default: 3)').argParser(parseNodes))
    .addOption(count('--port <number>', portHelp, 1, 65_535))
    .addOption(roundTripOption())
    .addOption(
      new Option(
        '--minutes <count>',
        `duration of the load in minutes; at most ${runMinutesMax}, since ${durationLimitReason}`,
      ).argParser(parseMinutes),
    )
    .addOption(
      count(
        '--seconds <count>',
        `duration of the load in seconds, at least 5 (default: ${defaultSeconds})`,
        5,
        runMinutesMax * 60,
      ),
    )
    .addOption(
      count(
        '--seed <number>',
        'seed of the fault plan; the same seed gives the same plan (default: random)',
        0,
        2 ** 32 - 1,
      ),
    )
    .addOption(
      new Option(
        '--faults <list>',
        `faults to inject: the groups ${[...faultsByGroupName.keys()].join(', ')}; the single faults ${faultNames.join(', ')}; or none (default: with a command or --app, a plan that is about them; otherwise all but loss, rescue, rot and app-*, and certificates only with --tls)`,
      ).argParser(parseFaults),
    )
    .addOption(count('--clients <count>', clientsHelp, 1, 1_000).default(defaultClients))
    .addOption(count('--keys <count>', 'number of keys in use at a time', 1, 1_000).default(6))
    .addOption(new Option('--out <directory>', 'new or empty directory for the report, history, faults and logs'))
    .option('--tls', 'use mutual TLS in the cluster that chaos starts')
    .addOption(
      new Option(
        '--endpoints <list>',
        'test a running cluster, such as one from kvorum dev; faults then affect only client connections',
      ).argParser(parseEndpoints),
    )
    .option('--mirror', 'also mirror the cluster to a second one, as kvorum mirror does, and switch over at the end')
    .addOption(aliasedOption('--floors', '--min-coverage', minCoverageHelp))
    .option('--verbose', 'also print every check, the faults that met each program, and the statistics')
    .option('--json', 'print the verdict and statistics as one JSON document')
    .addHelpText('after', helpText)
    .action(async (command: string[], flags: ChaosFlags) => {
      // The default depends on the plan.
      const clients = chaos.getOptionValueSource('clients') === 'default' ? undefined : flags.clients;
      const code = await runChaos(command, { ...flags, clients });
      // Exit explicitly: sockets that faults have reset could keep the process alive.
      process.stdout.write('', () => process.exit(code));
    });
  addCredentialFlags(chaos);
}

function addProgramOptions(chaos: Command): Command {
  const timeoutHelp = 'how long the command may go on after the cluster has recovered, and the time limit of --check';
  return chaos
    .usage('[options]\n       kvorum chaos [options] -- <command...>')
    .argument('[command...]', 'after --: your program and its arguments; the faults end when it exits')
    .option(
      '--app <command>',
      'shell command of a service, which is also killed, paused and restarted; repeatable',
      parseApp,
    )
    .option('--check <command>', 'shell command that checks the result after everything has healed', parseCheck)
    .option(
      '--thorough',
      `give each service every kind of fault, including a long outage, kills before writes and a compaction; it chooses its length, at most ${thoroughSecondsMax / 60} minutes`,
    )
    .option('--no-compaction', 'with --thorough: keep the history, for programs that read it')
    .addOption(durationOption('--command-timeout <time>', timeoutHelp).default(defaultCommandTimeoutMs, '30s'));
}

/** Parses `--faults`, and replaces each group by its faults. */
export function parseFaults(text: string): FaultName[] {
  if (text === 'none') return [];
  const names = choiceListParser([...faultNames, ...faultsByGroupName.keys()])(text);
  return names.flatMap((name) => faultsByGroupName.get(name) ?? (name as FaultName));
}

function parseApp(text: string, earlier: readonly string[] = []): string[] {
  if (earlier.length === appsMax) throw new InvalidArgumentError(`A run has at most ${appsMax} services.`);
  return [...earlier, parseShellCommand(text)];
}

function parseCheck(text: string, earlier: string | undefined): string {
  if (earlier !== undefined) throw new InvalidArgumentError('Give it once, and join several commands with &&.');
  return parseShellCommand(text);
}

function parseShellCommand(text: string): string {
  if (text.trim() === '') throw new InvalidArgumentError('It must not be empty.');
  return text;
}

const helpText = `
Examples:
  kvorum chaos --minutes 2
  kvorum chaos --check 'python3 verify.py' -- python3 load.py
  kvorum chaos --app 'node orders.js' --app 'node stock.js' --check 'node audit.js' -- node customers.js

Your programs get KVORUM_ENDPOINTS, whose addresses serve the native, HTTP and etcd protocols through the faults,
  KVORUM_CHAOS_SECONDS (how long the faults last) and KVORUM_CHAOS_SEED; with --tls also KVORUM_CA, KVORUM_CERT and
  KVORUM_CERT_KEY. The command and the check must exit with code 0. A service must not exit by itself; if it does, it
  is restarted, and its fifth exit ends the run. SIGKILL follows SIGTERM after 10 s. kvorum's own load runs beside
  them, under chaos/. To turn access control on, pass --tls and give the user "me" the role root.
  A service that holds a lease is paused and cut off until the lease has expired, for a TTL of up to ${formatDuration(outlastedTtlMsMax)}.

Faults:
${faultNames.map((name) => `  ${name.padEnd(12)} ${faultSpecByName[name].description}`).join('\n')}

Groups of faults:
${[...faultsByGroupName].map(([name, faults]) => `  ${name.padEnd(12)} ${faults.join(', ')}`).join('\n')}

Exit codes: 0 every guarantee held, 2 usage,
  1 the command itself failed, a check was undecided, or --floors found too little coverage,
  ${exitCodes.safety} a guarantee was violated, ${exitCodes.liveness} the cluster did not recover,
  ${exitCodes.exception} a node exited unexpectedly, ${exitCodes.programFailed} your command, service or check failed or hung,
  or neither the command nor any service connected,
  ${exitCodes.interrupted} interrupted by Ctrl-C, with no violation so far`;

function parseNodes(text: string): number {
  if (text !== '3' && text !== '5') throw new InvalidArgumentError('It must be 3 or 5.');
  return Number(text);
}

function parseMinutes(text: string): number {
  const minutes = /^\d+$/.test(text) ? Number(text) : Number.NaN;
  if (minutes >= 1 && minutes <= runMinutesMax) return minutes;
  const range = `It must be a whole number from 1 to ${runMinutesMax}`;
  if (minutes > runMinutesMax) {
    throw new InvalidArgumentError(`${range}: ${durationLimitReason}.`);
  }
  throw new InvalidArgumentError(`${range}; use --seconds for a shorter run.`);
}

async function runChaos(command: readonly string[], flags: ChaosFlags): Promise<number> {
  const settings = toSettings(command, flags);
  const interrupt = new AbortController();
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    // On exit, the nodes and load processes are killed, and the supervisor's watchdog kills the programs.
    process.on(signal, () => (interrupt.signal.aborted ? process.exit(exitCodes.interrupted) : interrupt.abort()));
  }
  const { verdict, verdictFile, summaryLines } = await runChaosSession(settings, interrupt.signal);
  if (flags.json === true) await writeJson(verdictFile);
  else for (const line of summaryLines) await writeLine(line);
  return verdictToExitCode(verdict, verdictFile.incomplete === undefined, flags.floors === true);
}

function toSettings(command: readonly string[], flags: ChaosFlags): ChaosSettings {
  const { endpoints, app: appCommands = [], check } = flags;
  if (flags.minutes !== undefined && flags.seconds !== undefined)
    throw new UsageError('give --minutes or --seconds, not both');
  if (endpoints !== undefined && flags.nodes !== undefined)
    throw new UsageError('--nodes applies to a cluster that chaos starts, so it cannot be used with --endpoints');
  if (endpoints !== undefined && flags.port !== undefined)
    throw new UsageError('--port applies to a cluster that chaos starts, so it cannot be used with --endpoints');
  if (endpoints !== undefined && flags.roundTrip !== undefined)
    throw new UsageError('--round-trip applies to a cluster that chaos starts, so it cannot be used with --endpoints');
  if (endpoints !== undefined && flags.tls === true)
    throw new UsageError(
      '--tls creates certificates for a cluster that chaos starts, so it cannot be used with --endpoints',
    );
  if (endpoints !== undefined && flags.mirror === true)
    throw new UsageError('--mirror applies to a cluster that chaos starts, so it cannot be used with --endpoints');
  const hasPrograms = command.length > 0 || appCommands.length > 0 || check !== undefined;
  if (endpoints !== undefined && hasPrograms)
    throw new UsageError(
      'a command, --app and --check cannot be used with --endpoints: a running cluster would give them addresses that bypass the faults',
    );
  const programs = hasPrograms
    ? { command, appCommands, checkCommand: check, timeoutMs: flags.commandTimeout }
    : undefined;
  if (programs !== undefined) checkProgramsExist(programs);
  const isPaced = flags.faults === undefined && command.length + appCommands.length > 0;
  const thorough = readThoroughFlags(flags, isPaced);
  const chosenSeconds = thorough === undefined ? defaultSeconds : chooseThoroughSeconds(appCommands.length);
  return {
    seed: flags.seed ?? randomInt(2 ** 32 - 1),
    seconds: flags.minutes === undefined ? (flags.seconds ?? chosenSeconds) : flags.minutes * 60,
    faults: dropUnsupportedFaults(chooseFaults(flags, programs)),
    isPaced,
    thorough,
    verbose: flags.verbose,
    nodes: flags.nodes ?? 3,
    port: flags.port,
    roundTripMs: flags.roundTrip,
    endpoints,
    credentials: endpoints && readCredentials(endpoints, flags),
    clients: flags.clients ?? (isPaced ? defaultPacedClients : defaultClients),
    keys: flags.keys,
    tls: flags.tls,
    mirror: flags.mirror,
    out: flags.out,
    programs,
  };
}

function readThoroughFlags({ thorough, compaction, faults }: ChaosFlags, isPaced: boolean): ChaosSettings['thorough'] {
  if (thorough !== true) {
    if (!compaction)
      throw new UsageError('--no-compaction needs --thorough; no other plan compacts beside your programs');
    return undefined;
  }
  if (faults !== undefined) throw new UsageError('give --thorough or --faults, not both');
  if (!isPaced) throw new UsageError('--thorough tests your programs, so it needs --app or a command after --');
  return { compacts: compaction };
}

function readCredentials(endpoints: readonly string[], flags: CredentialFlags): ChaosSettings['credentials'] {
  const isSecure = endpoints.some((endpoint) => endpoint.startsWith('wss://'));
  return { tls: tlsOptionsFromFlags(flags) ?? (isSecure ? {} : undefined), token: tokenFromEnvironment() };
}

/** The exit code of the worst finding. With `checksCoverage`, insufficient coverage is also a failure. */
export function verdictToExitCode(
  { result, checks, coverage }: Verdict,
  isComplete: boolean,
  checksCoverage: boolean,
): number {
  if (!isComplete && result !== 'violated') return exitCodes.failure;
  switch (result) {
    case 'holds':
      return checksCoverage && !coverage.isEnough ? exitCodes.failure : exitCodes.ok;
    case 'violated': {
      const broken = new Set(checks.filter((check) => check.result === 'violated').map(({ about }) => about));
      if (broken.has('safety')) return exitCodes.safety;
      return broken.has('liveness') ? exitCodes.liveness : exitCodes.exception;
    }
    case 'failed':
      return exitCodes.programFailed;
    case 'undecided':
      return exitCodes.failure;
    case 'interrupted':
      return exitCodes.interrupted;
    default:
      return assertNever(result);
  }
}

/** The faults given by `--faults`, or the defaults that apply to this cluster. */
function chooseFaults(
  { faults, endpoints, tls = false, app }: ChaosFlags,
  programs: ChaosSettings['programs'],
): readonly FaultName[] {
  const onApps = faults?.find((name) => appFaults.includes(name));
  if (onApps !== undefined && app === undefined) throw new UsageError(`--faults ${onApps} needs --app`);
  if (endpoints === undefined) {
    const certified = faults?.find((name) => tlsFaults.includes(name));
    if (certified !== undefined && !tls) throw new UsageError(`--faults ${certified} needs --tls`);
    return faults ?? defaultFaultsFor(tls, programs);
  }
  const other = faults?.find((name) => !clientSideFaults.includes(name));
  if (other === undefined) return faults ?? clientSideFaults;
  throw new UsageError(
    `--faults ${other} (${faultSpecByName[other].description}) needs nodes that chaos has started itself; with --endpoints the available faults are ${clientSideFaults.join(', ')}`,
  );
}

/** Leaves out the faults that this platform cannot inject, and reports that. */
function dropUnsupportedFaults(faults: readonly FaultName[]): readonly FaultName[] {
  const pauses: readonly FaultName[] = faults.filter((name) => name === 'pause' || name === 'app-pause');
  if (hasSignals || pauses.length === 0) return faults;
  const reason = 'Windows has no SIGSTOP';
  const others = faults.filter((name) => !pauses.includes(name));
  if (others.length === 0)
    throw new UsageError(`--faults ${pauses.join()} cannot be injected, because ${reason}: choose other faults`);
  printMessage(`leaving out the fault ${pauses.join(' and ')}, because ${reason}`);
  return others;
}

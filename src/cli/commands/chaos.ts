// `kvorum chaos`: injects faults into a cluster of real processes, by default one that it starts, and checks
// the recorded history against the guarantees. It leaves a directory with the history, faults, node logs and
// a report, and never leaves a process running.

import { InvalidArgumentError, Option, type Command } from 'commander';
import { randomInt } from 'node:crypto';
import { join } from 'node:path';
import { assertNever } from '../../base/assert.js';
import { hasSignals } from '../../base/platform.js';
import { connect } from '../../client/index.js';
import type { ObservedNode } from '../../chaos/observer.js';
import { formatCount } from '../../chaos/format.js';
import { anyDialer, Links } from '../../chaos/links.js';
import {
  tlsFaults,
  clientSideFaults,
  defaultFaults,
  faultKinds,
  faultNames,
  makePlan,
  type FaultName,
} from '../../chaos/plan.js';
import { ChaosRun, type ChaosEvidence, type ChaosOptions } from '../../chaos/run.js';
import { evaluateRun, type Verdict } from '../../chaos/verdict.js';
import { ChaosOutput } from './chaos-output.js';
import { Mirroring } from '../../chaos/runner/mirroring.js';
import { ChaosProcesses, launchLoad, type CertificateTools } from '../../chaos/runner/processes.js';
import { localCertificates } from '../certificates/local.js';
import { renewCertificates } from '../certificates/renewal.js';
import { nextStep, runRotationStep } from '../certificates/rotation.js';
import { escapeControls } from '../../base/escapes.js';
import { exitCodes, UsageError } from '../terminal/exit-codes.js';
import { freePorts } from '../../local/local-cluster.js';
import { parseAddresses } from '../terminal/endpoints.js';
import { integerParser, wordListParser, aliasedOption } from '../terminal/options.js';
import { colorize, printMessage, writeJson, writeLine } from '../terminal/output.js';
import { progressBar, Progress } from '../terminal/progress.js';

interface ChaosFlags {
  readonly nodes?: number;
  readonly minutes?: number;
  readonly seconds?: number;
  readonly seed?: number;
  readonly faults?: FaultName[];
  readonly clients: number;
  readonly keys: number;
  readonly out?: string;
  readonly floors?: boolean;
  readonly endpoints?: string[];
  readonly tls?: boolean;
  readonly mirror?: boolean;
  readonly json?: boolean;
}

const defaultSeconds = 60;
/** At about 400 operations per second, a longer run would exceed `historyOperationsMax`. */
const minutesMax = 180;
const durationLimitReason = 'all operations are kept in memory and checked at once';
const loadProcessCount = 3;

const certificateTools: CertificateTools = {
  create: localCertificates,
  renewAll: (directory) => renewCertificates(directory, { names: [], isAll: true }, Date.now()),
  rotateCa: (directory) => runRotationStep(directory, nextStep(directory, Date.now()), Date.now()),
};

const minCoverageHelp =
  'also fail if coverage is too low (few operations or faults), for example on an overloaded machine';

export function addChaosCommand(program: Command): void {
  const count = (flags: string, description: string, min: number, max: number): Option =>
    new Option(flags, description).argParser(integerParser(min, max));
  program
    .command('chaos')
    .description('inject faults into a cluster of real processes and check its guarantees')
    .addOption(new Option('--nodes <count>', 'number of nodes to start: 3 or 5 (default: 3)').argParser(parseNodes))
    .addOption(
      new Option(
        '--minutes <count>',
        `duration of the load in minutes; at most ${minutesMax}, since ${durationLimitReason}`,
      ).argParser(parseMinutes),
    )
    .addOption(
      count('--seconds <count>', `duration of the load in seconds (default: ${defaultSeconds})`, 5, minutesMax * 60),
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
        `faults to inject: ${faultNames.join(', ')} (default: all but loss, rescue and rot; certificates only with --tls)`,
      ).argParser(wordListParser(faultNames)),
    )
    .addOption(count('--clients <count>', 'number of clients, each with one operation in flight', 1, 1_000).default(12))
    .addOption(count('--keys <count>', 'number of keys in use at a time', 1, 1_000).default(6))
    .addOption(new Option('--out <directory>', 'new or empty directory for the report, history, faults and logs'))
    .option('--tls', 'use mutual TLS in the cluster that chaos starts')
    .addOption(
      new Option(
        '--endpoints <list>',
        'test a running cluster, such as one from kvorum dev; faults then affect only client connections',
      ).argParser(parseAddresses),
    )
    .option('--mirror', 'also mirror the cluster to a second one, as kvorum mirror does, and switch over at the end')
    .addOption(aliasedOption('--floors', '--min-coverage', minCoverageHelp))
    .option('--json', 'print the verdict and statistics as one JSON document')
    .addHelpText('after', helpText)
    .action(async (flags: ChaosFlags) => {
      const code = await runChaos(flags);
      // Exit explicitly: sockets that faults have reset could keep the process alive.
      process.stdout.write('', () => process.exit(code));
    });
}

const helpText = `
Faults:
${faultNames.map((name) => `  ${name.padEnd(12)} ${faultKinds[name].description}`).join('\n')}

Exit codes: 0 every guarantee held, 2 usage,
  1 the command itself failed, a check was undecided, or --floors found too little coverage,
  ${exitCodes.safety} a guarantee was violated, ${exitCodes.liveness} the cluster did not recover,
  ${exitCodes.exception} a node exited unexpectedly, ${exitCodes.interrupted} interrupted by Ctrl-C, with no violation so far`;

function parseNodes(text: string): number {
  if (text !== '3' && text !== '5') throw new InvalidArgumentError('It must be 3 or 5.');
  return Number(text);
}

function parseMinutes(text: string): number {
  const minutes = /^\d+$/.test(text) ? Number(text) : Number.NaN;
  if (minutes >= 1 && minutes <= minutesMax) return minutes;
  const range = `It must be a whole number from 1 to ${minutesMax}`;
  if (minutes > minutesMax) {
    throw new InvalidArgumentError(`${range}: ${durationLimitReason}.`);
  }
  throw new InvalidArgumentError(`${range}; use --seconds for a shorter run.`);
}

async function runChaos(flags: ChaosFlags): Promise<number> {
  const { endpoints } = flags;
  if (flags.minutes !== undefined && flags.seconds !== undefined)
    throw new UsageError('give --minutes or --seconds, not both');
  if (endpoints !== undefined && flags.nodes !== undefined)
    throw new UsageError('--nodes applies to a cluster that chaos starts, so it cannot be used with --endpoints');
  if (endpoints !== undefined && flags.tls === true)
    throw new UsageError(
      '--tls creates certificates for a cluster that chaos starts, so it cannot be used with --endpoints',
    );
  if (endpoints !== undefined && flags.mirror === true)
    throw new UsageError('--mirror applies to a cluster that chaos starts, so it cannot be used with --endpoints');
  const faults = injectableFaults(chooseFaults(flags));
  const seed = flags.seed ?? randomInt(2 ** 32 - 1);
  const durationMs = (flags.minutes === undefined ? (flags.seconds ?? defaultSeconds) : flags.minutes * 60) * 1_000;
  const nodes = endpoints === undefined ? await localNodes(flags.nodes ?? 3) : await fetchMembers(endpoints);
  const plan = makePlan({ seed, nodes: nodes.length, durationMs, faults });
  const output = new ChaosOutput(flags.out, plan, () => session.onIncomplete());
  const session = new ChaosSession(flags, output, nodes);
  const { evidence, verdict } = await session.run();
  const report = await output.finish(evidence, verdict);
  if (flags.json === true) await writeJson(report);
  else for (const line of output.summary(evidence, verdict)) await writeLine(line);
  return exitCodeFor(verdict, output.incomplete === undefined, flags.floors === true);
}

/** The exit code of the worst finding. With `checksCoverage`, insufficient coverage is also a failure. */
export function exitCodeFor({ result, checks, tested }: Verdict, isComplete: boolean, checksCoverage: boolean): number {
  if (!isComplete && result !== 'violated') return exitCodes.failure;
  switch (result) {
    case 'holds':
      return checksCoverage && !tested.isEnough ? exitCodes.failure : exitCodes.ok;
    case 'violated': {
      const broken = new Set(checks.filter((check) => check.result === 'violated').map(({ about }) => about));
      if (broken.has('safety')) return exitCodes.safety;
      return broken.has('liveness') ? exitCodes.liveness : exitCodes.exception;
    }
    case 'undecided':
      return exitCodes.failure;
    case 'interrupted':
      return exitCodes.interrupted;
    default:
      return assertNever(result);
  }
}

/** The faults given by `--faults`, or the defaults that apply to this cluster. */
function chooseFaults({ faults, endpoints, tls = false }: ChaosFlags): readonly FaultName[] {
  if (endpoints === undefined) {
    const certified = faults?.find((name) => tlsFaults.includes(name));
    if (certified !== undefined && !tls) throw new UsageError(`--faults ${certified} needs --tls`);
    return faults ?? (tls ? [...defaultFaults, ...tlsFaults] : defaultFaults);
  }
  const other = faults?.find((name) => !clientSideFaults.includes(name));
  if (other === undefined) return faults ?? clientSideFaults;
  throw new UsageError(
    `--faults ${other} (${faultKinds[other].description}) needs nodes that chaos has started itself; with --endpoints the available faults are ${clientSideFaults.join(', ')}`,
  );
}

/** Leaves out the faults that this platform cannot inject, and reports that. */
function injectableFaults(faults: readonly FaultName[]): readonly FaultName[] {
  if (hasSignals || !faults.includes('pause')) return faults;
  const reason = 'Windows has no SIGSTOP';
  const others = faults.filter((name) => name !== 'pause');
  if (others.length === 0)
    throw new UsageError(`--faults pause cannot be injected, because ${reason}: choose other faults`);
  printMessage(`leaving out the fault pause, because ${reason}`);
  return others;
}

async function localNodes(count: number): Promise<ObservedNode[]> {
  const ports = await freePorts(count);
  return ports.map((port, index) => ({ id: `n${index + 1}`, address: `127.0.0.1:${port}` }));
}

async function fetchMembers(endpoints: readonly string[]): Promise<ObservedNode[]> {
  printMessage('using a running cluster: no faults are injected into its processes or the links between its nodes');
  const client = await connect({ endpoints });
  try {
    const { nodes } = await client.status();
    return nodes.map(({ id, address }) => ({ id, address }));
  } finally {
    await client.close();
  }
}

/** One chaos run, from starting the proxies to the verdict. */
class ChaosSession {
  private readonly flags: ChaosFlags;
  private readonly output: ChaosOutput;
  private readonly nodes: readonly ObservedNode[];
  private chaosRun: ChaosRun | undefined;
  private processes: ChaosProcesses | undefined;
  private progress: Progress | undefined;
  private startedAtMs = 0;

  constructor(flags: ChaosFlags, output: ChaosOutput, nodes: readonly ObservedNode[]) {
    this.flags = flags;
    this.output = output;
    this.nodes = nodes;
  }

  async run(): Promise<{ evidence: ChaosEvidence; verdict: Verdict }> {
    const { output } = this;
    const onSignal = (): void => this.onSignal();
    const signals = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;
    for (const signal of signals) process.on(signal, onSignal);
    try {
      const options = await this.prepare();
      const run = new ChaosRun(options);
      this.chaosRun = run;
      printMessage(
        `seed ${options.plan.seed}, ${formatCount(options.plan.faults.length, 'fault')} planned, ` +
          `output in ${output.path}`,
      );
      if (output.incomplete !== undefined) run.interrupt();
      const evidence = await run.run();
      this.progress?.end();
      this.isChecking = true;
      printMessage('checking the history');
      return { evidence, verdict: evaluateRun(evidence) };
    } finally {
      this.progress?.end();
      for (const signal of signals) process.off(signal, onSignal);
    }
  }

  private async prepare(): Promise<ChaosOptions> {
    const { flags, output, nodes } = this;
    const { plan } = output;
    const own = flags.endpoints === undefined;
    const loadIds = Array.from({ length: Math.min(loadProcessCount, flags.clients) }, (_, index) => `c${index + 1}`);
    const links = new Links(nodes, [...(own ? [...nodes.map(({ id }) => id), anyDialer] : []), ...loadIds], plan.seed);
    await links.listen();
    if (own) {
      this.processes = new ChaosProcesses({
        directory: join(output.path, 'data'),
        logDirectory: join(output.path, 'logs'),
        ports: nodes.map(({ address }) => Number(address.slice(address.lastIndexOf(':') + 1))),
        links,
        certificates: flags.tls === true ? certificateTools : undefined,
        onLogError: (error) => output.recordWriteError(error),
        onCorruptionDetected: (nodeId) => this.chaosRun?.corruptionDetected(nodeId),
        onLeaderChanged: (nodeId, leaderId, term) => this.chaosRun?.leaderChanged(nodeId, leaderId, term),
        onUnexpectedExit: (exit) => {
          // Ctrl-C also kills a child that has not yet moved to its own process group.
          if (this.interrupted && exit.exitDescription === 'SIGINT') return;
          const line = `${exit.nodeId} exited unexpectedly with ${exit.exitDescription}: ${exit.lastLine}`;
          this.report(colorize('red', escapeControls(line)));
          this.chaosRun?.nodeEnded(exit);
        },
      });
    }
    const { processes } = this;
    const keyPrefix = `chaos/${Date.now().toString(36)}/`;
    return {
      plan,
      loadIds,
      nodes,
      links,
      tls: processes?.tls,
      clients: flags.clients,
      keys: flags.keys,
      keyPrefix,
      control: processes,
      mirror:
        flags.mirror === true
          ? new Mirroring({
              directory: join(output.path, 'data', 'mirror'),
              endpoints: nodes.map(({ address }) => address),
              tls: processes?.tls,
              prefix: keyPrefix,
            })
          : undefined,
      launchLoad: (onReport) => processes?.launchLoad(onReport) ?? launchLoad(onReport),
      onOperations: (operations) => output.addOperations(operations),
      onOrders: (orders) => output.addOrders(orders),
      onFault: (record) => output.addFault(record),
      onPhase: (description, isLoad) => this.onPhase(description, isLoad),
    };
  }

  private onPhase(description: string, isLoad = false): void {
    this.progress?.end();
    this.startedAtMs = performance.now();
    const { durationMs } = this.output.plan;
    this.progress = new Progress(description, () => {
      const elapsedMs = performance.now() - this.startedAtMs;
      if (!isLoad) return `(${(elapsedMs / 1_000).toFixed(0)} s)`;
      return `${progressBar(elapsedMs, durationMs)} ${this.chaosRun?.progress ?? ''}`;
    });
  }

  private report(line: string): void {
    if (this.progress === undefined) printMessage(line);
    else this.progress.interrupt(line);
  }

  /** Stops the run when its history cannot be written. The history so far is still checked. */
  onIncomplete(): void {
    if (this.isChecking) return;
    this.report(colorize('red', `stopping, since output cannot be written: ${this.output.incomplete}`));
    this.chaosRun?.interrupt();
  }

  private interrupted = false;
  /** The run has ended, so later write errors are reported only in the summary. */
  private isChecking = false;

  private onSignal(): void {
    if (this.interrupted) {
      this.processes?.killAll();
      process.exit(exitCodes.interrupted);
    }
    this.interrupted = true;
    this.report('stopping; the history so far will be checked and reported (press Ctrl-C again to exit immediately)');
    if (this.chaosRun === undefined) process.exit(exitCodes.interrupted);
    this.chaosRun.interrupt();
  }
}

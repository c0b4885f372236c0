// One chaos run as a function, from starting the proxies to the report. It prints its progress on stderr,
// leaves a directory with the history, faults, logs and report, and never leaves a process running.

import { join } from 'node:path';
import { escapeControls } from '../../../base/escapes.js';
import { formatCount } from '../../../chaos/format.js';
import { wildcardDialerId, sharedProgramDialerId, ProxiedLinks } from '../../../chaos/links.js';
import type { ObservedNode } from '../../../chaos/observer.js';
import { makePlan, type ChaosPlan } from '../../../chaos/plan.js';
import { makeProgramPlan } from '../../../chaos/program-plan.js';
import { appId, checkProgramId, programIdsWithOwnLinks, type ProgramSettings } from '../../../chaos/programs.js';
import { ChaosRun, type ChaosEvidence, type ChaosOptions } from '../../../chaos/run.js';
import { MirrorRunner } from '../../../chaos/runner/mirroring.js';
import { ChaosProcesses, launchLoad, type CertificateTools } from '../../../chaos/runner/processes.js';
import { UserPrograms } from '../../../chaos/runner/programs.js';
import { makeThoroughPlan } from '../../../chaos/thorough-plan.js';
import { evaluateRun, type Verdict } from '../../../chaos/verdict.js';
import { connect } from '../../../client/index.js';
import { findFreePorts, findPortInUse } from '../../../local/local-cluster.js';
import { ensureLocalCertificates } from '../../certificates/local.js';
import { renewCertificates } from '../../certificates/renewal.js';
import { findNextRotationStep, runRotationStep } from '../../certificates/rotation.js';
import { UsageError } from '../../terminal/exit-codes.js';
import { connectionEnvVariables } from '../../terminal/options.js';
import { colorize, printMessage } from '../../terminal/output.js';
import { progressBar, Progress } from '../../terminal/progress.js';
import { ChaosOutput, type ChaosVerdictFile } from './output.js';
import { formatRepeatCommand, type ChaosSettings } from './settings.js';

export interface ChaosResult {
  readonly evidence: ChaosEvidence;
  readonly verdict: Verdict;
  /** The content of verdict.json. */
  readonly verdictFile: ChaosVerdictFile;
  /** The verdict as lines of text. */
  readonly summaryLines: readonly string[];
}

const loadProcessCount = 3;

const certificateTools: CertificateTools = {
  create: ensureLocalCertificates,
  renewAll: (directory) => renewCertificates(directory, { names: [], renewsAll: true }, Date.now()),
  rotateCa: (directory) => runRotationStep(directory, findNextRotationStep(directory, Date.now()), Date.now()),
};

/** Aborting `signal` ends the run early. What has happened until then is still checked and reported. */
export async function runChaosSession(settings: ChaosSettings, signal?: AbortSignal): Promise<ChaosResult> {
  const { endpoints, scenario } = settings;
  const nodes = endpoints === undefined ? await allocateLocalNodes(settings) : await fetchMembers(settings, signal);
  const plan = scenario?.plan ?? choosePlan(settings, nodes.length);
  const output = new ChaosOutput(settings.out, plan, () => session.onOutputFailure());
  const session = new ChaosSession(settings, output, nodes);
  const evidence = await session.run(signal);
  printMessage('checking the history');
  const added = await scenario?.evaluate(evidence);
  const verdict = evaluateRun(evidence, added?.checks);
  const verdictFile = await output.finish(evidence, verdict, added?.html);
  const summaryLines = output.summaryLines(evidence, verdict, settings.verbose ?? scenario !== undefined);
  return { evidence, verdict, verdictFile, summaryLines };
}

function choosePlan({ seed, seconds, faults, isPaced, thorough, programs }: ChaosSettings, nodes: number): ChaosPlan {
  const options = { seed, nodes, durationMs: seconds * 1_000, faults };
  if (thorough === undefined) return isPaced === true ? makeProgramPlan(options) : makePlan(options);
  return makeThoroughPlan(options, {
    ...thorough,
    appIds: programs?.appCommands.map((_, index) => appId(index)) ?? [],
  });
}

async function allocateLocalNodes({ nodes: count, port: first }: ChaosSettings): Promise<ObservedNode[]> {
  const ports = first === undefined ? await findFreePorts(count) : await checkPorts(first, count);
  return ports.map((port, index) => ({ id: `n${index + 1}`, address: `127.0.0.1:${port}` }));
}

/** Returns the ports of `--port`. Throws `UsageError` if one of them cannot be used. */
async function checkPorts(first: number, count: number): Promise<number[]> {
  if (first + count - 1 > 65_535)
    throw new UsageError(`--port ${first} is too high for ${count} nodes: all ports must be below 65536`);
  const ports = Array.from({ length: count }, (_, index) => first + index);
  const taken = await findPortInUse(ports);
  if (taken === undefined) return ports;
  const why = taken.code === 'EADDRINUSE' ? 'is in use' : `cannot be used (${taken.code})`;
  throw new UsageError(`port ${taken.port} of 127.0.0.1 ${why}: give another --port, or omit it to get free ports`);
}

async function fetchMembers(
  { endpoints, credentials }: ChaosSettings,
  signal: AbortSignal | undefined,
): Promise<ObservedNode[]> {
  printMessage('using a running cluster: no faults are injected into its processes or the links between its nodes');
  const client = await connect({ endpoints, ...credentials, signal });
  try {
    const { nodes } = await client.status();
    return nodes.map(({ id, address }) => ({ id, address }));
  } finally {
    await client.close();
  }
}

class ChaosSession {
  private readonly settings: ChaosSettings;
  private readonly output: ChaosOutput;
  private readonly nodes: readonly ObservedNode[];
  private chaosRun: ChaosRun | undefined;
  private progress: Progress | undefined;
  private startedAtMs = 0;
  private isInterrupted = false;
  /** The run has ended, so later write errors are reported only in the summary. */
  private hasEnded = false;

  constructor(settings: ChaosSettings, output: ChaosOutput, nodes: readonly ObservedNode[]) {
    this.settings = settings;
    this.output = output;
    this.nodes = nodes;
  }

  async run(signal: AbortSignal | undefined): Promise<ChaosEvidence> {
    const { output } = this;
    const run = new ChaosRun(await this.prepare());
    this.chaosRun = run;
    const { seed, faults, isPaced } = output.plan;
    const planned = `${isPaced === true ? 'up to ' : ''}${formatCount(faults.length, 'fault')} planned`;
    printMessage(`seed ${seed}, ${planned}, output in ${output.directory}`);
    if (output.incompleteMessage !== undefined) run.interrupt();
    const interrupt = (): void => {
      this.isInterrupted = true;
      this.printLine(
        'stopping; the history so far will be checked and reported (press Ctrl-C again to exit immediately)',
      );
      run.interrupt();
    };
    signal?.addEventListener('abort', interrupt);
    if (signal?.aborted === true) interrupt();
    try {
      return await run.run();
    } finally {
      this.hasEnded = true;
      this.progress?.end();
      signal?.removeEventListener('abort', interrupt);
    }
  }

  /** Stops the run when its history cannot be written. The history so far is still checked. */
  onOutputFailure(): void {
    if (this.hasEnded) return;
    this.printLine(colorize('red', `stopping, since output cannot be written: ${this.output.incompleteMessage}`));
    this.chaosRun?.interrupt();
  }

  private async prepare(): Promise<ChaosOptions> {
    const { settings, output, nodes } = this;
    const { programs, clients, keys, scenario } = settings;
    const { plan } = output;
    const isOwn = settings.endpoints === undefined;
    const processCount = plan.isPaced === true ? 1 : Math.min(loadProcessCount, clients);
    const loadProcessIds = Array.from({ length: processCount }, (_, index) => `c${index + 1}`);
    const programIds = programs === undefined ? [] : programIdsWithOwnLinks(programs);
    const dialers = [
      ...(isOwn ? [...nodes.map(({ id }) => id), wildcardDialerId] : []),
      ...loadProcessIds,
      ...(programs === undefined ? [] : [...programIds, sharedProgramDialerId]),
      ...(programs?.checkCommand === undefined ? [] : [checkProgramId]),
    ];
    const links = new ProxiedLinks(nodes, dialers, plan.seed, programIds, settings.roundTripMs);
    await links.listen();
    const processes = isOwn ? this.createProcesses(links) : undefined;
    const tls = processes?.tls ?? settings.credentials?.tls;
    const keyPrefix = `chaos/${Date.now().toString(36)}/`;
    const endpoints = nodes.map(({ address }) => address);
    const directory = join(output.directory, 'data', 'mirror');
    return {
      plan,
      loadProcessIds,
      nodes,
      links,
      roundTripMs: settings.roundTripMs,
      tls,
      token: settings.credentials?.token,
      clientCount: clients,
      keyCount: keys,
      keyPrefix,
      control: processes,
      mirror: settings.mirror === true ? new MirrorRunner({ directory, endpoints, tls, prefix: keyPrefix }) : undefined,
      programs: programs && this.createPrograms(programs, links, processes?.tls),
      scenario,
      repeatCommand: scenario?.repeatCommand ?? formatRepeatCommand(settings),
      launchLoad: (onReport) => processes?.launchLoad(onReport) ?? launchLoad(onReport),
      onOperations: (operations) => output.addOperations(operations),
      onOrders: (orders) => output.addOrders(orders),
      onFault: (record) => output.addFault(record),
      onPhase: (description, isLoad) => this.onPhase(description, isLoad),
    };
  }

  private createProcesses(links: ProxiedLinks): ChaosProcesses {
    const { settings, output, nodes } = this;
    return new ChaosProcesses({
      directory: join(output.directory, 'data'),
      logDirectory: join(output.directory, 'logs'),
      ports: nodes.map(({ address }) => Number(address.slice(address.lastIndexOf(':') + 1))),
      links,
      advertisesProxyAddresses: settings.programs !== undefined,
      certificates: settings.tls === true ? certificateTools : undefined,
      scenario: settings.scenario,
      onLogError: (error) => output.recordWriteError(error),
      onCorruptionDetected: (nodeId) => this.chaosRun?.onCorruptionDetected(nodeId),
      onLeaderChanged: (nodeId, leaderId, term) => this.chaosRun?.onLeaderChanged(nodeId, leaderId, term),
      onUnexpectedExit: (exit) => {
        // Ctrl-C also kills a child that has not yet moved to its own process group.
        if (this.isInterrupted && exit.exitDescription === 'SIGINT') return;
        if (settings.scenario?.handleExit(exit) === true) return;
        this.printFailure(`${exit.nodeId} exited unexpectedly with ${exit.exitDescription}: ${exit.lastLogLine}`);
        this.chaosRun?.onUnexpectedExit(exit);
      },
    });
  }

  private createPrograms(programs: ProgramSettings, links: ProxiedLinks, tls: ChaosProcesses['tls']): UserPrograms {
    const { settings, output, nodes } = this;
    return new UserPrograms({
      settings: programs,
      logDirectory: join(output.directory, 'logs'),
      buildEnvironment: (dialerId) => ({
        // Python buffers what it writes to a pipe, which would put its output at the wrong time in the report.
        PYTHONUNBUFFERED: '1',
        ...process.env,
        ...connectionEnvVariables({ ...tls, endpoints: nodes.map(({ id }) => links.addressSeenBy(dialerId, id)) }),
        // A token or guard in this process's environment belongs to another cluster.
        KVORUM_TOKEN: undefined,
        KVORUM_TOKEN_FILE: undefined,
        KVORUM_GUARD: undefined,
        KVORUM_CHAOS_SECONDS: String(settings.seconds),
        KVORUM_CHAOS_SEED: String(settings.seed),
      }),
      countConnections: (id) => links.dialCount(id),
      onOutput: (id, line) => this.printLine(`${id} | ${escapeControls(line)}`),
      onFailure: (id, description) => this.printFailure(`${id} ${description}`),
      onLogError: (error) => output.recordWriteError(error),
    });
  }

  private onPhase(description: string, isLoad = false): void {
    this.progress?.end();
    this.startedAtMs = performance.now();
    const { durationMs } = this.output.plan;
    this.progress = new Progress(description, () => {
      const elapsedMs = performance.now() - this.startedAtMs;
      if (!isLoad) return `(${(elapsedMs / 1_000).toFixed(0)} s)`;
      return `${progressBar(elapsedMs, durationMs)} ${this.chaosRun?.progressText ?? ''}`;
    });
  }

  private printFailure(line: string): void {
    this.printLine(colorize('red', escapeControls(line)));
  }

  private printLine(line: string): void {
    if (this.progress === undefined) printMessage(line);
    else this.progress.printAbove(line);
  }
}

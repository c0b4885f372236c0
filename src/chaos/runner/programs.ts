// Runs the user's command, services and check for a chaos run, each with its own proxies as endpoints. It
// restarts a service that exits, ends a program that hangs, and leaves no process behind.

import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { formatDuration } from '../../base/units.js';
import { Supervisor } from '../../local/children/supervisor.js';
import { abortableSleep, RunClock } from '../clock.js';
import { formatCommand } from '../format.js';
import {
  appId,
  checkProgramId,
  commandProgramId,
  programIdsWithOwnLinks,
  type ProgramControl,
  type ProgramRecord,
  type ProgramSettings,
} from '../programs.js';
import { ProgramOutput } from './program-output.js';
import { Program, type ProgramOptions } from './program.js';

const restartDelayMs = 1_000;
/** A service that has exited this often ends the run. */
const appFailuresMax = 5;
/** The check starts this long after the last start of a service, which needs time to listen again. */
const appStartupMs = 2_000;

export interface UserProgramsOptions {
  readonly settings: ProgramSettings;
  /** Where each program's output goes, as `<id>.log`. */
  readonly logDirectory: string;
  buildEnvironment(id: string): NodeJS.ProcessEnv;
  countConnections(id: string): number;
  onOutput(id: string, line: string): void;
  onFailure(id: string, description: string): void;
  onLogError(error: Error): void;
}

export class UserPrograms implements ProgramControl {
  readonly appIds: readonly string[];
  readonly dialerIds: readonly string[];
  lastAppExitNs = -Infinity;
  private readonly options: UserProgramsOptions;
  private readonly supervisor = new Supervisor({ isIsolated: true });
  private readonly commandProgram: Program | undefined;
  private readonly apps: readonly Program[];
  private readonly checkProgram: Program | undefined;
  private clock = new RunClock();
  private onDone: () => void = () => undefined;
  /** The services that a fault has stopped. Only that fault may start them again. */
  private readonly appIdsStoppedByFault = new Set<string>();
  private lastAppStartNs = -Infinity;
  /** Aborted when a service cannot run, so that nothing waits for the other programs. */
  private readonly appFailureController = new AbortController();
  private readonly stopController = new AbortController();
  private stopPromise: Promise<void> | undefined;

  /** Starts no program yet. */
  constructor(options: UserProgramsOptions) {
    this.options = options;
    const { command: argv, appCommands, checkCommand } = options.settings;
    mkdirSync(options.logDirectory, { recursive: true, mode: 0o700 });
    const commandLine = formatCommand(argv);
    this.commandProgram =
      argv.length === 0 ? undefined : this.createProgram({ id: commandProgramId, role: 'command', commandLine, argv });
    this.apps = appCommands.map((app, index) =>
      this.createProgram({ id: appId(index), role: 'app', commandLine: app }),
    );
    this.checkProgram =
      checkCommand === undefined
        ? undefined
        : this.createProgram({ id: checkProgramId, role: 'check', commandLine: checkCommand });
    this.appIds = this.apps.map(({ id }) => id);
    this.dialerIds = programIdsWithOwnLinks(options.settings);
  }

  startApps(clock: RunClock, onDone: () => void): void {
    this.clock = clock;
    this.onDone = onDone;
    for (const id of this.appIds) this.startApp(id);
  }

  startCommand(): void {
    this.commandProgram?.start();
  }

  startApp(id: string): void {
    this.appIdsStoppedByFault.delete(id);
    const app = this.findApp(id);
    if (app?.isRunning !== false || this.stopController.signal.aborted || this.appFailureController.signal.aborted)
      return;
    this.lastAppStartNs = this.clock.nowNs();
    app.start();
  }

  async stopApp(id: string, signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    this.appIdsStoppedByFault.add(id);
    const ending = { outcome: 'stopped', description: `stopped with ${signal} by a fault` } as const;
    await this.findApp(id)?.stop(ending, signal === 'SIGKILL' ? 0 : undefined);
  }

  signalApp(id: string, signal: 'SIGSTOP' | 'SIGCONT'): void {
    this.findApp(id)?.signal(signal);
  }

  async finish(interrupt: AbortSignal, onPhase: (description: string) => void): Promise<void> {
    const { commandProgram, checkProgram } = this;
    const signal = AbortSignal.any([interrupt, this.appFailureController.signal]);
    if (commandProgram?.isRunning === true) {
      onPhase('waiting for the command to exit');
      await this.waitForExitOrTimeout(commandProgram, 'after the cluster had recovered', signal);
    }
    if (checkProgram === undefined || (commandProgram?.failureCount ?? 0) > 0 || signal.aborted) return;
    onPhase('running the check');
    await abortableSleep(appStartupMs - (this.clock.nowNs() - this.lastAppStartNs) / 1e6, signal);
    if (signal.aborted) return;
    checkProgram.start();
    await this.waitForExitOrTimeout(checkProgram, 'after its start', signal);
  }

  stopAll(): Promise<void> {
    return (this.stopPromise ??= this.stopPrograms());
  }

  records(): ProgramRecord[] {
    return this.allPrograms.map(({ id, record }) => ({
      ...record,
      connectionCount: this.options.countConnections(id),
    }));
  }

  private get allPrograms(): Program[] {
    return [this.commandProgram, ...this.apps, this.checkProgram].flatMap((program) => program ?? []);
  }

  private findApp(id: string): Program | undefined {
    return this.apps.find((app) => app.id === id);
  }

  private async stopPrograms(): Promise<void> {
    this.stopController.abort();
    const ending = { outcome: 'stopped', description: 'stopped at the end of the run' } as const;
    await Promise.all(this.allPrograms.map((program) => program.stop(ending)));
    await this.supervisor[Symbol.asyncDispose]();
    await Promise.all(this.allPrograms.map((program) => program.closeOutput()));
  }

  /** Waits for the program to exit, and ends it as failed when its time is up. */
  private async waitForExitOrTimeout(program: Program, since: string, signal: AbortSignal): Promise<void> {
    const { timeoutMs } = this.options.settings;
    const exited = new AbortController();
    void program.exitPromise.then(() => exited.abort());
    const over = AbortSignal.any([signal, exited.signal]);
    await abortableSleep(timeoutMs, over);
    if (over.aborted) return;
    const hint = program === this.commandProgram ? ', or run a service with --app' : '';
    const description = `hung: it was still running ${formatDuration(timeoutMs)} ${since}, and was stopped (raise --command-timeout${hint})`;
    await program.stop({ outcome: 'failed', description });
  }

  private createProgram(identity: Pick<ProgramOptions, 'id' | 'role' | 'commandLine' | 'argv'>): Program {
    const { id, role } = identity;
    const { logDirectory, buildEnvironment, onOutput, onFailure, onLogError } = this.options;
    const nowNs = (): number => this.clock.nowNs();
    const logPath = join(logDirectory, `${id}.log`);
    const program: Program = new Program({
      ...identity,
      environment: buildEnvironment(id),
      supervisor: this.supervisor,
      output: new ProgramOutput({ logPath, nowNs, onLine: (line) => onOutput(id, line), onLogError }),
      nowNs,
      onExit: ({ outcome, description }, isMissing) => {
        if (role === 'app') this.lastAppExitNs = nowNs();
        if (outcome === 'failed') onFailure(id, description);
        if (role === 'command') this.onDone();
        else if (role === 'app' && outcome === 'failed') this.onAppFailure(program, isMissing);
      },
    });
    return program;
  }

  private onAppFailure({ id, failureCount }: Program, isMissing: boolean): void {
    if (isMissing || failureCount >= appFailuresMax) {
      this.appFailureController.abort();
      this.onDone();
      return;
    }
    void abortableSleep(restartDelayMs, this.stopController.signal).then(() => {
      if (!this.appIdsStoppedByFault.has(id)) this.startApp(id);
    });
  }
}

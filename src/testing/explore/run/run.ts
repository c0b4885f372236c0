// Runs a scenario once, on a new cluster, with the faults of one plan.

import { KvorumError } from '../../../base/errors.js';
import { describeArgument, invalidArgumentError } from '../../../client/arguments.js';
import type { KvorumClient } from '../../../client/client.js';
import { defaultCallTimeoutMs } from '../../../client/engine/limits.js';
import { timeoutMsMax } from '../../../wire/limits.js';
import { checkSkipMs } from '../../cluster/arguments.js';
import { hasTtlLeases } from '../../cluster/ttl-aging.js';
import { chooseDateConstructor } from '../globals/date-class.js';
import { reclaimExitCode } from '../globals/exit-code.js';
import { currentHost, currentWork, scenarioName, type Host, type HostEvents } from '../globals/host.js';
import { checkPartner, checkService } from '../options.js';
import { outageMsMax, type RunPlan } from '../plan.js';
import type {
  ExploreFault,
  ExploreWorld,
  Partner as PartnerOf,
  PartnerOptions,
  Scenario,
  ServiceOptions,
} from '../types.js';
import type { Hit } from './aims.js';
import { createClient, ExploreEngine, type Submission } from './client.js';
import { runInRealTick } from './cluster.js';
import type { Durations } from './durations.js';
import type { RunLog } from './events.js';
import { FaultInjector } from './faults.js';
import type { Instance } from './instance.js';
import { Interceptor } from './interceptor.js';
import { Partner } from './partner.js';
import { wrapFake } from './partner-wrapper.js';
import { RealWorkMonitor, type RealWork } from './real-work.js';
import { Service } from './service.js';
import { settle } from './settle.js';
import { Skipper } from './skip.js';
import { Stage, type RunEnd, type RunMode, type Suspicion } from './stage.js';

export interface RunOutcome {
  readonly plan: RunPlan;
  readonly mode: RunMode;
  readonly end: RunEnd;
  readonly log: RunLog;
  readonly durations: Durations;
  readonly firedFaults: readonly ExploreFault[];
  readonly hits: readonly Hit[];
  /** How long the scenario's long sleeps were simulated. */
  readonly sleptMs: number;
  /** The requests after these belong to the final check. `undefined` if the scenario never settled. */
  readonly settledRequestCount: number | undefined;
  readonly uncaughtError: string | undefined;
  readonly suspicions: readonly Suspicion[];
  readonly refusal: string | undefined;
  /** Empty unless the run has waited for it. */
  readonly realWork: readonly RealWork[];
  readonly services: readonly ServiceSummary[];
}

export interface ServiceSummary {
  readonly name: string;
  readonly instanceCount: number;
}

/** A scenario hangs after this much virtual time, not counting its own long sleeps and its first settles. */
const hangAfterMs = 600_000;
const longSleepMsMin = 60_000;
/** The scenario's sleeps are simulated up to this total, and skipped beyond it. */
const sleptMsMax = 7_200_000;
const extendingSettlesMax = 20;
/** A sticky caller waits for the end of an outage, for the instance to recover, and then for the others. */
const stickyCallerMs = 3 * outageMsMax;
/** Ends a loop that hardly lets virtual time pass. */
const eventsMax = 1_000_000;

/** `onTick` is called often, and may throw to abandon the run. */
export function runScenario(scenario: Scenario, plan: RunPlan, mode: RunMode, onTick: () => void): Promise<RunOutcome> {
  return new Run(plan, mode).execute(scenario, onTick);
}

class Run {
  private readonly stage: Stage;
  private readonly director: Host;
  private readonly kv: KvorumClient;
  private readonly interceptor: Interceptor;
  private readonly skipper: Skipper;
  private readonly serviceByName = new Map<string, Service>();
  private readonly partnerNames = new Set<string>();
  private operator: KvorumClient | undefined;
  private sleptMs = 0;
  private settleCount = 0;
  private pendingSettleCount = 0;

  constructor(plan: RunPlan, mode: RunMode) {
    this.stage = new Stage(plan, mode);
    const { host, kv } = this.createOwnClient(scenarioName, (submission) =>
      this.interceptor.intercept(undefined, submission),
    );
    this.director = host;
    this.kv = kv;
    const injector = new FaultInjector(
      this.stage,
      host,
      () => this.getOperator(),
      () => this.listInstances(),
    );
    this.interceptor = new Interceptor(this.stage, injector, () => this.listInstances());
    this.skipper = new Skipper(this.stage, host, () => this.getOperator());
    if (plan.stickyCaller === true) this.stage.allowMoreTime(stickyCallerMs * Math.max(1, plan.chains?.length ?? 0));
  }

  private listInstances(): Instance[] {
    return [...this.serviceByName.values()].flatMap(({ instances }) => instances);
  }

  async execute(scenario: Scenario, onTick: () => void): Promise<RunOutcome> {
    const { stage } = this;
    const play = async (): Promise<void> => {
      await scenario(this.createWorld());
      stage.end ??= { type: 'passed' };
    };
    this.director.setTimer(0, () => void play().catch((error: unknown) => stage.fail(error)));
    const monitor = stage.mode.waitsForRealWork ? new RealWorkMonitor(stage.hosts) : undefined;
    try {
      while (stage.end === undefined) {
        await runInRealTick(() => this.advance());
        if (monitor !== undefined) await monitor.waitUntilIdle().then(() => runInRealTick());
        onTick();
      }
      return this.toOutcome(stage.end, monitor?.work ?? []);
    } finally {
      for (const host of stage.hosts) host.process.kill();
      reclaimExitCode();
      chooseDateConstructor('global');
      monitor?.stop();
    }
  }

  private toOutcome(end: RunEnd, realWork: readonly RealWork[]): RunOutcome {
    const { plan, mode, log, durations, firedFaults, settledRequestCount, uncaughtError, suspicions, refusal } =
      this.stage;
    const services = [...this.serviceByName].map(([name, { instances }]) => ({
      name,
      instanceCount: instances.length,
    }));
    const findings = {
      uncaughtError,
      suspicions,
      refusal,
      realWork,
      hits: this.stage.aims.hits,
      sleptMs: this.sleptMs,
    };
    return { plan, mode, end, log, durations, firedFaults, settledRequestCount, services, ...findings };
  }

  private advance(): void {
    const { stage } = this;
    const { cluster } = stage;
    // Another search may have had a tick since the last one.
    chooseDateConstructor(stage.mode.dateConstructor);
    for (const { instances } of this.serviceByName.values())
      for (const { lifecycle } of instances) lifecycle.exitIfDone();
    this.reduceIdleWork();
    const limitMs = hangAfterMs + stage.extraMs + stage.firedFaults.length * stage.plan.outageMs;
    if (cluster.world.scheduler.eventCount > eventsMax) this.hang(`within ${eventsMax} events of the simulation`);
    else if (!cluster.runUntilHostEvent(limitMs)) this.hang(`within ${Math.floor(limitMs / 60_000)} virtual minutes`);
  }

  /**
   * Until the first fault, a run must equal the one without faults. A scenario may also time the expiry of a key. A replay
   * without a date was saved by a release that ran every tick, and its failure may depend on when a lease expires.
   */
  private reduceIdleWork(): void {
    const { plan, isDisturbed, cluster } = this.stage;
    if (!isDisturbed || plan.startDate === undefined) return;
    cluster.reduceWatchProgress();
    cluster.setFewTicks(this.pendingSettleCount > 0 || !hasTtlLeases(cluster.leader));
  }

  private hang(limit: string): void {
    const waits = new Set([...this.stage.pendingWaits].map(({ text }) => text));
    const isStarting = ({ instances }: Service): boolean => instances.every(({ started }) => started === undefined);
    const unstarted = [...this.serviceByName].filter(([, service]) => isStarting(service)).map(([name]) => name);
    const parts = [
      `the scenario did not end ${limit}`,
      ...(waits.size > 0 ? [`it waits for ${[...waits].join(' and ')}`] : []),
      ...(unstarted.length > 0 ? [`the start function of ${unstarted.join(' and ')} has not returned`] : []),
      ...(this.stage.cluster.calendar
        .listAppointments()
        .some(({ source, delayMs }) => source !== undefined && delayMs > hangAfterMs)
        ? ['if it waits for something that is due later, call world.skip(ms)']
        : []),
    ];
    this.stage.hang(parts.join('; '));
  }

  private createWorld(): ExploreWorld {
    return {
      kv: this.kv,
      service: (name, start, options = {}) => {
        const service = this.addService(name, start, options);
        return (request) => (this.isOver ? Promise.reject(endedError()) : service.call(request));
      },
      partner: (name, fake, options = {}) => this.addPartner(name, fake, options),
      settle: () => (this.isOver ? Promise.reject(endedError()) : this.settle()),
      skip: async (ms) => (this.isOver ? Promise.reject(endedError()) : this.skipper.skip(checkSkipMs(ms))),
      note: (text) => {
        const hostName = currentHost()?.name ?? scenarioName;
        const { attempt } = currentWork();
        this.stage.log.add(hostName, {
          type: 'note',
          text: typeof text === 'string' ? text : describeArgument(text),
          attempt,
        });
      },
    };
  }

  private get isOver(): boolean {
    return this.director.isDead;
  }

  private addService(name: string, start: (kv: KvorumClient) => unknown, options: ServiceOptions): Service {
    const settings = checkService(name, start, options);
    if (this.isOver) throw endedError();
    if (name === scenarioName || this.serviceByName.has(name)) {
      throw invalidArgumentError(`the name ${name} is taken; give each service its own, or use the option instances`);
    }
    const service = new Service(this.stage, {
      ...settings,
      name,
      start,
      director: this.director,
      interceptor: this.interceptor,
      onSubmission: (instance, submission) => this.interceptor.intercept(instance, submission),
    });
    this.serviceByName.set(name, service);
    return service;
  }

  private addPartner<Fake extends object>(name: string, fake: Fake, options: PartnerOptions): PartnerOf<Fake> {
    const { stage, interceptor } = this;
    const { failure } = checkPartner(name, fake, options);
    if (this.isOver) throw endedError();
    if (name === scenarioName || this.partnerNames.has(name)) {
      throw invalidArgumentError(`the name ${name} is taken; wrap each partner once, outside the start functions`);
    }
    this.partnerNames.add(name);
    const host = stage.cluster.createPlainHost(name, {
      ...this.createOwnEvents(name),
      onTimerSet: (delayMs) => stage.observeTimer(delayMs),
      onTimerOverflow: () => undefined,
    });
    stage.hosts.push(host);
    const partner = new Partner(stage, { name, host, failure, interceptor, listInstances: () => this.listInstances() });
    return wrapFake(fake, (call) => partner.call(call)) as PartnerOf<Fake>;
  }

  private async settle(): Promise<void> {
    const { stage } = this;
    const wait = { text: 'settle()' };
    this.settleCount++;
    if (this.settleCount <= extendingSettlesMax) {
      stage.allowMoreTime(stage.durations.outageMs + (stage.mode.isPatient ? outageMsMax : 0));
    }
    stage.pendingWaits.add(wait);
    this.pendingSettleCount++;
    await settle(stage, this.director);
    this.pendingSettleCount--;
    stage.pendingWaits.delete(wait);
  }

  private onOwnTimer(delayMs: number, isOver: () => boolean): void {
    if (delayMs < longSleepMsMin) return;
    if (this.sleptMs + delayMs > sleptMsMax) return this.skipper.skipToTimer(delayMs, isOver);
    this.sleptMs += delayMs;
    this.stage.allowMoreTime(delayMs);
  }

  private getOperator(): KvorumClient {
    this.operator ??= this.createOwnClient('operator', ({ send, complete }) => send(complete)).kv;
    return this.operator;
  }

  /** The scenario has no process of its own to stop, so its signals and events go to all instances. */
  private createOwnEvents(name: string): HostEvents {
    const { stage } = this;
    const listListening = (event: string): Instance[] =>
      this.listInstances().filter(({ host }) => host.listeners.listenerCount(event) > 0);
    const signalAll = (signal: string): void => {
      for (const { lifecycle } of this.listInstances()) lifecycle.receiveSignal(signal);
    };
    return {
      onUncaught: (error) => stage.fail(error),
      onExit: (_code, error) => stage.fail(error),
      onSignal: signalAll,
      emitSignal: (signal) => {
        const listening = listListening(signal);
        for (const { lifecycle } of listening) lifecycle.receiveSignal(signal);
        return this.director.listeners.emit(signal, signal) || listening.length > 0;
      },
      shareEvent: (event, parameters) => {
        const listening = listListening(event);
        for (const { host } of listening) host.setTimer(0, () => host.listeners.emit(event, ...parameters));
        return listening.length > 0;
      },
      onHang: (reason) => stage.hang(reason),
      captureWarning: (text) => stage.captureWarning(name, text),
      onTimerSet: (delayMs, isOver) => this.onOwnTimer(delayMs, isOver),
      onTimerOverflow: (delayMs) => {
        throw invalidArgumentError(
          `a timer can wait for at most ${timeoutMsMax} ms; call world.skip(${delayMs}) instead`,
        );
      },
    };
  }

  private createOwnClient(
    name: string,
    onSubmission: (submission: Submission) => void,
  ): { host: Host; kv: KvorumClient } {
    const { stage } = this;
    const { host, env } = stage.cluster.createHost(name, this.createOwnEvents(name), () => engine.networkHandler);
    const engine: ExploreEngine = new ExploreEngine(stage, host, env, onSubmission);
    stage.hosts.push(host);
    engine.start();
    return { host, kv: createClient(stage, engine, defaultCallTimeoutMs) };
  }
}

function endedError(): KvorumError {
  return new KvorumError('CLOSED', 'this world belongs to a run that has ended; keep nothing from one run to the next');
}

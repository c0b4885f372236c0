// A fake partner of the scenario. Its code runs on a host of its own, so it goes on when its caller crashes or freezes.

import { currentHost, hostContext, type Host } from '../globals/host.js';
import { isAssertionError, isError } from '../report/errors.js';
import { describeArguments, describeOutcome, summarizeArguments } from '../requests/partner-words.js';
import type { ExploreFault, FaultKind, PartnerFailure, PartnerOptions } from '../types.js';
import type { RecordedRequest } from './events.js';
import { resumingText } from './faults.js';
import type { Instance } from './instance.js';
import type { Interceptor } from './interceptor.js';
import { PartnerOutage } from './partner-outage.js';
import { copyData, type FakeCall } from './partner-wrapper.js';
import type { Stage } from './stage.js';

export interface PartnerDefinition {
  readonly name: string;
  readonly host: Host;
  readonly failure: PartnerOptions['failure'];
  readonly interceptor: Interceptor;
  listInstances(): readonly Instance[];
}

type Outcome = PromiseSettledResult<unknown>;

/** The time that a call or its response takes to arrive. */
const latencyMs = 1;
export const partnerDelayMs = 1_000;
const faultsAfterEffect: readonly FaultKind[] = ['partnerNoResponse', 'partnerDelay', 'crashAfter'];

export class Partner {
  private readonly stage: Stage;
  private readonly definition: PartnerDefinition;
  private outage: PartnerOutage | undefined;

  constructor(stage: Stage, definition: PartnerDefinition) {
    this.stage = stage;
    this.definition = definition;
  }

  /** The calls of the scenario and of other partners go straight to the fake. */
  async call(call: FakeCall): Promise<unknown> {
    const host = currentHost();
    if (host?.isDead === true) return new Promise(() => undefined);
    const caller = this.definition.listInstances().find((instance) => instance.host === host);
    if (caller === undefined) return this.runAsPartner(() => call.invoke(call.args));
    const signal = findSignal(call.args);
    signal?.throwIfAborted();
    const release = caller.host.keepAlive();
    const outcome = await new Promise<Outcome>((resolve) => {
      const onAbort = (): void => resolve({ status: 'rejected', reason: signal?.reason });
      signal?.addEventListener('abort', onAbort, { once: true });
      // The fake runs later, when the caller may already have changed what it has sent.
      this.send(caller, { ...call, args: copyData(call.args) }, (result) => {
        signal?.removeEventListener('abort', onAbort);
        resolve(result);
      });
    });
    release();
    if (outcome.status === 'rejected') throw outcome.reason;
    return outcome.value;
  }

  private send(caller: Instance, call: FakeCall, respond: (outcome: Outcome) => void): void {
    const { stage } = this;
    const { name, host, interceptor } = this.definition;
    const label = [name, call.method].filter((word) => word !== '').join('.');
    const { recorded, fault } = interceptor.recordCall(caller, label, summarizeArguments(call.args));
    if (stage.mode.isForStory) recorded.partnerArguments = describeArguments(call.args);
    const strike = (struck: ExploreFault): void => {
      stage.announce(struck, recorded.hostName, recorded);
      stage.disturbFor(stage.plan.outageMs);
    };
    const reply = (outcome: Outcome): void => void caller.host.setTimer(latencyMs, () => respond(outcome));
    const resume = (outcome: Outcome): void => {
      stage.log.add(recorded.hostName, { type: 'turn', text: resumingText, attempt: recorded.attempt });
      respond(outcome);
    };
    const execute = (onOutcome: (outcome: Outcome) => void, delayMs = latencyMs): void =>
      caller.engine.whenAwake(() => {
        host.setTimer(delayMs, () => void this.invoke(call, recorded).then(onOutcome));
      });
    const fail = (kind: PartnerFailure['kind']): void => {
      host.setTimer(latencyMs, () => void this.makeFailure(kind, call, label, recorded).then(reply));
    };

    if (this.isDownFor(recorded)) {
      fail('partnerError');
    } else if (fault?.kind === 'partnerError') {
      strike(fault);
      if (fault.variant === 'long') this.outage = new PartnerOutage(stage);
      this.outage?.fails(recorded);
      fail('partnerError');
    } else if (fault?.kind === 'deploy') {
      strike(fault);
      execute(reply);
      caller.lifecycle.receiveSignal('SIGTERM');
    } else if (fault?.kind === 'partnerDelay' && fault.variant === 'long') {
      strike(fault);
      stage.disturbFor(2 * stage.plan.outageMs);
      caller.abandonAttempts();
      execute(reply, stage.plan.outageMs);
    } else if (fault !== undefined && faultsAfterEffect.includes(fault.kind)) {
      execute((outcome) => {
        strike(fault);
        if (fault.kind === 'crashAfter') caller.crash();
        else if (fault.kind === 'partnerDelay') caller.host.setTimer(partnerDelayMs, () => resume(outcome));
        else fail('partnerNoResponse');
      });
    } else {
      execute(reply);
    }
  }

  private isDownFor(recorded: RecordedRequest): boolean {
    if (this.outage === undefined) return false;
    if (this.outage.fails(recorded)) return true;
    this.outage = undefined;
    this.stage.log.add(this.definition.name, { type: 'turn', text: 'is up again' });
    return false;
  }

  /** The calls that this code makes to a service are webhooks. */
  private runAsPartner(action: () => unknown): unknown {
    const context = hostContext.getStore();
    return context === undefined ? action() : hostContext.run({ ...context, partner: this.definition.name }, action);
  }

  private async invoke({ invoke, args }: FakeCall, recorded: RecordedRequest): Promise<Outcome> {
    const outcome = await this.settle(() => this.runAsPartner(() => invoke(args)));
    recorded.endedAtMs = this.stage.cluster.nowMs;
    recorded.partnerResult = describeOutcome(outcome, this.stage.mode.isForStory);
    this.stage.log.add(recorded.hostName, { type: 'result', recorded, attempt: recorded.attempt });
    return outcome;
  }

  private async makeFailure(
    kind: PartnerFailure['kind'],
    { method, args }: FakeCall,
    label: string,
    recorded: RecordedRequest,
  ): Promise<Outcome> {
    const { failure = () => connectionError(kind, label) } = this.definition;
    const outcome = await this.settle(async () => {
      const result: unknown = await failure({ kind, method, args });
      if (isError(result) && 'stack' in result) throw result;
      return result;
    });
    recorded.endedAtMs = this.stage.cluster.nowMs;
    recorded.partnerFailure = describeOutcome(outcome, this.stage.mode.isForStory);
    this.stage.log.add(recorded.hostName, { type: 'partnerFailure', recorded, attempt: recorded.attempt });
    return outcome;
  }

  /** An assertion in a fake fails the run, whatever the service makes of the error. */
  private async settle(action: () => unknown): Promise<Outcome> {
    try {
      return { status: 'fulfilled', value: await action() };
    } catch (reason) {
      if (isAssertionError(reason)) this.stage.fail(reason);
      return { status: 'rejected', reason };
    }
  }
}

function connectionError(kind: PartnerFailure['kind'], label: string): Error {
  const [code, what] = kind === 'partnerError' ? ['ECONNREFUSED', 'refused'] : ['ECONNRESET', 'reset'];
  return Object.assign(new Error(`${label} failed: the connection was ${what}`), { code });
}

/** A real client stops waiting when the signal among its arguments aborts, as in `fetch(url, { signal })`. */
function findSignal(args: readonly unknown[]): AbortSignal | undefined {
  const candidates = args.flatMap((argument): unknown[] => {
    const { signal, abortSignal } = Object(argument) as Record<string, unknown>;
    return [argument, signal, abortSignal];
  });
  return candidates.find((candidate) => candidate instanceof AbortSignal);
}

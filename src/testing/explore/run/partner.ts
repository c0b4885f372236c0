// A fake partner of the scenario. Its code runs on a host of its own, so it goes on when its caller crashes or freezes.

import { currentHost, type Host } from '../globals/host.js';
import { isAssertionError, isError } from '../report/errors.js';
import { describeArguments, describeOutcome } from '../requests/partner-words.js';
import type { ExploreFault, FaultKind, PartnerFailure, PartnerOptions } from '../types.js';
import type { RecordedRequest } from './events.js';
import type { Instance } from './instance.js';
import type { Interceptor } from './interceptor.js';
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

  constructor(stage: Stage, definition: PartnerDefinition) {
    this.stage = stage;
    this.definition = definition;
  }

  /** The calls of the scenario and of other partners go straight to the fake. */
  async call(call: FakeCall): Promise<unknown> {
    const host = currentHost();
    if (host?.isDead === true) return new Promise(() => undefined);
    const caller = this.definition.listInstances().find((instance) => instance.host === host);
    if (caller === undefined) return call.invoke(call.args);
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
    const { recorded, fault } = interceptor.recordCall(caller, label, describeArguments(call.args));
    const strike = (struck: ExploreFault): void => {
      stage.announce(struck, recorded);
      stage.disturbFor(stage.plan.outageMs);
    };
    const reply = (outcome: Outcome, delayMs = latencyMs): void => {
      caller.host.setTimer(delayMs, () => respond(outcome));
    };
    const execute = (onOutcome: (outcome: Outcome) => void, delayMs = latencyMs): void =>
      caller.engine.whenAwake(() => {
        host.setTimer(delayMs, () => void this.invoke(call, recorded).then(onOutcome));
      });
    const fail = (kind: PartnerFailure['kind']): void => {
      host.setTimer(latencyMs, () => void this.makeFailure(kind, call, label, recorded).then(reply));
    };

    if (fault?.kind === 'partnerError') {
      strike(fault);
      fail('partnerError');
    } else if (fault?.kind === 'deploy') {
      strike(fault);
      execute(reply);
      caller.lifecycle.receiveSignal('SIGTERM');
    } else if (fault?.variant === 'long') {
      strike(fault);
      stage.disturbFor(2 * stage.plan.outageMs);
      caller.abandonAttempts();
      execute(reply, stage.plan.outageMs);
    } else if (fault !== undefined && faultsAfterEffect.includes(fault.kind)) {
      execute((outcome) => {
        strike(fault);
        if (fault.kind === 'crashAfter') caller.crash();
        else if (fault.kind === 'partnerDelay') reply(outcome, partnerDelayMs);
        else fail('partnerNoResponse');
      });
    } else {
      execute(reply);
    }
  }

  private async invoke({ invoke, args }: FakeCall, recorded: RecordedRequest): Promise<Outcome> {
    const outcome = await this.settle(() => invoke(args));
    recorded.partnerResult = describeOutcome(outcome);
    this.stage.log.add(recorded.hostName, { type: 'result', recorded });
    return outcome;
  }

  private async makeFailure(
    kind: PartnerFailure['kind'],
    { method, args }: FakeCall,
    label: string,
    { hostName, callSite }: RecordedRequest,
  ): Promise<Outcome> {
    const { failure = () => connectionError(kind, label) } = this.definition;
    const outcome = await this.settle(async () => {
      const result: unknown = await failure({ kind, method, args });
      if (isError(result) && 'stack' in result) throw result;
      return result;
    });
    this.stage.log.add(hostName, { type: 'turn', text: `gets from ${label}: ${describeOutcome(outcome)}`, callSite });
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

// The simulated clients. Each is a process that runs its planned operations on the production client engine,
// with bounded concurrency, and records calls and responses. Values are unique, so every value in the store's
// history can be traced to one request.

import { assertNever } from '../../base/assert.js';
import { KvorumError } from '../../base/errors.js';
import type { ReadFrom } from '../../client/engine/requests.js';
import type { ClientPlan, PlannedOperation, PlannedStep } from '../plan/plan.js';
import type { History, OperationCall, OperationRecord, OperationResult } from '../history/history.js';
import type { HistoryStep } from '../history/steps.js';
import type { Scheduler } from '../world/scheduler.js';
import type { VirtualProcess } from '../world/machine/process.js';
import { wrapWithEtcdOptions } from './etcd-options.js';
import { ReadThenWrite } from './read-then-write.js';
import { toEngineRequest, toOperationResult, type Submitter } from './requests.js';

/** How far the `max` of successive increments is above the last value seen, so that clients race for the last ones. */
const incrementHeadrooms = [undefined, 1, undefined, 3];

export interface WorkloadContext {
  readonly scheduler: Scheduler;
  readonly history: History;
  readonly process: VirtualProcess;
  readonly engine: Submitter;
}

const rangeLimit = 100;

/** Runs one client's operations. */
export class ClientWorkload {
  private readonly context: WorkloadContext;
  private readonly plan: ClientPlan;
  private readonly queuedOperations: PlannedOperation[] = [];
  /** The value that this client last saw of each counter. */
  private readonly counterByKey = new Map<string, number>();
  private incrementCount = 0;
  /** The modRevision of each key as this client last saw it; 0: it did not exist. */
  private readonly modRevisionByKey = new Map<string, number>();
  private nextValueNumber = 1;
  /** The requests in flight. */
  private readonly inFlightOperations = new Set<OperationRecord>();
  private futureOperationCount: number;
  /** The highest revision that this client has seen. */
  private highestRevision = 0;
  private pausedAtUs: number | undefined;
  private readFrom: ReadFrom;

  constructor(context: WorkloadContext, plan: ClientPlan, operations: readonly PlannedOperation[]) {
    this.context =
      plan.usesEtcdOptions === true ? { ...context, engine: wrapWithEtcdOptions(context.engine) } : context;
    this.plan = plan;
    this.readFrom = plan.readFrom ?? 'leaderOrFaster';
    this.futureOperationCount = operations.length;
    for (const operation of operations) {
      context.scheduler.schedule(operation.atMs * 1000, 'workload', context.process, () => {
        this.futureOperationCount--;
        this.queuedOperations.push(operation);
        this.startQueuedOperations();
      });
    }
    const { compactsEveryMs = Infinity } = plan;
    const untilMs = operations.at(-1)?.atMs ?? 0;
    for (let atMs = compactsEveryMs, time = 0; atMs < untilMs; atMs += compactsEveryMs, time++) {
      context.scheduler.schedule(atMs * 1000, 'workload', context.process, () => this.compact(time % 4));
    }
  }

  get name(): string {
    return this.plan.name;
  }

  /** The number of requests in flight. */
  get inFlightCount(): number {
    return this.inFlightOperations.size;
  }

  /** Whether all planned operations have completed. */
  get isIdle(): boolean {
    return this.futureOperationCount === 0 && this.queuedOperations.length === 0 && this.inFlightCount === 0;
  }

  /** The number of operations that are due, and wait for earlier ones to end. */
  get backlogCount(): number {
    return this.queuedOperations.length;
  }

  /** Pauses the process, unless it is already paused. */
  pause(): void {
    const { process, scheduler } = this.context;
    if (this.pausedAtUs !== undefined) return;
    this.pausedAtUs = scheduler.nowUs;
    process.pause();
  }

  /** Resumes the process. Pending deadlines are extended by the pause, during which no timeout could fire. */
  resume(): void {
    const { process, scheduler } = this.context;
    if (this.pausedAtUs === undefined) return;
    const pausedMs = (scheduler.nowUs - this.pausedAtUs) / 1000;
    for (const operation of this.inFlightOperations) operation.timeoutMs += pausedMs;
    this.pausedAtUs = undefined;
    process.resume('timersFirst');
  }

  /** Makes the client read from the leader, where a timely response is guaranteed. */
  readFromLeader(): void {
    this.readFrom = 'leader';
  }

  /** Sends a format upgrade to `address`. It changes no key, so it is not recorded in the history. */
  raiseFormat(address: string, level: number, done: (error: KvorumError | undefined) => void): void {
    const request = { kind: 'raiseFormat', level, endpoint: address } as const;
    this.context.engine.submit(request, this.plan.timeoutMs, (response) => {
      done(KvorumError.is(response) ? response : undefined);
    });
  }

  /** Compacts to `keptRevisions` below the latest revision seen. It changes no key, so it is not recorded. */
  private compact(keptRevisions: number): void {
    const revision = this.highestRevision - keptRevisions;
    if (revision < 1) return;
    const request = { kind: 'write', operation: { kind: 'compact', revision } } as const;
    this.context.engine.submit(request, this.plan.timeoutMs, () => undefined);
  }

  /** Starts a call immediately, regardless of the concurrency limit. */
  run(call: OperationCall, done: (operation: OperationRecord) => void): void {
    const { scheduler, history, engine } = this.context;
    const operation = history.begin(this.plan.name, call, scheduler.nowUs, this.plan.timeoutMs);
    this.inFlightOperations.add(operation);
    const end = (result: OperationResult): void => {
      this.inFlightOperations.delete(operation);
      operation.returnedUs = scheduler.nowUs;
      operation.result = result;
      this.recordResult(operation);
      done(operation);
      // Unplanned calls also count toward the limit, so any completion may free a slot.
      this.startQueuedOperations();
    };
    if (call.kind === 'transaction' && call.readsFirst) {
      const timeLeftMs = (): number =>
        Math.max(1, operation.calledUs / 1000 + operation.timeoutMs - scheduler.nowUs / 1000);
      new ReadThenWrite(engine, call.steps, this.readFrom, timeLeftMs, end).begin();
      return;
    }
    engine.submit(toEngineRequest(call, this.readFrom), this.plan.timeoutMs, (response) =>
      end(toOperationResult(call, response)),
    );
  }

  /** Builds a put whose value is unique in the run. */
  uniquePut(key: string, condition?: number, valueBytes = 0): Extract<OperationCall, { kind: 'put' }> {
    return { kind: 'put', key, value: `${this.nextUniqueValue()}-`.padEnd(valueBytes, '.'), condition };
  }

  private nextUniqueValue(): string {
    return `${this.plan.name}-${this.nextValueNumber++}`;
  }

  private startQueuedOperations(): void {
    while (this.inFlightCount < this.plan.concurrency) {
      const operation = this.queuedOperations.shift();
      if (operation === undefined) return;
      this.run(this.toCall(operation), () => undefined);
    }
  }

  private toCall(operation: PlannedOperation): OperationCall {
    const { kind, key, condition, valueBytes, withTwin, steps = [], readsFirst = false } = operation;
    const expected = this.expectedRevision(condition, key);
    const { consistency } = this.plan;
    const level = consistency === undefined ? {} : { consistency };
    switch (kind) {
      case 'put':
        return {
          ...this.uniquePut(key, expected, valueBytes),
          ...(withTwin === true ? { twin: `${key}/twin` } : {}),
        };
      case 'delete':
        return { kind, key, condition: expected };
      case 'get':
        return { kind, key, ...level };
      case 'range':
        return { kind, start: key, limit: rangeLimit, ...level };
      case 'transaction':
        return { kind, steps: steps.map((step) => this.toHistoryStep(step)), readsFirst };
      default:
        return assertNever(kind);
    }
  }

  private toHistoryStep({ op, key: k }: PlannedStep): HistoryStep {
    if (op === 'increment') {
      const headroom = incrementHeadrooms[this.incrementCount++ % incrementHeadrooms.length];
      return headroom === undefined ? { op, k } : { op, k, max: (this.counterByKey.get(k) ?? 0) + headroom };
    }
    return op === 'append' || op === 'add' ? { op, k, v: this.nextUniqueValue() } : { op, k };
  }

  /** The revision that the key must have; `undefined`: any. */
  private expectedRevision(condition: PlannedOperation['condition'], key: string): number | undefined {
    switch (condition) {
      case 'any':
        return undefined;
      case 'absent':
        return 0;
      case 'known':
        return this.modRevisionByKey.get(key);
      default:
        return assertNever(condition);
    }
  }

  private recordResult({ call, result }: OperationRecord): void {
    if (result !== undefined && result.kind !== 'failed')
      this.highestRevision = Math.max(this.highestRevision, result.revision);
    if (result?.kind === 'read') {
      if (call.kind === 'get') this.modRevisionByKey.set(call.key, result.records[0]?.modRevision ?? 0);
      for (const { key, modRevision } of result.records) this.modRevisionByKey.set(key, modRevision);
    } else if (result?.kind === 'transacted') {
      for (const step of result.steps) if (step.op === 'number') this.counterByKey.set(step.k, step.v ?? 0);
    } else if (result?.kind === 'written' && result.code === 'OK') {
      if (call.kind === 'put') this.modRevisionByKey.set(call.key, result.revision);
      if (call.kind === 'delete') this.modRevisionByKey.set(call.key, 0);
    }
  }
}

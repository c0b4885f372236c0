// Implements `ctx.sleep` and `ctx.receive`. Each checks its condition, and either records its result like any step
// or suspends the task. Being woken proves nothing: the handler is replayed, and the condition is checked again.

import type { Kvorum, StandardSchema } from '../../../client/index.js';
import { describeArgument, invalidArgumentError } from '../../../client/internal.js';
import { sleepUnlessAborted } from '../../common/backoff.js';
import { checkOptions } from '../../common/arguments.js';
import { clockErrorMsMax } from '../../common/cluster-clock.js';
import { toErrorRecord } from '../../common/errors.js';
import { schemalessSerializer } from '../../common/values.js';
import type { Claim } from '../attempt/claim.js';
import { JournalMismatch } from '../stored/errors.js';
import { buildRemoveMessageSteps, planRejection, readNextMessage } from '../stored/messages.js';
import { noPayload, type StepFunctionNames, type TaskFailure } from '../stored/records.js';
import type { HandlerRun } from '../attempt/run.js';
import { checkDuration, checkTime } from '../queue/times.js';
import type { QueueContext } from '../queue/settings.js';
import type { ReceiveOptions, TaskWait } from '../types.js';

/** The step that a handler has reached, and what it needs to run. */
export interface StepEnvironment {
  readonly queue: QueueContext;
  readonly claim: Claim;
  readonly handlerRun: HandlerRun;
  readonly stepIndex: number;
  readonly stepName: string;
  readonly functions: StepFunctionNames;
  readonly reportError: (error: unknown) => void;
}

/** A step that waits. */
export interface WaitDefinition {
  readonly kind: TaskWait['kind'];
  /** Resolves once the step's result is recorded or the task is suspended. */
  readonly execute: (site: StepEnvironment) => Promise<void>;
  /** Converts the recorded result to what the handler receives. */
  readonly decode: (id: string, result: Uint8Array) => unknown;
}

/**
 * `isRecorded`, here and in the other definitions: the journal has this wait, so its arguments no longer matter. They
 * are not validated, because one that is computed from the time may have become invalid.
 */
export function defineSleep(clock: Kvorum['clock'], duration: unknown, isRecorded: boolean): WaitDefinition {
  const deadline = isRecorded ? (nowMs: number) => nowMs : parseSleepDuration(clock, duration);
  return {
    kind: 'sleep',
    decode: () => undefined,
    async execute(site) {
      const { claim, stepIndex, stepName } = site;
      const wait = await resumeOrCreateWait(site, 'sleep', deadline, claim.journal.interruptedWaitAt(stepIndex));
      const relativeDelay = typeof duration === 'number' ? { sinceMs: wait.sinceMs, untilMs: wait.untilMs } : undefined;
      if (await hasExpired(site, wait))
        await claim.appendToJournal({ kind: 'run', step: stepIndex, name: stepName, wait }, noPayload);
      else await claim.suspend({ stepIndex, wait, dueMs: wait.untilMs, relativeDelay });
    },
  };
}

/** Returns the function that gives the end of the sleep. A negative duration, like a past date, ends it at once. */
function parseSleepDuration(clock: Kvorum['clock'], duration: unknown): (nowMs: number) => number {
  if (duration instanceof Date) {
    const untilMs = duration.getTime() < 0 ? 0 : checkTime(clock, duration, 'the date of sleep');
    return () => untilMs;
  }
  const ms = typeof duration === 'number' && duration < 0 ? 0 : checkDuration(clock, duration, 'the duration of sleep');
  return (nowMs) => nowMs + ms;
}

export function defineReceive(clock: Kvorum['clock'], options: ReceiveOptions, isRecorded: boolean): WaitDefinition {
  const { schema, timeoutMs } = isRecorded
    ? { ...options }
    : checkOptions(options ?? {}, 'receive', ['schema', 'timeoutMs']);
  const ms = isRecorded ? 0 : checkDuration(clock, timeoutMs, 'timeoutMs of receive');
  if (
    schema !== undefined &&
    typeof (schema as Partial<StandardSchema> | null)?.['~standard']?.validate !== 'function'
  ) {
    throw invalidArgumentError(`schema must be a Standard Schema, such as one of zod, not ${describeArgument(schema)}`);
  }
  return {
    kind: 'receive',
    execute: (site) => receive(site, schema, ms),
    async decode(id, result) {
      if (result.length === 0) return undefined;
      const parsed = await parseMessage(schema, id, result);
      if ('issue' in parsed) throw JournalMismatch.causedBy(new Error(`the message of step ${id}: ${parsed.issue}`));
      return parsed.value;
    },
  };
}

async function receive(site: StepEnvironment, schema: StandardSchema | undefined, timeoutMs: number): Promise<void> {
  const { queue, claim, handlerRun, stepIndex, stepName } = site;
  const { mailbox } = claim;
  // Messages carry the leader's time, so a worker whose clock is a little behind must not shorten the wait.
  const deadline = (nowMs: number): number => Math.max(nowMs, queue.clusterClock.leaderMs()) + timeoutMs;
  const wait = await resumeOrCreateWait(site, 'receive', deadline);
  const entry = { kind: 'run', step: stepIndex, name: stepName, wait } as const;
  // A wait begins when it is recorded, and any message that is there by then is in time.
  const lateAfterMs = claim.journal.unfinishedWaitAt(stepIndex) === undefined ? Infinity : wait.untilMs;
  let error: TaskFailure | undefined;
  for (let isDone = false; !isDone;) {
    const { message, sentRevision } = await claim.withRetries(() =>
      readNextMessage(queue.kv, mailbox, stepName, lateAfterMs),
    );
    handlerRun.throwIfAborted();
    if (message === undefined) {
      const compare = [{ key: mailbox.sentCountKey, modRevision: sentRevision }];
      isDone = (await hasExpired(site, wait))
        ? await claim.appendToJournal(entry, noPayload, undefined, { compare, success: [] })
        : await claim.suspend({ stepIndex, wait, dueMs: wait.untilMs, compare, error });
      continue;
    }
    const { keyText, value } = message.entry;
    const parsed = await parseMessage(schema, stepName, value);
    if ('value' in parsed) {
      const success = buildRemoveMessageSteps(mailbox, message);
      isDone = await claim.appendToJournal(entry, value, undefined, { compare: [], success });
      continue;
    }
    // Senders do not know the schema, so one bad message must not fail the task.
    const success = await claim.withRetries(() => planRejection(queue.kv, mailbox, message, parsed.issue));
    await claim.commitTransition({ compare: [{ key: keyText, exists: true }], success });
    const cause = new Error(
      `a message ${JSON.stringify(stepName)} was dropped, because the schema rejects it: ${parsed.issue}`,
    );
    error = { ...toErrorRecord(cause), step: stepName };
    site.reportError(cause);
  }
}

async function parseMessage(
  schema: StandardSchema | undefined,
  name: string,
  bytes: Uint8Array,
): Promise<{ readonly value: unknown } | { readonly issue: string }> {
  const value = schemalessSerializer.decode(name, bytes);
  const result = (await schema?.['~standard'].validate(value)) ?? { value };
  if (result.issues === undefined) return { value: result.value };
  const [{ message, path = [] } = { message: 'invalid' }] = result.issues;
  const field = path.map((part) => String(typeof part === 'object' ? part.key : part)).join('.');
  return { issue: field === '' ? message : `${field}: ${message}` };
}

/** Returns the wait that the journal has for this step, or else `earlier` from the previous round, or a new one. */
async function resumeOrCreateWait(
  { queue, claim, stepIndex, stepName }: StepEnvironment,
  kind: TaskWait['kind'],
  deadline: (nowMs: number) => number,
  earlier?: TaskWait,
): Promise<TaskWait & { readonly untilMs: number }> {
  await claim.withRetries(() => queue.clusterClock.sync());
  const { sinceMs = queue.clusterClock.wallMs(), untilMs = deadline(sinceMs) } =
    claim.journal.unfinishedWaitAt(stepIndex) ?? (earlier?.kind === kind ? earlier : {});
  return { kind, name: stepName, sinceMs, untilMs };
}

async function hasExpired(
  { queue, claim, handlerRun, stepIndex }: StepEnvironment,
  { untilMs = 0 }: TaskWait,
): Promise<boolean> {
  const leftMs = untilMs - queue.clusterClock.wallMs();
  if (leftMs <= 0) return true;
  if (leftMs > clockErrorMsMax || claim.journal.unfinishedWaitAt(stepIndex) === undefined) return false;
  // The worker that runs the timers is ahead of this one, and would wake the task again at once.
  await sleepUnlessAborted(queue.kv.clock, leftMs, handlerRun.signal);
  handlerRun.throwIfAborted();
  return true;
}

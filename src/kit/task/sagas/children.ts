// Implements `ctx.children`: starts child tasks, suspends the parent until each has an outcome, and cancels the open
// ones before the parent is undone. `stored/child-report.ts` has the children's side.

import { toBytes } from '../../../base/bytes.js';
import { KvorumError } from '../../../base/errors.js';
import type { Step } from '../../../client/index.js';
import { describeArgument, invalidArgumentError } from '../../../client/internal.js';
import { checkFunction, checkOptions } from '../../common/arguments.js';
import { fingerprint } from '../../common/ids.js';
import { kitLimits } from '../../common/limits.js';
import { schemalessSerializer } from '../../common/values.js';
import { cancelDescendants, recordDeniedQueues } from '../admin/cancel.js';
import { childIds } from '../stored/child-records.js';
import type { ParentWakeRecord } from '../stored/child-report.js';
import type { Claim } from '../attempt/claim.js';
import { taskFormatVersion, wrapInEnvelope } from '../stored/envelope.js';
import { droppedResultError, rethrowAsFatal, JournalMismatch } from '../stored/errors.js';
import { findDependentHolder } from './key-cycles.js';
import { timedKey } from '../stored/layout.js';
import { parseCounter } from '../stored/mailbox.js';
import { nextCheckMs, storeUnreportedOutcomes } from './parent-check.js';
import { encodeQueueEntry, noPayload, parseOutcome, type StoredOutcome } from '../stored/records.js';
import type { QueueContext } from '../queue/settings.js';
import { startersByTask, type NewTask, type TaskStarter } from '../starting/starter.js';
import type { ChildrenOptions, ChildTasks, TaskWait } from '../types.js';
import type { StepEnvironment, WaitDefinition } from './waits.js';

const childrenMax = 500;
/** Leaves space in the transaction for the parent's record, and the keys and envelopes of the children. */
const inputBytesMax = 1_024 * 1_024;
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

type ParentStepEnvironment = Pick<StepEnvironment, 'queue' | 'claim' | 'stepIndex'> &
  Partial<Pick<StepEnvironment, 'functions'>>;
type ChildWait = TaskWait & { readonly children: ChildTasks };
type AnyChildrenOptions = ChildrenOptions<unknown, unknown>;

/** An element of the step's result. An encoded result is kept as text if it is text, so that tools can show it. */
interface RecordedOutcome extends StoredOutcome {
  readonly id: string;
  readonly result?: string | Uint8Array | undefined;
}

export function defineChildrenStep(
  task: object,
  inputs: unknown,
  isRecorded: boolean,
  options: AnyChildrenOptions = {},
): WaitDefinition & Pick<AnyChildrenOptions, 'undo'> {
  const starter = startersByTask.get(task);
  if (starter === undefined)
    throw invalidArgumentError(`children takes a queue from task(), not ${describeArgument(task)}`);
  const checkedInputs = isRecorded ? [] : checkInputs(inputs);
  const { key, undo } = isRecorded ? { undo: options.undo } : checkOptions(options, 'children', ['key', 'undo']);
  if (key !== undefined) checkFunction(key, 'key');
  return {
    kind: 'children',
    undo: undo === undefined ? undefined : checkFunction(undo, 'undo'),
    decode: (id, result) => decodeOutcomes(starter.queue, id, result),
    async execute(site) {
      const { prefix } = starter.queue.layout;
      const wait =
        site.claim.journal.unfinishedWaitAt(site.stepIndex) ??
        (await resumeChildren(site, prefix, checkedInputs.length));
      if (wait?.children === undefined) return startChildren(site, starter, checkedInputs, key);
      if (await collectOutcomes(site, { ...wait, children: wait.children }, () => Promise.resolve())) return;
      const message = `the outcomes of the children exceed the limit of ${kitLimits.valueBytesMax} bytes; store large results under their own keys and return those keys, then retry with steps set to repeat to run the children again`;
      throw new KvorumError('TOO_LARGE', message);
    },
  };
}

function checkInputs(inputs: unknown): unknown[] {
  if (!Array.isArray(inputs))
    throw invalidArgumentError(`children takes an array of inputs, not ${describeArgument(inputs)}`);
  if (inputs.length <= childrenMax) return inputs;
  const message = `children was given ${inputs.length} inputs, but the limit is ${childrenMax}; use several steps`;
  throw new KvorumError('TOO_LARGE', message);
}

/** Takes over the children that this step started before the task died, so that a retry does not run them again. */
async function resumeChildren(
  { queue, claim, stepIndex }: StepEnvironment,
  prefix: string,
  count: number,
): Promise<TaskWait | undefined> {
  const wait = claim.journal.interruptedWaitAt(stepIndex);
  if (wait?.children === undefined) return undefined;
  const { children } = wait;
  if (children.prefix !== prefix || children.count !== count) {
    const reason = `step ${stepIndex + 1} started ${children.count} children in ${children.prefix}, but now has ${count} in ${prefix}`;
    throw JournalMismatch.causedBy(new Error(reason));
  }
  // An earlier step that ran again with children of its own has cleared the outcomes. The records still have them.
  const { mailbox } = claim;
  const storedCount = await claim.withRetries(() => queue.kv.count({ prefix: mailbox.outcomeKey(children.idPrefix) }));
  if (storedCount < count) {
    const recount = { put: mailbox.openChildrenKey, value: `${count - storedCount}` };
    await claim.commitTransition({ compare: [], success: [recount] });
  }
  return wait;
}

/**
 * Cancels the children that a task is waiting for, and suspends the task unless all of them have ended. For a
 * cancelled task it also cancels the retried children of other steps, without waiting for them.
 */
export async function cancelChildren(queue: QueueContext, claim: Claim): Promise<void> {
  const stepIndex = claim.journal.openChildrenStepIndex;
  const wait = claim.journal.unfinishedWaitAt(stepIndex);
  const cancel = async (groups: readonly ChildTasks[]): Promise<void> => {
    const denials = await cancelDescendants(queue.kv, groups);
    await recordDeniedQueues(queue.kv, queue.layout.cancelPrefix + claim.queueEntry.id, denials);
    // The workers of the children cancel any deeper descendants that this worker may not reach.
    const denial = groups.map(({ prefix }) => denials.get(prefix)).find((error) => error !== undefined);
    if (denial !== undefined) throw denial;
  };
  const groups = claim.isCancelled ? claim.journal.childGroups : [];
  const hasOtherChildren = groups.some(({ idPrefix }) => idPrefix !== wait?.children?.idPrefix);
  if (hasOtherChildren) await cancel(groups);
  if (wait?.children === undefined) return;
  const { children } = wait;
  await collectOutcomes({ queue, claim, stepIndex }, { ...wait, children }, async () => {
    if (!hasOtherChildren) await cancel([children]);
  });
}

async function startChildren(
  site: StepEnvironment,
  starter: TaskStarter,
  inputs: unknown[],
  key: AnyChildrenOptions['key'],
): Promise<void> {
  const { queue, claim, stepIndex, stepName, functions } = site;
  const { prefix } = starter.queue.layout;
  const { createdMs, round = 0, group, priority } = claim.record;
  const parent = { prefix: queue.layout.prefix, id: claim.queueEntry.id, createdMs };
  // The journal lets each step of a round start its children once, so these ids are free.
  const children = { prefix, idPrefix: `${fingerprint([parent, round, stepIndex])}.`, count: inputs.length };
  const tasks = rethrowAsFatal(() => {
    const prepared = inputs.map((input, at) =>
      starter.prepare(input, { id: children.idPrefix + at, key: key?.(input, at), group, priority }),
    );
    checkInputSize(prepared);
    return prepared;
  });
  await checkChildKeys(site, prefix, tasks);
  const wrapped = tasks.map((task) => {
    const record = { header: { hash: task.inputHash, createdMs }, payload: task.input };
    return { ...task, input: wrapInEnvelope(record, { format: taskFormatVersion, parent }) };
  });
  const starts = await claim.withRetries(() => starter.planStarts(wrapped));
  const wait = { kind: 'children', name: stepName, sinceMs: queue.clusterClock.wallMs(), children } as const;
  site.handlerRun.throwIfAborted();
  if (tasks.length === 0)
    await claim.appendToJournal({ kind: 'run', step: stepIndex, name: stepName, wait, functions }, encodeOutcomes([]));
  else await suspendParent(site, wait, [...starts, { put: claim.mailbox.openChildrenKey, value: `${tasks.length}` }]);
}

/** Throws `Fatal` if a child and the holder of its ordering key would wait for each other. */
async function checkChildKeys(
  { queue, claim }: StepEnvironment,
  prefix: string,
  tasks: readonly NewTask[],
): Promise<void> {
  const keys = new Set(tasks.flatMap(({ key }) => key ?? []));
  if (keys.size === 0) return;
  const { id, key: heldKey } = claim.queueEntry;
  const self = { prefix: queue.layout.prefix, id, heldKey, parent: claim.parent };
  const holder = await claim.withRetries(() => findDependentHolder(queue.kv, self, prefix, keys));
  if (holder === undefined) return;
  const key = JSON.stringify(holder.heldKey);
  const message =
    holder === self
      ? `a child in its parent's queue cannot have the parent's key ${key}, because each would wait for the other`
      : `a child cannot have the key ${key}, because task ${prefix}${holder.id} holds that key and would wait for the child; give the child another key`;
  rethrowAsFatal(() => {
    throw invalidArgumentError(message);
  });
}

function checkInputSize(tasks: readonly NewTask[]): void {
  const bytes = tasks.reduce((sum, { input }) => sum + input.length, 0);
  if (bytes <= inputBytesMax) return;
  const message = `the inputs of the children have ${bytes} bytes, but the limit is ${inputBytesMax}; use several steps`;
  throw new KvorumError('TOO_LARGE', message);
}

/** `starts` is given by the first suspension of a step. Returns false if the last child has ended meanwhile. */
function suspendParent(
  { queue, claim, stepIndex, functions }: ParentStepEnvironment,
  wait: ChildWait,
  starts?: readonly Step[],
): Promise<boolean> {
  const { mailbox, queueEntry } = claim;
  const dueMs = nextCheckMs(wait.sinceMs, queue.clusterClock.wallMs());
  const wakeRecord: ParentWakeRecord = {
    idPrefix: wait.children.idPrefix,
    key: timedKey(queue.layout.delayed, dueMs, queueEntry.id),
    ticket: encodeQueueEntry(claim.suspendedQueueEntry(wait)),
  };
  const compare = starts === undefined ? [{ key: mailbox.openChildrenKey, value: { '!=': '0' } }] : [];
  const success = [...(starts ?? []), { put: mailbox.parentWakeKey, value: JSON.stringify(wakeRecord) }];
  return claim.suspend({ stepIndex, wait, functions, dueMs, compare, success });
}

/**
 * Records the outcomes as the step's result, or calls `onOpen` and suspends the task if a child has
 * none. Returns false if the outcomes are too large, in which case the step stays unfinished.
 */
async function collectOutcomes(
  parent: ParentStepEnvironment,
  wait: ChildWait,
  onOpen: () => Promise<void>,
): Promise<boolean> {
  const { claim, stepIndex } = parent;
  const { mailbox } = claim;
  if (await suspendIfOpen(parent, wait, onOpen)) return true;
  const ids = childIds(wait.children);
  const result = await claim.withRetries(() => readOutcomes(parent, wait.children.idPrefix, ids));
  const cleanUp = { compare: [], success: [{ delete: { prefix: mailbox.childrenPrefix } }] };
  if (result === undefined) return false;
  return claim.appendToJournal({ kind: 'run', step: stepIndex, name: wait.name }, result, undefined, cleanUp);
}

/** Returns false if every child has an outcome. */
async function suspendIfOpen(
  parent: ParentStepEnvironment,
  wait: ChildWait,
  onOpen: () => Promise<void>,
): Promise<boolean> {
  const { queue, claim } = parent;
  const { mailbox } = claim;
  if (parseCounter(await claim.withRetries(() => queue.kv.get(mailbox.openChildrenKey))) <= 0) return false;
  await onOpen();
  const store = (step: Step): Promise<void> => claim.commitTransition({ compare: [], success: [step] });
  await claim.withRetries(() => storeUnreportedOutcomes(queue.kv, mailbox, wait.children, store));
  await claim.withRetries(() => queue.clusterClock.sync());
  return suspendParent(parent, wait);
}

/** Returns the result of the step, or `undefined` if it would be too large. */
async function readOutcomes(
  { queue, claim }: ParentStepEnvironment,
  idPrefix: string,
  ids: readonly string[],
): Promise<Uint8Array | undefined> {
  const outcomes = new Map<string, Omit<RecordedOutcome, 'id'>>();
  let bytes = 0;
  for await (const entry of queue.kv.range({ prefix: claim.mailbox.outcomeKey(idPrefix) })) {
    if ((bytes += entry.value.length) > kitLimits.valueBytesMax) return undefined;
    const { header, payload } = parseOutcome(entry);
    outcomes.set(entry.keyText, { ...header, ...(payload.length > 0 && { result: toTextIfValid(payload) }) });
  }
  try {
    return encodeOutcomes(ids.map((id) => ({ id, state: 'missing', ...outcomes.get(claim.mailbox.outcomeKey(id)) })));
  } catch (error) {
    if (KvorumError.is(error, 'TOO_LARGE')) return undefined;
    throw error;
  }
}

function toTextIfValid(bytes: Uint8Array): string | Uint8Array {
  try {
    return decoder.decode(bytes);
  } catch {
    return bytes;
  }
}

function encodeOutcomes(outcomes: readonly RecordedOutcome[]): Uint8Array {
  return schemalessSerializer.encode('children', 'the outcomes', outcomes);
}

function decodeOutcomes({ layout, outputFormat }: QueueContext, stepId: string, recorded: Uint8Array): unknown[] {
  try {
    return (schemalessSerializer.decode(stepId, recorded) as RecordedOutcome[]).map(
      ({ result = noPayload, isResultDropped, ...outcome }) => {
        if (outcome.state !== 'succeeded') return outcome;
        if (isResultDropped !== true)
          return { ...outcome, result: outputFormat.decode(layout.prefix + outcome.id, toBytes(result)) };
        // A parent that only waits for its children is not affected.
        const get = (): never => {
          throw droppedResultError(layout.prefix, outcome.id, 'its status has the reason');
        };
        return Object.defineProperty(outcome, 'result', { get });
      },
    );
  } catch (error) {
    throw JournalMismatch.causedBy(error);
  }
}

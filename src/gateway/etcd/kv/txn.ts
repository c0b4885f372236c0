// Runs etcd's Txn. Without writes it is a read at one revision. Otherwise the cluster applies its compares and
// writes at a revision T, and this node builds the response from its history: each step sees T-1 plus the
// writes of the steps before it, never the present.

import { assertNever } from '../../../base/assert.js';
import type { KeySpan, Revision } from '../../../kv/commands.js';
import { checkMayRead } from '../auth/caller.js';
import { responseBytesMax, responseTooLargeError, type EtcdContext } from '../context.js';
import { etcdErrors } from '../errors.js';
import type { Message, MessageInit } from '../proto/schema.js';
import type { EtcdCall } from '../service.js';
import { allComparesHold } from './compare.js';
import { checkDeleteLimits } from './delete-limits.js';
import { isOneKey, parseSpan } from './keys.js';
import { buildRangeResponse, readRange, selectReadView } from './range.js';
import { rangesExceed } from './response-size.js';
import { allLeaves, toValidationOperation, planTxn, type LeafStep, type TxnPlan } from './txn-plan.js';
import { readLatest, ReadView } from './view.js';
import { checkNotLagging, readAfterWrite, readKeyValues, rethrowPutError, writeTimeoutMs } from './writes.js';

type TxnResponse = MessageInit<'TxnResponse'>;

/** A response that has reached this size is worth the cost of checking whether the rest of it fits. */
const uncheckedBytesMax = 1_048_576;

/** The branch that a transaction took. */
interface SelectedBranch {
  readonly kind: 'branch';
  readonly succeeded: boolean;
  readonly steps: readonly (LeafStep | SelectedBranch)[];
}

export async function runTxn(
  context: EtcdContext,
  request: Message<'TxnRequest'>,
  call: EtcdCall,
): Promise<TxnResponse> {
  const plan = planTxn(context, request);
  const leaves = allLeaves(plan);
  if (leaves.some(({ kind }) => kind !== 'range')) return runWriteTxn(context, plan, leaves, call);
  const applied = context.cluster().revision;
  // A revision beyond this node's may be in the future, or the node may lag. Only a ReadIndex can tell which.
  const isLocal = (step: LeafStep): boolean =>
    step.kind === 'range' && step.request.serializable && step.request.revision <= applied;
  return readLatest(context, call, leaves.length > 0 && leaves.every(isLocal), async (view) => {
    const branch = await selectBranch(plan, ({ compare }) => allComparesHold(view, compare));
    const response = await new TxnResponseBuilder(view, view.revision, new Map()).buildResponse(branch);
    return { ...response, header: context.buildHeader(view.revision) };
  });
}

async function runWriteTxn(
  context: EtcdContext,
  plan: TxnPlan,
  leaves: readonly LeafStep[],
  call: EtcdCall,
): Promise<TxnResponse> {
  const command = { kind: 'transaction', operation: toValidationOperation(plan) } as const;
  if (leaves.some(needsRead)) {
    await checkMayRead(context, call, leaves.filter(needsRead).map(stepSpan));
    checkNotLagging(context);
  }
  const ranges = deletedRanges(leaves);
  if (ranges.length > 0) {
    await checkDeleteLimits(context, call, ranges, async (view) =>
      deletedRanges(leafSteps(await selectBranch(plan, ({ compare }) => allComparesHold(view, compare)))),
    );
  }
  const timeoutMs = writeTimeoutMs(ranges);
  const { revision, path, results } = await context.backend
    .execute(command, context.backendCallOptions(call, timeoutMs))
    .catch(rethrowPutError);
  const header = context.buildHeader(revision);
  let reached = 0;
  const branch = await selectBranch(plan, () => path[reached++] === '\x01');
  const taken = leafSteps(branch);
  // The deletes are the only logged steps that have results. These are missing if history was compacted.
  const deletes = taken.filter((step) => step.kind === 'delete' && step.span !== undefined);
  if (results.length !== deletes.length) throw etcdErrors.timedOut;
  const deleted = new Map(deletes.map((step, at) => [step, results[at]?.count ?? 0]));
  const lastWrite = taken.findLast((step) => step.kind === 'put' || (deleted.get(step) ?? 0) > 0);
  const respond = (): Promise<TxnResponse> => {
    const view = new ReadView(context, call, lastWrite === undefined ? revision : revision - 1);
    return new TxnResponseBuilder(view, revision, deleted, lastWrite).buildResponse(branch);
  };
  const response = await (taken.some(needsRead) ? readAfterWrite(context, call, revision, respond) : respond());
  return { ...response, header };
}

/** Deletes of one key do not count towards the limits of range deletes. */
function deletedRanges(steps: readonly LeafStep[]): KeySpan[] {
  return steps.flatMap((step) =>
    step.kind === 'delete' && step.span !== undefined && !isOneKey(step.span) ? step.span : [],
  );
}

function stepSpan(step: LeafStep): KeySpan | undefined {
  if (step.kind === 'range') return parseSpan(step.request.key, step.request.range_end);
  return step.kind === 'put' ? parseSpan(step.operation.key, '') : step.span;
}

function needsRead(step: LeafStep): boolean {
  return step.kind === 'range' || step.wantsPrevious;
}

/** Asks `succeeds` for each transaction that is reached, outermost first. */
async function selectBranch(
  plan: TxnPlan,
  succeeds: (plan: TxnPlan) => boolean | Promise<boolean>,
): Promise<SelectedBranch> {
  const succeeded = await succeeds(plan);
  const steps: (LeafStep | SelectedBranch)[] = [];
  for (const step of succeeded ? plan.success : plan.failure) {
    steps.push(step.kind === 'txn' ? await selectBranch(step, succeeds) : step);
  }
  return { kind: 'branch', succeeded, steps };
}

function leafSteps({ steps }: SelectedBranch): LeafStep[] {
  return steps.flatMap((step) => (step.kind === 'branch' ? leafSteps(step) : step));
}

/** Replays the steps of a transaction on a view of the state before it. */
class TxnResponseBuilder {
  private readonly view: ReadView;
  private readonly lastWrite: LeafStep | undefined;
  private readonly writeRevision: Revision;
  private readonly deletedCountByStep: ReadonlyMap<LeafStep, number>;
  /** The revision in a step's header: the view's until a step has changed something. */
  private revision: Revision;
  private leaves: readonly LeafStep[] = [];
  private isSizeChecked = false;

  constructor(
    view: ReadView,
    writeRevision: Revision,
    deletedCountByStep: ReadonlyMap<LeafStep, number>,
    lastWrite?: LeafStep,
  ) {
    this.view = view;
    this.lastWrite = lastWrite;
    this.writeRevision = writeRevision;
    this.deletedCountByStep = deletedCountByStep;
    this.revision = view.revision;
  }

  buildResponse(branch: SelectedBranch): Promise<TxnResponse> {
    this.leaves = leafSteps(branch);
    return this.buildBranchResponse(branch);
  }

  private async buildBranchResponse({ succeeded, steps }: SelectedBranch): Promise<TxnResponse> {
    const responses: MessageInit<'ResponseOp'>[] = [];
    for (const step of steps) {
      responses.push(await this.buildStepResponse(step));
      if (step === this.lastWrite) this.view.recordLastWrite(this.writeRevision);
    }
    return { header: {}, succeeded, responses };
  }

  private async checkSizeFrom(first: LeafStep): Promise<void> {
    this.isSizeChecked = true;
    const bytesLeft = responseBytesMax - this.view.call.reservedMemoryBytes;
    if (await rangesExceed(this.view, this.leaves.slice(this.leaves.indexOf(first)), bytesLeft))
      throw responseTooLargeError;
  }

  private async buildStepResponse(step: LeafStep | SelectedBranch): Promise<MessageInit<'ResponseOp'>> {
    const { view } = this;
    switch (step.kind) {
      case 'branch':
        return { response_txn: await this.buildBranchResponse(step) };
      case 'range': {
        if (view.call.reservedMemoryBytes > uncheckedBytesMax && !this.isSizeChecked) await this.checkSizeFrom(step);
        const result = await readRange(selectReadView(step.request, view), step.request);
        return { response_range: buildRangeResponse({ revision: this.revision }, step.request, result) };
      }
      case 'put': {
        const { key } = step.operation;
        const [previous] = step.wantsPrevious ? await readKeyValues(view, { start: key, end: `${key}\0` }) : [];
        view.recordPut(key, this.writeRevision);
        this.revision = this.writeRevision;
        return { response_put: { header: { revision: this.revision }, prev_kv: previous } };
      }
      case 'delete': {
        const deleted = this.deletedCountByStep.get(step) ?? 0;
        if (step.span === undefined || deleted === 0)
          return { response_delete_range: { header: { revision: this.revision } } };
        const previous = step.wantsPrevious ? await readKeyValues(view, step.span) : [];
        view.recordDelete(step.span);
        this.revision = this.writeRevision;
        return {
          response_delete_range: { header: { revision: this.revision }, deleted, prev_kvs: previous },
        };
      }
      default:
        return assertNever(step);
    }
  }
}

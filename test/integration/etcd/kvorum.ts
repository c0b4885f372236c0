// The kvorum side of the comparison: an ordinary client on a cluster in virtual time.

import {
  KvorumError,
  type Entry,
  type Kvorum,
  type Step,
  type StepResult,
  type Watch,
  type WatchEvent,
} from '../../../src/client/index.js';
import type {
  PlainResponse,
  Code,
  PlainEntry,
  PlainEvent,
  PlainOutcome,
  PlainResult,
  WatchOutput,
} from './responses.js';
import type { Operation } from './operations.js';

export async function runOnKvorum(kv: Kvorum, operation: Operation): Promise<PlainResponse> {
  try {
    return await responseOf(kv, operation);
  } catch (error) {
    const code = codeOf(error);
    if (code === undefined) throw error;
    return { refused: code };
  }
}

/** All output up to revision `through`, which must change a watched key. */
export async function collectKvorumOutput(watch: Watch, through: number): Promise<WatchOutput[]> {
  const reported: WatchOutput[] = [];
  for (let revision = 0; revision < through;) {
    try {
      const { value, done } = await watch.next();
      if (done === true) throw new Error(`a watch ended before revision ${through}`);
      const { kind, events } = value;
      ({ revision } = value);
      if (kind === 'changes') reported.push(...events.map(plainEvent));
      else reported.push({ resync: revision, entries: events.flatMap(({ entry }) => listOf(entry)) });
    } catch (error) {
      if (!KvorumError.is(error, 'COMPACTED')) throw error;
      return [...reported, { refused: 'COMPACTED' }];
    }
  }
  return reported;
}

function plainEvent({ revision, key, entry, previous }: WatchEvent): PlainEvent {
  return [revision, hex(key), entry && plain(entry), previous && plain(previous)];
}

function codeOf(error: unknown): Code | undefined {
  if (!KvorumError.is(error)) return undefined;
  if (error.code === 'COMPACTED' || error.code === 'FUTURE_REVISION') return error.code;
  return error.code === 'INVALID_ARGUMENT' && error.message.includes('more than once') ? 'WRITTEN_TWICE' : undefined;
}

async function responseOf(kv: Kvorum, operation: Operation): Promise<PlainResponse> {
  switch (operation.kind) {
    case 'put': {
      const { revision, previous } = await kv.put(operation.key, operation.value, { previous: true });
      return { revision, entries: listOf(previous) };
    }
    case 'delete': {
      const { deleted, revision } = await kv.delete(operation.of);
      return { revision, deleted: Number(deleted) };
    }
    case 'get': {
      const { entry, revision } = await kv.getWithRevision(operation.key, at(operation.revision));
      return { revision, entries: listOf(entry) };
    }
    case 'range': {
      const { span, limit, reverse, keysOnly } = operation;
      const page = { ...span, reverse, keysOnly, ...at(operation.revision) };
      const range = kv.range(limit === undefined ? page : { ...page, limit });
      const entries = (await range.all()).map(keysOnly ? plainKey : plain);
      return { revision: range.revision ?? 0, entries };
    }
    case 'count': {
      const { span, revision } = operation;
      return kv.countWithRevision({ ...span, ...at(revision) });
    }
    case 'txn': {
      const { revision, ...outcome } = await kv.txn(operation.transaction);
      const { success = [], failure = [] } = operation.transaction;
      return { revision, ...outcomeOf(outcome, outcome.succeeded ? success : failure) };
    }
    case 'compact': {
      await kv.compact(operation.revision);
      return { revision: 0 };
    }
  }
}

function at(revision: number): { revision?: number } {
  return revision === 0 ? {} : { revision };
}

function outcomeOf(
  { succeeded, results }: { readonly succeeded: boolean; readonly results: readonly StepResult[] },
  steps: readonly Step[],
): PlainOutcome {
  return { succeeded, results: results.map((result, i) => resultOf(result, steps[i])) };
}

function resultOf(result: StepResult, step: Step | undefined): PlainResult {
  const { entry, previous, entries, more, deleted, transaction } = result;
  if (transaction !== undefined && step !== undefined && 'transaction' in step) {
    const { success = [], failure = [] } = step.transaction;
    return { transaction: outcomeOf(transaction, transaction.succeeded ? success : failure) };
  }
  const isKeysOnly = step !== undefined && 'range' in step && step.range.keysOnly === true;
  if (entries !== undefined) return { entries: entries.map(isKeysOnly ? plainKey : plain), more: more === true };
  if (deleted !== undefined) return { deleted, entries: listOf(previous) };
  // In etcd, a get is a range of one key.
  if (step !== undefined && 'get' in step) return { entries: listOf(entry), more: false };
  return { entries: listOf(previous) };
}

function listOf(entry: Entry | undefined): PlainEntry[] {
  return entry === undefined ? [] : [plain(entry)];
}

function plain({ key, value, createRevision, modRevision, version, leaseId }: Entry): PlainEntry {
  return [hex(key), hex(value), createRevision, modRevision, version, leaseId];
}

/** With `keysOnly`, etcd sends an empty value, and an entry of kvorum has none. */
function plainKey({ key, createRevision, modRevision, version, leaseId }: Entry): PlainEntry {
  return [hex(key), '', createRevision, modRevision, version, leaseId];
}

function hex(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('hex');
}

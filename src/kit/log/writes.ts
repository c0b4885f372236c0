// Writes events to an event log, alone or inside a transaction. An event gets its position at the commit, so
// it can never appear before one that a follower has already seen.

import { assertDefined } from '../../base/assert.js';
import { KvorumError } from '../../base/errors.js';
import type { CompareOptions, TransactionScope } from '../../client/index.js';
import { requireScopeControl, describeArgument, invalidArgumentError, isArray } from '../../client/internal.js';
import { checkInteger, checkName, checkOptions } from '../common/arguments.js';
import { retryUntilResponse } from '../common/commit.js';
import { newId } from '../common/ids.js';
import { readPages } from '../common/pages.js';
import { stampAfterRevision, extractStamp } from '../common/stamps.js';
import { traceCreation, type TraceSource } from '../common/tracer.js';
import { encodeEvent, parseEvent, streamVersionMax } from './layout.js';
import { prepareToWrite } from './retention.js';
import type { LogStore } from './store.js';
import type { AppendOptions, Log, LogScope } from './types.js';
import { readVersionConflict } from './version-conflict.js';

const appendEventsMax = 1_000;

export async function publish(store: LogStore, event: unknown): ReturnType<Log['publish']> {
  const { id, value } = preparePublish(store, event);
  await prepareToWrite(store);
  const { results } = await store.kv.txn({ success: [{ putStamped: store.keys.eventsPrefix, value }] });
  return { id, position: extractStamp(assertDefined(results[0]?.entry, 'the published event').keyText) };
}

export function publishInScope(store: LogStore, tx: TransactionScope, event: unknown): ReturnType<LogScope['publish']> {
  const { id, value } = preparePublish(store, event, tx);
  tx.putStamped(store.keys.eventsPrefix, value);
  requireScopeControl(tx).delayCommitUntil(prepareToWrite(store));
  return { id };
}

export function preparePublish(
  store: LogStore,
  event: unknown,
  tx?: TransactionScope,
  traceOf: TraceSource = traceCreation,
): { id: string; value: Uint8Array } {
  const { type, body } = store.formats.encode('publish', event);
  const id = newId(store.kv, tx);
  const trace = traceOf(store.keys.prefix, id, type);
  return { id, value: encodeEvent({ id, type, timeMs: Math.floor(store.kv.clock.wallMs()), trace }, body) };
}

/** The arguments of `append`, not yet validated. */
type AppendArguments = readonly [stream: string, events: readonly unknown[], options: AppendOptions];

export interface PreparedAppend {
  readonly stream: string;
  readonly expectedVersion: number;
  /** The stream's version afterwards. */
  readonly newVersion: number;
  readonly ids: readonly string[];
  /** The key of the expected version, which must exist; `undefined` for a new stream. */
  readonly lastKey: string | undefined;
  /** The key of the first new version, which must not exist. */
  readonly nextKey: string;
  readonly records: readonly {
    readonly key: string;
    readonly value: Uint8Array;
    readonly header: Uint8Array;
  }[];
}

export function prepareAppend(
  store: LogStore,
  [stream, events, options]: AppendArguments,
  tx?: TransactionScope,
  traceOf: TraceSource = traceCreation,
): PreparedAppend {
  const { kv, keys, formats } = store;
  if (store.keepMs !== undefined) {
    throw invalidArgumentError(
      `the log ${keys.prefix} has keepMs, so it has no streams; use publish, or a log without keepMs and its setRetention()`,
    );
  }
  checkName(stream, 'stream');
  const given = checkOptions(options ?? {}, 'append', ['expected']);
  const expectedVersion = checkInteger(given.expected, 'expected', 0, streamVersionMax - appendEventsMax);
  if (!isArray(events) || events.length === 0) {
    throw invalidArgumentError(`append takes an array of at least one event, not ${describeArgument(events)}`);
  }
  if (events.length > appendEventsMax) {
    const message = `append was given ${events.length} events, but the limit is ${appendEventsMax}; append them in parts`;
    throw new KvorumError('TOO_LARGE', message, { details: { count: events.length, max: appendEventsMax } });
  }
  const timeMs = Math.floor(kv.clock.wallMs());
  const records = Array.from(events, (event, at) => {
    const { type, body } = formats.encode('append', event);
    const header = { id: newId(kv, tx), type, timeMs, stream, version: expectedVersion + at + 1 };
    const key = keys.streamEventKey(stream, header.version);
    const trace = traceOf(keys.prefix, header.id, type);
    return { id: header.id, key, value: encodeEvent({ ...header, trace }, body), header: encodeEvent(header) };
  });
  return {
    stream,
    expectedVersion,
    newVersion: expectedVersion + records.length,
    ids: records.map(({ id }) => id),
    lastKey: expectedVersion === 0 ? undefined : keys.streamEventKey(stream, expectedVersion),
    nextKey: keys.streamEventKey(stream, expectedVersion + 1),
    records,
  };
}

export async function append(store: LogStore, ...given: AppendArguments): ReturnType<Log['append']> {
  const prepared = prepareAppend(store, given);
  await prepareToWrite(store);
  return commitAppend(store, prepared);
}

export async function commitAppend(store: LogStore, prepared: PreparedAppend): ReturnType<Log['append']> {
  const { kv, keys } = store;
  const { stream, expectedVersion, newVersion, ids, lastKey, nextKey, records } = prepared;
  await store.ensureWritable();
  const compare: CompareOptions[] = [{ key: nextKey, exists: false }];
  if (lastKey !== undefined) compare.push({ key: lastKey, exists: true });
  if (expectedVersion > 0) compare.push({ key: keys.streamSealKey(stream), exists: false });
  const success = records.flatMap(({ key, value, header }) => [
    { put: key, value },
    { putStamped: keys.eventsPrefix, value: header },
  ]);
  const { response, wasRetried } = await retryUntilResponse(kv, () => kv.txn({ compare, success }));
  const position = response.succeeded
    ? extractStamp(assertDefined(response.results.at(-1)?.entry, 'the appended event').keyText)
    : wasRetried && (await findAppliedAppendPosition(store, prepared).catch(throwUnknownOutcome));
  if (typeof position === 'string') return { version: newVersion, position, ids };
  throw await readVersionConflict(store, 'append', { stream, version: expectedVersion });
}

/** Finds the last event of an append whose response was lost; `undefined` if that append was not applied. */
async function findAppliedAppendPosition({ kv, keys }: LogStore, sent: PreparedAppend): Promise<string | undefined> {
  const id = sent.ids.at(-1);
  const entry = await kv.get(keys.streamEventKey(sent.stream, sent.newVersion));
  if (entry === undefined || parseEvent(entry).header.id !== id) return undefined;
  // An event's position starts with the revision of its commit. That is normally `createRevision`, but a
  // restore renumbers the key to a higher revision, so search backwards from there.
  const range = {
    start: keys.eventsPrefix,
    end: keys.eventsPrefix + stampAfterRevision(entry.createRevision),
    reverse: true,
  };
  for await (const page of readPages(kv, range)) {
    const found = page.find((stored) => parseEvent(stored).header.id === id);
    if (found !== undefined) return extractStamp(found.keyText);
  }
  return undefined;
}

function throwUnknownOutcome(cause: unknown): never {
  const message = 'append: the response was lost, and the stream could not be read to learn the outcome';
  throw new KvorumError(KvorumError.is(cause) ? cause.code : 'INTERNAL', message, {
    outcome: 'unknown',
    cause,
  });
}

export async function appendInScope(
  store: LogStore,
  tx: TransactionScope,
  ...given: AppendArguments
): ReturnType<LogScope['append']> {
  const prepared = prepareAppend(store, given, tx);
  const { stream, expectedVersion, newVersion, ids, lastKey, nextKey, records } = prepared;
  requireScopeControl(tx).delayCommitUntil(prepareToWrite(store));
  const [next, last, seal] = await Promise.all([
    tx.get(nextKey),
    lastKey === undefined ? true : tx.get(lastKey),
    expectedVersion > 0 ? tx.get(store.keys.streamSealKey(stream)) : undefined,
  ]);
  // A concurrent append in the same transaction may have buffered this version during the reads.
  if (next !== undefined || last === undefined || seal !== undefined || requireScopeControl(tx).hasWritten(nextKey)) {
    throw await readVersionConflict(store, 'append', { stream, version: expectedVersion }, tx);
  }
  for (const { key, value, header } of records) {
    tx.put(key, value);
    tx.putStamped(store.keys.eventsPrefix, header);
  }
  return { version: newVersion, ids };
}

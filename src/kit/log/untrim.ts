// Brings back what trims have deleted from an event log. It saves a plan first (`untrim-plan.ts`), so a compaction cannot
// stop it halfway. It only creates missing keys, so later events and the followers' cursors stay.

import { KvorumError } from '../../base/errors.js';
import type { CompareOptions, Kvorum, Step } from '../../client/index.js';
import { parseLogSettings, parseStreamVersion, type LogKeys, type LogSettings } from './layout.js';
import { trim } from './retention.js';
import { readStreamEnd } from './sealed-streams.js';
import { sealValue } from './trim-streams.js';
import {
  concurrentRestoresMax,
  eventIdOf,
  planUntrim,
  type LogRecord,
  type StoredRecord,
  type StreamPart,
  type UntrimStep,
} from './untrim-plan.js';

/** How often one step may fail for a reason that can pass, such as an election. */
const failuresMax = 10;

export interface UntrimResult {
  /** The published events that were restored. */
  events: number;
  streams: number;
  /** The streams that were not restored, because their names are in use again. */
  reused: number;
}

export interface UntrimOptions {
  /** The deletions after this revision are taken back. */
  readonly from: number;
  /** Holds the plan, which has all values that are restored. */
  readonly storage: {
    append(steps: readonly UntrimStep[]): Promise<void>;
    read(): AsyncIterable<UntrimStep> | Iterable<UntrimStep>;
  };
  /** Is kept up to date with the streams that are restored in part, so that a failure can name them. */
  readonly partialStreams?: Set<string>;
  readonly onReused: (stream: string) => Promise<void> | void;
}

interface Run {
  readonly kv: Kvorum;
  readonly keys: LogKeys;
  readonly options: UntrimOptions;
  readonly result: UntrimResult;
  /** The streams whose remaining parts are skipped, by their revision and name. */
  readonly skipped: Set<string>;
  /** The first stream that another process deleted while it was restored. */
  deletedStream?: string;
}

/** It can be repeated. Fails with COMPACTED, and restores nothing, if the history after `from` is gone. */
export async function untrim(kv: Kvorum, keys: LogKeys, options: UntrimOptions): Promise<UntrimResult> {
  const { from, storage } = options;
  const before = await kv.get(keys.settingsKey, { revision: from });
  // The history must show a long stream as wholly deleted, and no trim may go on deleting what is restored.
  while ((await readSettings(kv, keys))?.about.deleting !== undefined) await trim(kv, keys);
  const { revision: to } = await kv.getWithRevision(keys.settingsKey);
  for await (const steps of planUntrim(kv, keys, from, to)) if (steps.length > 0) await storage.append(steps);
  const run: Run = { kv, keys, options, result: { events: 0, streams: 0, reused: 0 }, skipped: new Set() };
  try {
    for await (const steps of groupIndependentSteps(storage.read())) {
      // Every restore must have ended before the settings are rewound.
      const results = await Promise.allSettled(steps.map((step) => retryStep(() => applyStep(run, step))));
      for (const settled of results) if (settled.status === 'rejected') throw settled.reason;
    }
  } finally {
    // Readers and trims would otherwise start after what has been restored so far.
    await retryStep(() => rewindSettings(kv, keys, before === undefined ? { floor: '' } : parseLogSettings(before)));
  }
  if (run.deletedStream === undefined) return run.result;
  const message = `the stream ${JSON.stringify(run.deletedStream)} was deleted while it was being restored; check the log's retention, and run untrim again`;
  throw new KvorumError('CONFLICT', message, { details: { stream: run.deletedStream } });
}

/** The steps of a group have one kind, and no two of them are parts of the same stream. */
async function* groupIndependentSteps(
  steps: AsyncIterable<UntrimStep> | Iterable<UntrimStep>,
): AsyncGenerator<UntrimStep[], void> {
  let group: UntrimStep[] = [];
  for await (const step of steps) {
    const mustWaitFor = (other: UntrimStep): boolean =>
      other.kind !== step.kind || (other.kind === 'part' && step.kind === 'part' && other.stream === step.stream);
    if (group.length === concurrentRestoresMax || group.some(mustWaitFor)) {
      yield group;
      group = [];
    }
    group.push(step);
  }
  yield group;
}

/** Every step reads what is there, so it can be repeated after an unknown outcome. */
async function retryStep(attempt: () => Promise<void>): Promise<void> {
  for (let failures = 1; ; failures++) {
    try {
      return await attempt();
    } catch (error) {
      const mayPass = KvorumError.is(error) && (error.retryable || error.outcome === 'unknown');
      if (!mayPass || failures === failuresMax) throw error;
    }
  }
}

async function applyStep(run: Run, step: UntrimStep): Promise<void> {
  if (step.kind !== 'part') return restoreRecord(run, step);
  const { options, result, skipped } = run;
  const { stream, isLast } = step;
  const id = `${step.revision} ${stream}`;
  if (isLast ? skipped.delete(id) : skipped.has(id)) return;
  if (!isLast) options.partialStreams?.add(stream);
  const outcome = await restorePart(run, step);
  const isGivenUp = outcome === 'reused' || outcome === 'deleted';
  if (isLast || isGivenUp) options.partialStreams?.delete(stream);
  if (isGivenUp && !isLast) skipped.add(id);
  if (outcome === 'restored' && isLast) result.streams++;
  if (outcome === 'deleted') run.deletedStream ??= stream;
  if (outcome !== 'reused') return;
  result.reused++;
  await options.onReused(stream);
}

/** Adds a part to the end of its stream. Until its last part, a stream is sealed, so that it is neither read nor appended to. */
async function restorePart(
  { kv, keys }: Run,
  part: StreamPart,
): Promise<'restored' | 'present' | 'reused' | 'deleted'> {
  const { stream, events, isLast } = part;
  const sealKey = keys.streamSealKey(stream);
  for (;;) {
    const { tail, isBeingTrimmed } = await readStreamEnd(kv, keys, stream, 1);
    const [newest] = tail;
    if (isBeingTrimmed) return 'deleted';
    const first = newest && (await kv.get(keys.streamEventKey(stream, 1)));
    if (newest !== undefined && (first === undefined || eventIdOf(first) !== part.firstId)) return 'reused';
    const version = newest === undefined ? 0 : parseStreamVersion(newest.keyText);
    const missing = events.filter(({ key }) => parseStreamVersion(key) > version);
    const [next] = missing;
    if (next === undefined) return 'present';
    // The earlier parts were there, so a trim or `discardSealedStream` has deleted from the end.
    if (version + 1 < parseStreamVersion(events[0]?.key ?? '')) return 'deleted';
    const compare: CompareOptions[] = [{ key: next.key, exists: false }];
    if (newest !== undefined) compare.push({ key: newest.key, createRevision: newest.createRevision });
    const seal: Step = isLast ? { delete: sealKey } : { put: sealKey, value: sealValue };
    const success = [...missing.map(({ key, value }) => ({ put: key, value })), seal];
    if ((await kv.txn({ compare, success })).succeeded) return 'restored';
  }
}

/** A record that refers to an appended event is restored only while that event is part of a whole stream. */
async function restoreRecord({ kv, keys, result }: Run, record: LogRecord): Promise<void> {
  const { target } = record;
  if (target === undefined) {
    if (await putIfAbsent(kv, record)) result.events++;
    return;
  }
  const event = await kv.get(keys.streamEventKey(target.stream, target.version));
  if (event === undefined || eventIdOf(event) !== target.id) return;
  const isUnsealed = { key: keys.streamSealKey(target.stream), exists: false };
  await putIfAbsent(kv, record, { key: event.key, createRevision: event.createRevision }, isUnsealed);
}

async function putIfAbsent(
  kv: Kvorum,
  { key, value }: StoredRecord,
  ...conditions: CompareOptions[]
): Promise<boolean> {
  return (await kv.txn({ compare: [{ key, exists: false }, ...conditions], success: [{ put: key, value }] })).succeeded;
}

async function readSettings(
  kv: Kvorum,
  keys: LogKeys,
): Promise<{ readonly about: LogSettings; readonly modRevision: number } | undefined> {
  const entry = await kv.get(keys.settingsKey);
  return entry && { about: parseLogSettings(entry), modRevision: entry.modRevision };
}

/** Moves the marks of how far trimming has come back to `old`. The write also fails every trim in progress. */
async function rewindSettings(kv: Kvorum, keys: LogKeys, old: LogSettings): Promise<void> {
  const key = keys.settingsKey;
  for (;;) {
    const current = await readSettings(kv, keys);
    if (current === undefined) return;
    const { about, modRevision } = current;
    const earlier = (name: 'floor' | 'scanned' | 'finishedFloor'): string | undefined =>
      (old[name] ?? '') < (about[name] ?? '') ? old[name] : about[name];
    const marks = { floor: earlier('floor'), scanned: earlier('scanned'), finishedFloor: earlier('finishedFloor') };
    const success = [{ put: key, value: JSON.stringify({ ...about, ...marks }) }];
    if ((await kv.txn({ compare: [{ key, modRevision }], success })).succeeded) return;
  }
}

// Writes, reads and cleans up the history of a saga: one key per step, written when the saga becomes a dead
// letter, from which `retry` continues. Each round writes new keys, and the commit of the dead letter switches
// to them. This file has no Node imports.

import type { Kvorum, PutStep } from '../../../client/index.js';
import { readPages } from '../../common/pages.js';
import type { TaskInputEnvelope } from './envelope.js';
import type { StepState } from './journal.js';
import { prefixRangeEnd, type TaskKeys } from './layout.js';
import { encodeStoredRecord, noPayload, parseTaskRecord, type TaskRecord } from './records.js';

/** Leaves space in a transaction for the record and the deletion of the journal. */
const batchBytesMax = 600_000;

/**
 * The prefix of the history that a task has, if it may have one. A dead letter whose steps were all undone has
 * no envelope for it, because its history serves only to diagnose it.
 */
export function readCurrentHistory(
  layout: TaskKeys,
  id: string,
  { createdMs, outcome, decision, round = 0 }: TaskRecord,
  envelope: TaskInputEnvelope | undefined,
): string | undefined {
  const written = envelope?.history ?? (outcome === 'dead' && decision === 'undo' ? round : undefined);
  return written === undefined ? undefined : layout.historyPrefix(id, createdMs, written);
}

/** Returns the writes of a history, in batches that each fit into a transaction. */
export function buildHistoryWrites(layout: TaskKeys, history: string, steps: readonly StepState[]): PutStep[][] {
  const batches: PutStep[][] = [];
  let bytes = Infinity;
  for (const [index, { state, result = noPayload, isFromHistory: _, ...rest }] of steps.entries()) {
    const header = { state: state === 'confirmed' ? 'done' : state, ...rest } as const;
    const payload = header.state === 'done' ? result : noPayload;
    const put = layout.historyEntryKey(history, index);
    // A character takes at most three bytes.
    const needed = 3 * (put.length + JSON.stringify(header).length) + payload.length + 100;
    if (bytes + needed > batchBytesMax) {
      batches.push([]);
      bytes = 0;
    }
    batches.at(-1)?.push({ put, value: encodeStoredRecord(header, payload) });
    bytes += needed;
  }
  return batches;
}

/** Deletes the histories of tasks that have ended or are gone. A `discard` or `retry` of 0.2.0 leaves them. */
export async function sweepHistories(kv: Kvorum, layout: TaskKeys, signal: AbortSignal): Promise<void> {
  const range = {
    start: layout.allHistoriesPrefix,
    end: prefixRangeEnd(layout.allHistoriesPrefix),
    keysOnly: true,
    limit: 64,
    signal,
  };
  for await (const page of readPages(kv, range)) {
    const keys = page.map(({ keyText }) => keyText).filter((key) => key.includes('\0'));
    const ids = [...new Set(keys.map((key) => key.slice(layout.allHistoriesPrefix.length, key.indexOf('\0'))))];
    const deadLetters = ids.length === 0 ? [] : await kv.getMany(ids.map((id) => layout.dead + id));
    for (const id of ids.filter((_, at) => deadLetters[at] === undefined)) {
      const key = layout.recordPrefix + id;
      const record = await kv.get(key);
      if (record !== undefined && (parseTaskRecord(record).header.outcome ?? 'dead') === 'dead') continue;
      await kv.txn({
        compare: [{ key, modRevision: record?.modRevision ?? 0 }],
        success: [{ delete: { prefix: layout.historiesPrefix(id) } }],
      });
    }
  }
}

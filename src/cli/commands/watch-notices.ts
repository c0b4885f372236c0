// Splits watch batches into the individual notices that `kvorum watch` prints, and formats them as text or
// JSON.

import type { WatchBatch, WatchEvent } from '../../client/index.js';
import { escapeBytes, escapeKey } from '../../base/escapes.js';
import { missingKeyToJson, entryToJson } from '../terminal/output.js';
import { formatValue } from './history.js';

/** Marks the start or end of a resync, which sends the current entries in place of unavailable changes. */
interface ResyncBoundary {
  readonly boundary: 'resync' | 'synced';
  readonly revision: number;
  readonly reason?: string | undefined;
}

/** `more` is true if further events of the same revision follow. */
export type WatchNotice = ResyncBoundary | { readonly event: WatchEvent; readonly more: boolean };

export function* toNotices(batch: WatchBatch): Generator<WatchNotice> {
  const { kind, isFirst, more, reason, revision, events } = batch;
  if (kind === 'resync' && isFirst) yield { boundary: 'resync', revision, reason };
  const last = events.at(-1);
  for (const event of events) yield { event, more: more || event !== last };
  if (kind === 'resync' && !more) yield { boundary: 'synced', revision };
}

/** A change has the fields that `get --json` prints. */
export function noticeToJson(notice: WatchNotice): Record<string, unknown> {
  if ('boundary' in notice) {
    const { boundary: kind, ...rest } = notice;
    return { kind, ...rest };
  }
  const { event, more } = notice;
  const { kind, revision, key, entry, previous } = event;
  return {
    kind,
    revision,
    more,
    ...(entry === undefined ? missingKeyToJson(key) : entryToJson(entry)),
    ...(previous === undefined ? {} : { previous: entryToJson(previous) }),
  };
}

/**
 * A boundary cannot be confused with a key: in an escaped key, a backslash is followed by another backslash
 * or by x.
 */
export function formatNotice(notice: WatchNotice): string {
  if ('boundary' in notice) {
    const { revision, boundary, reason } = notice;
    return [revision, `\\${boundary}`, ...(reason === undefined ? [] : [reason])].join('\t');
  }
  const { revision, key, entry, previous } = notice.event;
  const before = previous === undefined ? [] : [escapeBytes(previous.value)];
  return [revision, escapeKey(key), formatValue(entry), ...before].join('\t');
}

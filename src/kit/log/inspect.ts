// Lists the events and the followers of an event log without its schemas, for the command line
// and other tools. This file has no Node imports.

import type { CallOptions, Kvorum } from '../../client/index.js';
import { readPages } from '../common/pages.js';
import { extractStamp } from '../common/stamps.js';
import { parseTraceContext, type TraceContext } from '../common/trace-context.js';
import { listCursors } from './cursors.js';
import { LogKeys, parseLogSettings, parseEvent, type Cursor, type EventHeader } from './layout.js';
import type { FollowerReport } from './types.js';

export interface StoredEvent extends Omit<EventHeader, 'trace'>, Partial<TraceContext> {
  /** `undefined` if the event was read from its stream. */
  readonly position: string | undefined;
  /** The encoded data; empty if the event is erased. */
  readonly body: Uint8Array;
}

export interface EventSelection extends CallOptions {
  /** Only the events of this stream. */
  readonly stream?: string | undefined;
  /** Only the events after this position. Ignored with `stream`. */
  readonly after?: string | undefined;
  /** With `reverse`: only the events before this position, or before this formatted version of `stream`. */
  readonly before?: string | undefined;
  /** Newest first. */
  readonly reverse?: boolean | undefined;
  /** How many events to read at once. */
  readonly pageSize?: number | undefined;
}

export async function* listEvents(
  kv: Kvorum,
  prefix: string,
  { stream, after = '', before, reverse, pageSize, ...call }: EventSelection = {},
): AsyncGenerator<StoredEvent, void> {
  const keys = new LogKeys(prefix);
  const floor = await readTrimFloor(kv, keys, call);
  const range =
    stream === undefined ? keys.eventRangeAfter(after > floor ? after : floor) : { prefix: keys.streamPrefix(stream) };
  const lastKey = before && (stream === undefined ? keys.eventsPrefix : keys.streamPrefix(stream)) + before;
  for await (const page of readPages(kv, { ...range, after: lastKey, reverse, limit: pageSize, ...call })) {
    for (const entry of page) {
      if (stream !== undefined && entry.keyText === keys.streamSealKey(stream)) return;
      const found = parseEvent(entry);
      const { stream: homeStream, version = 0 } = found.header;
      const isHeaderOnly = stream === undefined && homeStream !== undefined;
      const stored = isHeaderOnly ? await kv.get(keys.streamEventKey(homeStream, version), call) : undefined;
      const { header, body } = stored === undefined ? found : parseEvent(stored);
      const { trace, ...fields } = header;
      const position = stream === undefined ? extractStamp(entry.keyText) : undefined;
      yield { position, ...fields, ...parseTraceContext(trace), body };
    }
  }
}

/** The followers of a log in order of their names, without the forgotten ones. */
export async function listFollowers(kv: Kvorum, prefix: string, call: CallOptions = {}): Promise<FollowerReport[]> {
  const keys = new LogKeys(prefix);
  const reports: FollowerReport[] = [];
  for (const [name, { kind, ...cursor }] of await listCursors(kv, keys, call)) {
    if (kind !== 'forgotten') reports.push(await readFollowerReport(kv, keys, name, { kind, ...cursor }, call));
  }
  return reports;
}

export async function readFollowerReport(
  kv: Kvorum,
  keys: LogKeys,
  name: string,
  { kind, position, types, blocked }: Cursor & Pick<FollowerReport, 'kind'>,
  call: CallOptions = {},
): Promise<FollowerReport> {
  const after = position === '' ? await readTrimFloor(kv, keys, call) : position;
  const [lag, contenders] = await Promise.all([
    kv.count({ ...keys.eventRangeAfter(after), ...call }),
    kv.count({ prefix: `${keys.lockName(name)}/`, ...call }),
  ]);
  return { name, kind, position, lag, types, isActive: contenders > 0, blocked };
}

async function readTrimFloor(kv: Kvorum, keys: LogKeys, call: CallOptions): Promise<string> {
  const entry = await kv.get(keys.settingsKey, call);
  return entry === undefined ? '' : parseLogSettings(entry).floor;
}

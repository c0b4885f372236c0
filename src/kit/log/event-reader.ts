// Reads the next page of events for a follower of an event log. At the same revision it reads
// the follower's cursor and the log's floor, the last position that retention has deleted.

import { KvorumError } from '../../base/errors.js';
import type { Entry } from '../../client/index.js';
import { checkStampNotInFuture, extractStamp } from '../common/stamps.js';
import { toCursorState, type CursorState } from './cursors.js';
import {
  parseLogSettings,
  parseCursor,
  parseEvent,
  type Cursor,
  type EventHeader,
  type EventRecord,
  type LogSettings,
} from './layout.js';
import type { LogStore } from './store.js';

export interface PageEvent {
  readonly position: string;
  readonly id: string;
  readonly type: string;
  /** `undefined` if the event is erased, being deleted or of a type that the cursor does not list; an error if its record is corrupt. */
  readonly record: EventRecord | KvorumError | undefined;
}

export interface EventPage {
  readonly state: CursorState<Cursor | undefined>;
  readonly events: readonly PageEvent[];
}

export interface PrefetchedPage {
  /** The cursor's `modRevision` when the events were read. */
  readonly cursorRevision: number;
  readonly events: readonly PageEvent[];
}

export class EventReader {
  readonly #store: LogStore;
  readonly #followerName: string;
  /** Where the next page is expected to start. Each read verifies it against the cursor. */
  #expectedPosition: string | undefined;
  /** How many events are expected to fit the size limit of a read. */
  #eventsPerRead = Infinity;

  constructor(store: LogStore, followerName: string) {
    this.#store = store;
    this.#followerName = followerName;
  }

  /** Saves a round trip when the caller knows where the cursor has moved. */
  expectCursorAt(position: string): void {
    if (position !== '') this.#expectedPosition = position;
  }

  async read(limit: number, signal: AbortSignal): Promise<EventPage> {
    for (;;) {
      const count = Math.min(limit, this.#eventsPerRead);
      try {
        const page = await this.#tryRead(count, signal);
        if (page === undefined) continue;
        this.#eventsPerRead += Math.ceil(this.#eventsPerRead / 8);
        return page;
      } catch (error) {
        // The page's revision was compacted between its two reads.
        if (KvorumError.is(error, 'COMPACTED') && !('floor' in error.details)) continue;
        if (!KvorumError.is(error, 'TOO_LARGE') || count === 1) throw error;
        this.#eventsPerRead = Math.floor(count / 2);
      }
    }
  }

  /**
   * Prefetches the events after `position`, before the cursor has moved there. Returns `undefined` instead of
   * failing, because the next `read` then reports the error.
   */
  async readAhead(position: string, limit: number, signal: AbortSignal): Promise<PrefetchedPage | undefined> {
    const { kv, keys } = this.#store;
    const range = { ...keys.eventRangeAfter(position), limit };
    const steps = [{ get: keys.cursorKey(this.#followerName) }, { get: keys.settingsKey }, { range }];
    try {
      const { results, revision } = await kv.txn({ success: steps }, { signal });
      const [cursor, aboutEntry] = results.map(({ entry }) => entry);
      const about = aboutEntry && parseLogSettings(aboutEntry);
      if (cursor === undefined || (about !== undefined && about.floor > position)) return undefined;
      const events = await this.#loadEventData(results[2]?.entries ?? [], parseCursor(cursor), about, revision, signal);
      return { cursorRevision: cursor.modRevision, events };
    } catch {
      return undefined;
    }
  }

  /** Returns `undefined` if the cursor was not where it was expected. */
  async #tryRead(limit: number, signal: AbortSignal): Promise<EventPage | undefined> {
    const { kv, keys } = this.#store;
    const key = keys.cursorKey(this.#followerName);
    const expected = this.#expectedPosition;
    const rangeSteps = expected === undefined ? [] : [{ range: { ...keys.eventRangeAfter(expected), limit } }];
    const steps = [{ get: key }, { get: keys.settingsKey }, ...rangeSteps];
    const { results, revision } = await kv.txn({ success: steps }, { signal });
    const [cursorEntry, aboutEntry] = results.map(({ entry }) => entry);
    const state = toCursorState(key, cursorEntry, revision);
    const { cursor } = state;
    if (cursor === undefined || cursor.kind === 'forgotten') return { state, events: [] };
    const about = aboutEntry && parseLogSettings(aboutEntry);
    if (about !== undefined) this.#store.acceptSettings(about);
    this.#expectedPosition = this.#resolveStartPosition(cursor.position, about?.floor ?? '', revision);
    if (this.#expectedPosition !== expected) return undefined;
    return { state, events: await this.#loadEventData(results[2]?.entries ?? [], cursor, about, revision, signal) };
  }

  #resolveStartPosition(position: string, floor: string, revision: number): string {
    const what = `the follower ${this.#followerName} of the log ${this.#store.keys.prefix}`;
    checkStampNotInFuture(what, position, revision);
    if (position === '') return floor;
    if (position >= floor) return position;
    const message = `${what} is at ${position}, but events up to ${floor} were trimmed; forget it and follow under a new name`;
    throw new KvorumError('COMPACTED', message, { details: { position, floor } });
  }

  /**
   * Turns the log's entries into events. The entry of an event that was appended to a stream holds only a
   * header, so its data is fetched from that stream.
   */
  async #loadEventData(
    entries: readonly Entry[],
    { types }: Cursor,
    about: LogSettings | undefined,
    revision: number,
    signal: AbortSignal,
  ): Promise<PageEvent[]> {
    const { kv, keys } = this.#store;
    const parsed = entries.map((entry) => ({ position: extractStamp(entry.keyText), found: tryParseEvent(entry) }));
    const streamKeyOf = ({ type, stream, version = 0 }: EventHeader): string | undefined =>
      stream !== undefined && types.includes(type) ? keys.streamEventKey(stream, version) : undefined;
    const wanted = parsed.flatMap(({ found }) =>
      found instanceof KvorumError ? [] : (streamKeyOf(found.header) ?? []),
    );
    const stored = wanted.length === 0 ? [] : await kv.getMany(wanted, { revision, signal });
    let next = 0;
    return parsed.map(({ position, found }): PageEvent => {
      // A corrupt record has no id, so its position is what an operator passes to `skip`.
      if (found instanceof KvorumError) return { position, id: position, type: '', record: found };
      const { id, type } = found.header;
      if (!types.includes(type)) return { position, id, type, record: undefined };
      const keyText = streamKeyOf(found.header);
      const record =
        keyText === undefined ? found : tryParseEvent(stored[next++] ?? { keyText, value: new Uint8Array() });
      const isErased = !(record instanceof KvorumError) && record.header.erased === true;
      const isDeleted = isBeingDeleted(found.header, about);
      return { position, id, type, record: isErased || isDeleted ? undefined : record };
    });
  }
}

/** Early releases ignored the seal, and what they appended to a half-deleted stream is not deleted. */
function isBeingDeleted({ stream, version = 0 }: EventHeader, about: LogSettings | undefined): boolean {
  return about?.deleting !== undefined && stream === about.deleting.stream && version <= about.deleting.version;
}

function tryParseEvent(entry: Parameters<typeof parseEvent>[0]): EventRecord | KvorumError {
  try {
    return parseEvent(entry);
  } catch (error) {
    if (error instanceof KvorumError) return error;
    throw error;
  }
}

// Writes a node's events as rate-limited log lines. When a window's limit is exceeded, one more line at its
// end reports how many were omitted. Events are grouped by their declaration (log-messages.ts), never by their
// text. Each line carries its event kind for programs that parse logs.

import type { Clock, LogFields, Logger, Millis, TimerHandle, Timers } from '../../base/env.js';
import type { NodeEvent } from '../events.js';
import { logMessageFor, type LogMessage } from './log-messages.js';

interface RateLimit {
  readonly linesMax: number;
  readonly windowMs: Millis;
}

/** The limit per event kind. */
const limitPerKind: RateLimit = { linesMax: 20, windowMs: 10_000 };
/** The limit per event kind and source. */
const limitPerSource: RateLimit = { linesMax: 1, windowMs: 10_000 };
/** The limit per kind for events that anyone who can reach the port can trigger. */
const unauthenticatedRateLimit: RateLimit = { linesMax: 3, windowMs: 60_000 };
/**
 * The length limit for the message and each field of an event that anyone can trigger, because its text is
 * partly untrusted. The limit fits the reason, subject, issuer and expiry of a rejected certificate.
 */
const untrustedTextLengthMax = 220;
/** The number of sources tracked at once. Further sources share one window. */
const rateLimitedSourcesMax = 256;

/**
 * Maps each field name that every log line already has to the name used for an event field that would collide
 * with it.
 */
const reservedFieldRenames = new Map([
  ['level', 'eventLevel'],
  ['time', 'eventTime'],
  ['msg', 'eventMsg'],
  ['node', 'eventNode'],
  ['event', 'eventName'],
]);

interface RateLimitWindow {
  readonly name: string;
  readonly limit: RateLimit;
  readonly startedMs: Millis;
  writtenCount: number;
  omittedCount: number;
  /** The last omitted event. */
  lastOmittedEvent: NodeEvent | undefined;
  timer: TimerHandle;
}

export interface EventLogOptions {
  readonly logger: Logger;
  readonly clock: Clock;
  readonly timers: Timers;
}

export class EventLog {
  private readonly options: EventLogOptions;
  /** By kind, or by kind and source. */
  private readonly windowsByName = new Map<string, RateLimitWindow>();

  constructor(options: EventLogOptions) {
    this.options = options;
  }

  write(event: NodeEvent): void {
    const line = logMessageFor(event);
    if (line.conditionKey !== undefined) this.dropOutdatedSummaries(event, line.conditionKey);
    const window = this.windowFor(event, line);
    if (window.writtenCount < window.limit.linesMax) {
      window.writtenCount++;
      this.emit(event, line);
    } else {
      window.omittedCount++;
      window.lastOmittedEvent = event;
      if (window.omittedCount === 1) this.scheduleWindowEnd(window);
    }
  }

  /** Writes the summaries of all windows with omitted events. */
  close(): void {
    for (const window of this.windowsByName.values()) if (window.omittedCount > 0) this.endWindow(window);
  }

  /** The summary of an earlier state would be written after the line for the current one. */
  private dropOutdatedSummaries({ kind }: NodeEvent, conditionKey: string): void {
    for (const window of this.windowsByName.values()) {
      if (window.lastOmittedEvent === undefined || window.lastOmittedEvent.kind === kind) continue;
      if (logMessageFor(window.lastOmittedEvent).conditionKey === conditionKey) window.lastOmittedEvent = undefined;
    }
  }

  private windowFor(event: NodeEvent, line: LogMessage<NodeEvent>): RateLimitWindow {
    const nowMs = this.options.clock.nowMs();
    const source = line.isUnauthenticated === true ? undefined : line.rateLimitKey?.(event);
    let name: string = source === undefined ? event.kind : `${event.kind} ${source}`;
    let window = this.currentWindow(name, nowMs);
    if (window !== undefined) return window;
    if (source !== undefined && this.windowsByName.size >= rateLimitedSourcesMax) {
      for (const [other] of this.windowsByName) this.currentWindow(other, nowMs);
      if (this.windowsByName.size >= rateLimitedSourcesMax) {
        name = event.kind;
        window = this.currentWindow(name, nowMs);
        if (window !== undefined) return window;
      }
    }
    const limit =
      line.isUnauthenticated === true ? unauthenticatedRateLimit : source === undefined ? limitPerKind : limitPerSource;
    window = {
      name,
      limit,
      startedMs: nowMs,
      writtenCount: 0,
      omittedCount: 0,
      lastOmittedEvent: undefined,
      timer: undefined,
    };
    this.windowsByName.set(name, window);
    return window;
  }

  /** The window of that name, if it has not ended. */
  private currentWindow(name: string, nowMs: Millis): RateLimitWindow | undefined {
    const window = this.windowsByName.get(name);
    if (window === undefined || nowMs - window.startedMs < window.limit.windowMs) return window;
    this.endWindow(window);
    return undefined;
  }

  private scheduleWindowEnd(window: RateLimitWindow): void {
    const { startedMs, limit } = window;
    const leftMs = startedMs + limit.windowMs - this.options.clock.nowMs();
    window.timer = this.options.timers.set(Math.max(0, leftMs), () => this.endWindow(window));
  }

  private endWindow({ name, omittedCount, lastOmittedEvent, limit, timer }: RateLimitWindow): void {
    this.windowsByName.delete(name);
    if (timer !== undefined) this.options.timers.clear(timer);
    if (lastOmittedEvent === undefined) return;
    const more = omittedCount.toLocaleString('en');
    const seconds = limit.windowMs / 1_000;
    this.emit(
      lastOmittedEvent,
      logMessageFor(lastOmittedEvent),
      omittedCount,
      `; ${more} more like this in the last ${seconds} s`,
    );
  }

  private emit(event: NodeEvent, line: LogMessage<NodeEvent>, omitted = 0, count = ''): void {
    const { kind, ...held } = event;
    const eventFields: LogFields = line.fields === undefined ? held : line.fields(event);
    const isUntrusted = line.isUnauthenticated === true;
    const fields: LogFields = {
      event: kind,
      ...renameReservedFields(isUntrusted ? truncateFields(eventFields) : eventFields),
    };
    const message = line.text(event);
    const text = `${isUntrusted ? truncate(message) : message}${count}`;
    this.options.logger[line.level](omitted === 0 ? fields : { ...fields, omitted }, text);
  }
}

/**
 * Renames event fields that collide with the standard fields of a line. Otherwise pino would write the name
 * twice, and a JSON parser would keep the wrong value.
 */
function renameReservedFields(fields: LogFields): LogFields {
  const entries = Object.entries(fields).map(([name, value]) => [reservedFieldRenames.get(name) ?? name, value]);
  return Object.fromEntries(entries) as LogFields;
}

function truncate(message: string): string {
  return message.length <= untrustedTextLengthMax ? message : `${message.slice(0, untrustedTextLengthMax)}…`;
}

function truncateFields(fields: LogFields): LogFields {
  const short = Object.entries(fields).map(([name, value]) => [
    name,
    typeof value === 'string' ? truncate(value) : value,
  ]);
  return Object.fromEntries(short) as LogFields;
}

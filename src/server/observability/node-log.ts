// Writes a node's events to standard error, and flushes them at shutdown or process exit so that the reason
// for stopping is not lost.

import type { Millis, EventReporter } from '../../base/env.js';
import type { NodeEvent } from '../events.js';
import { systemClock, systemTimers } from '../platform.js';
import { EventLog } from './event-log.js';
import { createLogger, type LogLevel } from './logger.js';
import { LogSink } from './log-sink.js';
import { openStandardError } from './standard-error.js';

/** How long shutdown waits for the log to be flushed. */
const shutdownFlushMs: Millis = 1_000;

export class NodeLog {
  readonly report: EventReporter<NodeEvent>;
  private readonly sink: LogSink;
  private readonly events: EventLog;
  private hasEnded = false;
  private readonly onExit = (): void => {
    this.events.close();
    this.sink.flushSync(shutdownFlushMs);
  };

  constructor(level: LogLevel, nodeId: string) {
    const world = { clock: systemClock, timers: systemTimers };
    this.report = (event) => {
      if (!this.hasEnded) this.events.write(event);
    };
    const onDrain = (lines: number): void => this.report({ kind: 'logLinesLost', lines });
    this.sink = new LogSink({ ...world, output: openStandardError(), onDrain });
    this.events = new EventLog({ ...world, logger: createLogger(level, nodeId, this.sink) });
    process.on('exit', this.onExit);
  }

  /** Lines dropped since the start because the buffer was full. */
  get lostLineCount(): number {
    return this.sink.lostLineCount;
  }

  /** Writes pending summaries and flushes, waiting at most `shutdownFlushMs`. */
  async end(): Promise<void> {
    this.events.close();
    await this.sink.flush(shutdownFlushMs);
    this.hasEnded = true;
    process.off('exit', this.onExit);
    this.sink.close();
  }
}

// Creates the node's pino logger, which writes one JSON line per event. Lines go to standard error through a
// non-blocking sink; standard output is reserved for data.

import { pino } from 'pino';
import type { Logger } from '../../base/env.js';
import type { LogSink } from './log-sink.js';

/** The lowest severity that is logged. `silent` logs nothing. */
export type LogLevel = 'debug' | 'info' | 'warn' | 'error' | 'silent';

/** A logger whose lines carry the node's id. */
export function createLogger(level: LogLevel, nodeId: string, sink: LogSink): Logger {
  return pino({ level, base: { node: nodeId } }, sink);
}

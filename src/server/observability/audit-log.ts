// Writes the audit log as JSON lines. It has its own bounded buffer, so that it neither blocks the node nor
// displaces the node's log. Records that do not fit are dropped and counted.

import type { Clock, Millis, Timers } from '../../base/env.js';
import type { AccessDecision, AccessObserver } from '../access/authorizer.js';
import { toAuditRecords, isAlwaysAudited, isAudited, type AuditLevel } from './audit-records.js';
import { LogSink, type LogOutput } from './log-sink.js';

export interface AuditLogOptions {
  readonly level: AuditLevel;
  readonly nodeId: string;
  readonly output: LogOutput;
  readonly clock: Clock;
  readonly timers: Timers;
}

/** How long shutdown waits for the buffer to be written. */
const shutdownFlushMs: Millis = 1_000;
/** Pino's numbers, so that tools for the node's log can read these lines too. */
const pinoLevels = { info: 30, warn: 40, error: 50 } as const;

export class AuditLog {
  readonly observer: AccessObserver;
  private readonly options: AuditLogOptions;
  private readonly sink: LogSink;

  constructor(options: AuditLogOptions) {
    const { level, output, clock, timers } = options;
    this.options = options;
    const onDrain = (records: number): void =>
      this.write(
        pinoLevels.warn,
        { event: 'auditRecordsLost', records, msg: `${records} audit records were dropped` },
        true,
      );
    this.sink = new LogSink({ output, clock, timers, onDrain });
    this.observer = Object.assign((decision: AccessDecision) => this.record(decision), {
      skipsAllowedDecisions: level !== 'all',
      skipsAppliedWrites: level === 'denied',
    });
  }

  /** Records dropped since the start. */
  get lostRecordCount(): number {
    return this.sink.lostLineCount;
  }

  async stop(): Promise<void> {
    await this.sink.flush(shutdownFlushMs);
    this.sink.close();
  }

  private record(decision: AccessDecision): void {
    if (!isAudited(decision, this.options.level)) return;
    const level = decision.outcome === 'denied' ? pinoLevels.warn : pinoLevels.info;
    for (const record of toAuditRecords(decision))
      this.write(level, { event: 'audit', ...record }, isAlwaysAudited(decision));
  }

  private write(level: number, fields: object, usesReserve: boolean): void {
    const { clock, nodeId: node } = this.options;
    // The sink reserves space for error lines. Records with `usesReserve` may use that space, so that a flood
    // of refusals cannot displace an access change.
    this.sink.lastLevel = usesReserve ? pinoLevels.error : level;
    this.sink.write(`${JSON.stringify({ level, time: Math.floor(clock.wallMs()), node, ...fields })}\n`);
  }
}

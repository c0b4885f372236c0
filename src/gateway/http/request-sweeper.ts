// Deletes the expired records of the HTTP API's `Idempotency-Key` header (see idempotency.ts). Only the
// leader does this, so that the nodes do not repeat each other's work. The records are not attached to
// leases, because the number of leases is limited and a restore revokes them.

import { prefixEnd, type ByteString } from '../../base/bytes.js';
import type { EventReporter, TimerHandle } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { nextKey } from '../../client/internal.js';
import type { NodeEvent } from '../../server/events.js';
import type { Backend, BackendCallOptions } from '../backend.js';
import { epochHour, idempotencyKeyPrefix } from './idempotency.js';

const checkIntervalMs = 5_000;
const sweepIntervalMs = 60_000;
/** Records are kept this much longer, for nodes whose clocks are behind the leader's. */
const clockSkewMs = 300_000;
/** Records per delete, so that no command delays other writes for long. */
const batchSize = 1_000;
const hourDirectoryPattern = new RegExp(`^${idempotencyKeyPrefix}[^/]+/(\\d+)/`);

/**
 * The sweeper's identity. No certificate or token yields this name. It needs only to read and delete the
 * records.
 */
const sweeperCallOptions: BackendCallOptions = { principal: { name: 'kvorum://system/requests' } };

export class IdempotencySweeper {
  private readonly backend: Backend;
  private readonly report: EventReporter<NodeEvent>;
  private timer: TimerHandle | undefined;
  private nextSweepAtMs = 0;
  private isStopped = false;

  constructor(backend: Backend, report: EventReporter<NodeEvent>) {
    this.report = report;
    this.backend = backend;
    this.scheduleSweepCheck();
  }

  stop(): void {
    this.isStopped = true;
    if (this.timer !== undefined) this.backend.env.timers.clear(this.timer);
    this.timer = undefined;
  }

  private get isLeader(): boolean {
    const cluster = this.isStopped ? undefined : this.backend.cluster();
    return cluster !== undefined && cluster.leaderId === cluster.nodeId;
  }

  private scheduleSweepCheck(): void {
    if (!this.isStopped) this.timer = this.backend.env.timers.set(checkIntervalMs, () => void this.sweepIfDue());
  }

  private async sweepIfDue(): Promise<void> {
    const { clock } = this.backend.env;
    this.timer = undefined;
    try {
      if (this.isLeader && clock.nowMs() >= this.nextSweepAtMs) {
        this.nextSweepAtMs = clock.nowMs() + sweepIntervalMs;
        await this.sweep(epochHour(clock.wallMs() - clockSkewMs) - 1);
      }
    } catch (error) {
      // The next sweep, here or on the next leader, continues the work.
      const isTransient = KvorumError.is(error) && (error.retryable || error.outcome === 'unknown');
      if (!isTransient && this.isLeader)
        this.report({ kind: 'httpRequestFailed', path: idempotencyKeyPrefix, error: String(error) });
    }
    this.scheduleSweepCheck();
  }

  /** Visits each user's hours with one seek each. */
  private async sweep(oldestKeptHour: number): Promise<void> {
    let start: ByteString | undefined = idempotencyKeyPrefix;
    while (start !== undefined && this.isLeader) {
      const [key] = await this.listKeysFrom(start, idempotencyKeyPrefix, 1);
      if (key === undefined) return;
      const [directory, hour] = hourDirectoryPattern.exec(key) ?? [];
      if (directory !== undefined && Number(hour) < oldestKeptHour) await this.deleteAll(directory);
      start = directory === undefined ? nextKey(key) : prefixEnd(directory);
    }
  }

  private async deleteAll(directory: ByteString): Promise<void> {
    for (let start = directory; this.isLeader;) {
      const last = (await this.listKeysFrom(start, directory, batchSize)).at(-1);
      const end = last === undefined ? undefined : nextKey(last);
      if (end === undefined) return;
      await this.backend.execute({ kind: 'write', operation: { kind: 'deleteRange', start, end } }, sweeperCallOptions);
      start = end;
    }
  }

  private async listKeysFrom(start: ByteString, prefix: ByteString, limit: number): Promise<ByteString[]> {
    if (!start.startsWith(prefix)) return [];
    const page = { start, end: prefixEnd(prefix), limit, reverse: false, keysOnly: true };
    const query = { kind: 'range', ...page, consistency: { kind: 'serializable' } } as const;
    return (await this.backend.query(query, sweeperCallOptions)).records.map(({ key }) => key);
  }
}

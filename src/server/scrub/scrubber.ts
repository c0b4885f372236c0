// Runs scrubs, which read and verify all of a node's stored data. Scrubs run in the background and on
// request, one at a time and at a bounded pace. Corruption found by a scrub stops the node once the cluster can
// spare it (pending-repair.ts). The next start repairs the node from its peers (lifecycle/repair.ts).

import type { Clock, Millis, EventReporter, TimerHandle, Timers } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { encodeScrubReport, type ScrubReport } from '../../wire/clients/scrubs.js';
import type { NodeConfig } from '../config/node-config.js';
import type { NodeEvent } from '../events.js';
import type { StreamSink, StreamSource, StreamTopic } from '../api/streams.js';
import type { Throttle } from './verify.js';

/**
 * The longest delay before the first scrub. The first scrub comes early because startup verifies only part of
 * a large store, and a node may never run for a whole scrub interval.
 */
const firstDelayMsMax: Millis = 600_000;
const retryDelayMs: Millis = 60_000;
/**
 * A scrub pauses this many times as long as it blocked the event loop, so it uses about 3% of the event
 * loop's time.
 */
const pauseToWorkRatio = 32;
/** Caps the pause, because a stall of the process may have been measured as scrub work. */
const pauseMsMax: Millis = 500;
const reportIntervalMs: Millis = 250;

export interface ScrubberOptions {
  readonly clock: Pick<Clock, 'nowMs'>;
  readonly timers: Pick<Timers, 'set' | 'clear'>;
  readonly report: EventReporter<NodeEvent>;
  readonly config: NodeConfig['scrub'];
  /** Returns a random number from 0 to 1, which spreads the scrubs of the members over time. */
  random(): number;
  /** Changes when the store and the log are replaced; `undefined` while the node is not a running member. */
  storageGeneration(): number | undefined;
  /** Runs `verifyData` on the store and the log in use. */
  verify(throttle: Throttle): Promise<KvorumError | undefined>;
  /** Receives the corruption. No further scrub is scheduled until `resume`. */
  fail(error: KvorumError): void;
}

export interface ScrubStats {
  readonly isRunning: boolean;
  /** The bytes verified since the process started. */
  readonly verifiedBytes: number;
  /** The time since the last complete scrub ended, or since the process started if none has. */
  readonly ageMs: Millis;
}

/** A client that waits for the result of a scrub. Only the newest report is kept for it. */
class Subscriber {
  readonly sink: StreamSink;
  private pendingReport: ScrubReport | undefined;

  constructor(sink: StreamSink) {
    this.sink = sink;
  }

  send(report: ScrubReport): void {
    this.pendingReport = report;
    this.sink.wake();
  }

  next(): Uint8Array | undefined {
    const report = this.pendingReport;
    if (report === undefined) return undefined;
    this.pendingReport = undefined;
    if (report.state === 'intact' || report.state === 'corrupt') this.sink.end('OK', '');
    return encodeScrubReport(report);
  }
}

export class Scrubber implements StreamTopic {
  private readonly options: ScrubberOptions;
  /** The subscribers of the running scrub; `undefined` when none is running. */
  private subscribers: Set<Subscriber> | undefined;
  /**
   * Subscribers that wait for the next scrub, since the running one may have passed a file that changed
   * before their request.
   */
  private readonly nextScrubSubscribers = new Set<Subscriber>();
  private scheduleTimer: TimerHandle | undefined;
  private pauseTimer: TimerHandle | undefined;
  private reportTimer: TimerHandle | undefined;
  private endPause: (() => void) | undefined;
  private isStopped = false;
  private currentScrubBytes = 0;
  private totalBytes = 0;
  private lastCompletedMs: Millis;

  constructor(options: ScrubberOptions) {
    this.options = options;
    this.lastCompletedMs = options.clock.nowMs();
  }

  /** 0 if background scrubs are off. */
  get intervalMs(): Millis {
    return this.options.config.intervalMs;
  }

  get stats(): ScrubStats {
    const ageMs = this.options.clock.nowMs() - this.lastCompletedMs;
    return { isRunning: this.subscribers !== undefined, verifiedBytes: this.totalBytes, ageMs };
  }

  start(): void {
    this.schedule((firstDelayMsMax * (1 + this.options.random())) / 2);
  }

  resume(): void {
    this.schedule(this.options.config.intervalMs);
  }

  stop(): void {
    this.isStopped = true;
    for (const timer of [this.scheduleTimer, this.pauseTimer, this.reportTimer]) this.clearTimer(timer);
    this.endPause?.();
  }

  /**
   * Handles a client's request for a scrub. Once started, the scrub continues even if the client disconnects.
   */
  open(argument: Uint8Array, out: StreamSink): StreamSource {
    if (argument.length > 0) throw new KvorumError('UNSUPPORTED', 'this node does not support scrub options');
    const subscriber = new Subscriber(out);
    this.nextScrubSubscribers.add(subscriber);
    if (this.subscribers === undefined) void this.run();
    this.sendProgress(subscriber);
    return {
      next: () => subscriber.next(),
      close: () => void (this.nextScrubSubscribers.delete(subscriber) || this.subscribers?.delete(subscriber)),
    };
  }

  private schedule(delayMs: Millis): void {
    const { timers, config } = this.options;
    if (config.intervalMs === 0 || this.isStopped) return;
    this.scheduleTimer = timers.set(Math.min(delayMs, config.intervalMs), () => {
      if (this.options.storageGeneration() === undefined) this.schedule(retryDelayMs);
      else void this.run();
    });
  }

  private async run(): Promise<void> {
    const { clock, config, report } = this.options;
    const subscribers = new Set(this.nextScrubSubscribers);
    this.nextScrubSubscribers.clear();
    this.subscribers = subscribers;
    this.currentScrubBytes = 0;
    this.clearTimer(this.scheduleTimer);
    this.reportPeriodically();
    const startedMs = clock.nowMs();
    let delayMs = config.intervalMs * (1 - this.options.random() / 10);
    try {
      const corruption = await this.verifyCurrentStorage(subscribers.size > 0);
      const verifiedBytes = this.currentScrubBytes;
      const state = corruption === undefined ? 'intact' : 'corrupt';
      const problem = corruption?.message ?? '';
      for (const subscriber of subscribers) subscriber.send({ state, verifiedBytes, problem });
      if (corruption !== undefined) return this.failNode(corruption);
      this.lastCompletedMs = clock.nowMs();
      report({ kind: 'scrubCompleted', verifiedBytes, durationMs: Math.round(this.lastCompletedMs - startedMs) });
    } catch (error) {
      if (this.isStopped) return;
      const { message } = error as Error;
      report({ kind: 'scrubInterrupted', error: message });
      for (const { sink } of subscribers) sink.end('UNAVAILABLE', `the scrub did not finish: ${message}`);
      delayMs = retryDelayMs;
    } finally {
      this.subscribers = undefined;
      this.clearTimer(this.reportTimer);
    }
    if (this.nextScrubSubscribers.size > 0) void this.run();
    else this.schedule(delayMs);
  }

  private failNode(corruption: KvorumError): void {
    const { message: problem } = corruption;
    for (const subscriber of this.nextScrubSubscribers)
      subscriber.send({ state: 'corrupt', verifiedBytes: 0, problem });
    this.options.report({ kind: 'scrubFoundCorruption', problem });
    this.options.fail(corruption);
  }

  /**
   * Verifies the store and log in use. A snapshot install removes their files, so the result counts only if
   * the same store and log are still in use at the end.
   */
  private async verifyCurrentStorage(isRequested: boolean): Promise<KvorumError | undefined> {
    const generation = this.options.storageGeneration();
    if (generation === undefined) throw new KvorumError('UNAVAILABLE', 'the node is not a running member');
    const checkCurrent = (): void => {
      if (!this.isStopped && this.options.storageGeneration() === generation) return;
      throw new KvorumError('UNAVAILABLE', 'the node stopped or installed a snapshot during the scrub; run it again');
    };
    this.options.report({ kind: 'scrubStarted', isRequested });
    const corruption = await this.options.verify(async (bytes, busyMs) => {
      checkCurrent();
      await this.throttle(bytes, busyMs);
      checkCurrent();
    });
    checkCurrent();
    return corruption;
  }

  private throttle(bytes: number, busyMs: number): Promise<void> {
    const { timers, config } = this.options;
    this.currentScrubBytes += bytes;
    this.totalBytes += bytes;
    const delayMs = Math.max((1_000 * bytes) / config.rateBytesMax, Math.min(pauseToWorkRatio * busyMs, pauseMsMax));
    return new Promise((resolve) => {
      this.endPause = resolve;
      this.pauseTimer = timers.set(delayMs, resolve);
    });
  }

  private reportPeriodically(): void {
    this.reportTimer = this.options.timers.set(reportIntervalMs, () => {
      for (const subscriber of [...(this.subscribers ?? []), ...this.nextScrubSubscribers])
        this.sendProgress(subscriber);
      this.reportPeriodically();
    });
  }

  private sendProgress(subscriber: Subscriber): void {
    const state = this.nextScrubSubscribers.has(subscriber) ? 'waiting' : 'running';
    subscriber.send({ state, verifiedBytes: this.currentScrubBytes, problem: '' });
  }

  private clearTimer(timer: TimerHandle | undefined): void {
    if (timer !== undefined) this.options.timers.clear(timer);
  }
}

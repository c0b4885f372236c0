// Detects a reconnect storm: more clients dial than the node can admit, so they give up and dial again, and the node
// spends its time on connections that are never used. This class only decides; the README describes the response.

import type { EventReporter } from '../base/env.js';
import type { TransportEvent } from './events.js';

export const stormCheckIntervalMs = 2_000;
/** This many abandoned connections within one interval begin a storm. */
export const stormAbandonedMin = 128;
/** An interval with fewer is calm, unless the kernel's queue stayed full. */
const calmAbandonedMax = 16;
const calmChecksToEnd = 2;
/**
 * Connections from a few addresses, of which hardly any is ever served, are a flood. A short accept queue would let it
 * crowd out other addresses, so the node returns to accepting everything, and to choosing by address.
 */
const floodAddressesMax = 16;
const floodAbandonedPerServed = 20;
const floodChecksToEnd = 3;
const checksSkippedAfterFlood = 15;

export interface ReconnectStormOptions {
  readonly report: EventReporter<TransportEvent>;
  readonly onChange: (isActive: boolean) => void;
  /** A number that rises while the node cannot empty the kernel's accept queue, and falls while it can. */
  readonly readAcceptPressure: () => number;
}

export class ReconnectStorm {
  isActive = false;
  private readonly options: ReconnectStormOptions;
  private interval = { abandoned: 0, served: 0, addresses: new Set<string>() };
  private totals = { abandoned: 0, served: 0 };
  private startedAtMs = 0;
  private lastAcceptPressure = 0;
  private calmCheckCount = 0;
  private floodCheckCount = 0;
  private checksToSkip = 0;
  private timer: NodeJS.Timeout | undefined;
  private isStopped = false;

  constructor(options: ReconnectStormOptions) {
    this.options = options;
  }

  /** A connection has got as far as its hello or its first request. */
  onServed(): void {
    if (this.timer !== undefined) this.interval.served++;
  }

  /** A connection that had sent something was closed before that, by either side. */
  onAbandoned(address: string): void {
    if (this.isStopped) return;
    const { interval } = this;
    interval.abandoned++;
    if (interval.addresses.size <= floodAddressesMax) interval.addresses.add(address);
    this.scheduleCheck();
    if (!this.isActive && this.checksToSkip === 0 && interval.abandoned >= stormAbandonedMin) this.begin();
  }

  stop(): void {
    this.isStopped = true;
    clearTimeout(this.timer);
  }

  private begin(): void {
    this.isActive = true;
    this.startedAtMs = performance.now();
    this.totals = { abandoned: 0, served: 0 };
    this.calmCheckCount = this.floodCheckCount = 0;
    this.options.onChange(true);
    this.options.report({ kind: 'reconnectStorm', abandoned: this.interval.abandoned });
  }

  private scheduleCheck(): void {
    this.timer ??= setTimeout(() => {
      this.timer = undefined;
      if (this.isActive) this.checkForEnd();
      else if (this.checksToSkip > 0) this.checksToSkip--;
      this.interval = { abandoned: 0, served: 0, addresses: new Set() };
      if (this.isActive || this.checksToSkip > 0) this.scheduleCheck();
    }, stormCheckIntervalMs).unref();
  }

  private checkForEnd(): void {
    const { abandoned, served, addresses } = this.interval;
    this.totals.abandoned += abandoned;
    this.totals.served += served;
    const pressure = this.options.readAcceptPressure();
    const isCalm = abandoned < calmAbandonedMax && pressure <= this.lastAcceptPressure;
    const isFlood = !isCalm && addresses.size <= floodAddressesMax && abandoned > floodAbandonedPerServed * served;
    this.lastAcceptPressure = pressure;
    this.calmCheckCount = isCalm ? this.calmCheckCount + 1 : 0;
    this.floodCheckCount = isFlood ? this.floodCheckCount + 1 : 0;
    if (this.floodCheckCount === floodChecksToEnd) this.checksToSkip = checksSkippedAfterFlood;
    else if (this.calmCheckCount < calmChecksToEnd) return;
    this.isActive = false;
    this.options.onChange(false);
    const durationMs = Math.round(performance.now() - this.startedAtMs);
    this.options.report({ kind: 'reconnectStormEnded', durationMs, ...this.totals, isFlood });
  }
}

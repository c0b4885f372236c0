// Ends a connection that sends far more resets, or frames that serve no request, than a real client does.
//
// Each of these frames costs constant time and no memory, so the allowances can be generous. Unused allowance
// accumulates for a minute: after a pause of the process, the frames of the whole pause are read at once.

import type { Millis } from '../base/env.js';
import { ConnectionError } from './protocol.js';

interface AllowanceRule {
  readonly initial: number;
  readonly perSecond: number;
  /** Names the frames in the error. */
  readonly subject: string;
}

/** Streams that either side resets (CVE-2023-44487, CVE-2019-9514, CVE-2025-8671). */
export const resetRule: AllowanceRule = { initial: 65_536, perSecond: 32_768, subject: 'stream resets' };
/** PING, SETTINGS, PRIORITY, WINDOW_UPDATE, empty and unknown frames (CVE-2019-9512, -9513, -9515, -9518). */
export const overheadRule: AllowanceRule = {
  initial: 10_000,
  perSecond: 1_000,
  subject: 'frames that serve no request',
};

const accumulatedSecondsMax = 60;

export class Allowance {
  private readonly rule: AllowanceRule;
  private remaining: number;
  private refilledAtMs: Millis;

  constructor(rule: AllowanceRule, nowMs: Millis) {
    this.rule = rule;
    this.remaining = rule.initial;
    this.refilledAtMs = nowMs;
  }

  earn(count: number): void {
    this.remaining = Math.min(this.remaining + count, accumulatedSecondsMax * this.rule.perSecond);
  }

  /** Throws a `ConnectionError` if the allowance is used up. */
  spend(count: number, nowMs: Millis): void {
    const { subject, perSecond } = this.rule;
    this.earn(((nowMs - this.refilledAtMs) * perSecond) / 1_000);
    this.refilledAtMs = nowMs;
    this.remaining -= count;
    if (this.remaining >= 0) return;
    throw new ConnectionError('ENHANCE_YOUR_CALM', `too many ${subject}: the limit is ${perSecond} a second`);
  }
}

// Holds the state that all parts of one event log share, and checks the log's stored settings before its
// first use.

import { KvorumError } from '../../base/errors.js';
import type { Kvorum } from '../../client/index.js';
import { withoutFences } from '../../client/internal.js';
import { retryUntilResponse } from '../common/commit.js';
import { checkStampNotInFuture, extractStamp } from '../common/stamps.js';
import type { EventFormats } from './formats.js';
import { needsTrimming, parseLogSettings, type LogSettings, type LogKeys } from './layout.js';

export class LogStore {
  readonly kv: Kvorum;
  readonly keys: LogKeys;
  readonly formats: EventFormats;
  readonly keepMs: number | undefined;
  /** Whether the log had a retention when its settings were last read. */
  needsTrimming: boolean;
  #settingsReadAtMs: number;
  /**
   * The pending first attempts to register the followers that were started through this object.
   */
  readonly #pendingRegistrations = new Set<Promise<unknown>>();
  #writableCheck: Promise<void> | undefined;

  constructor(kv: Kvorum, keys: LogKeys, formats: EventFormats, keepMs: number | undefined) {
    this.kv = kv;
    this.keys = keys;
    this.formats = formats;
    this.keepMs = keepMs;
    this.needsTrimming = keepMs !== undefined;
    this.#settingsReadAtMs = kv.clock.nowMs();
  }

  /** Verifies `keepMs` and the newest position. It only reads, because a follower may lack write permission. */
  async checkSettingsAndPosition(signal?: AbortSignal): Promise<LogSettings | undefined> {
    const { kv, keys } = this;
    const entry = await kv.get(keys.settingsKey, { signal });
    const about = entry === undefined ? undefined : parseLogSettings(entry);
    if (about !== undefined) this.acceptSettings(about);
    const floor = about?.floor ?? '';
    const range = kv.range({ ...keys.eventRangeAfter(floor), reverse: true, limit: 1, keysOnly: true, signal });
    const [last] = await range.all();
    checkStampNotInFuture(
      `the log ${keys.prefix}`,
      last === undefined ? floor : extractStamp(last.keyText),
      range.revision ?? 0,
    );
    for (const stamp of [about?.scanned, about?.finishedFloor])
      checkStampNotInFuture(`the log ${keys.prefix}`, stamp ?? '', range.revision ?? 0);
    return about;
  }

  /** Reads the settings again if they are older than `ageMsMax`. The promise never rejects. */
  refreshSettings(ageMsMax: number): Promise<unknown> | undefined {
    const nowMs = this.kv.clock.nowMs();
    if (nowMs - this.#settingsReadAtMs < ageMsMax) return undefined;
    this.#settingsReadAtMs = nowMs;
    return this.checkSettingsAndPosition().catch(() => undefined);
  }

  /** Takes note of the stored settings. Throws INVALID_ARGUMENT if the log was created with another `keepMs`. */
  acceptSettings(about: LogSettings): void {
    const { keepMs } = about;
    this.needsTrimming = needsTrimming(about);
    this.#settingsReadAtMs = this.kv.clock.nowMs();
    if (keepMs === this.keepMs) return;
    const describe = (ms: number | undefined): string => (ms === undefined ? 'no keepMs' : `keepMs ${ms}`);
    const message = `the log ${this.keys.prefix} was created with ${describe(keepMs)}, but is opened with ${describe(this.keepMs)}; pass the same value, and change the retention with setRetention() or kvorum log retention`;
    throw new KvorumError('INVALID_ARGUMENT', message, { details: { keepMs } });
  }

  /**
   * Resolves once events may be written. It waits for this object's new followers, so that one with `from: 'now'`
   * receives what is published right after the call of `follow`.
   */
  ensureWritable(): Promise<unknown> {
    this.#writableCheck ??= withoutFences(() => this.createSettingsIfMissing()).catch((error: unknown) => {
      this.#writableCheck = undefined;
      // The caller's event has not been sent, so its outcome is `none` even if the write of the settings has
      // an unknown outcome.
      if (!KvorumError.is(error) || error.outcome === 'none') throw error;
      throw new KvorumError(error.code, `cannot open the log ${this.keys.prefix}`, { cause: error });
    });
    return this.#pendingRegistrations.size === 0
      ? this.#writableCheck
      : Promise.all([this.#writableCheck, ...this.#pendingRegistrations]);
  }

  /** `attempt` must not reject. */
  trackRegistration(attempt: Promise<unknown>): void {
    this.#pendingRegistrations.add(attempt);
    void attempt.then(() => this.#pendingRegistrations.delete(attempt));
  }

  /** Writes the log's `about` key unless it exists. */
  async createSettingsIfMissing(): Promise<void> {
    const { kv, keys, keepMs } = this;
    while ((await this.checkSettingsAndPosition()) === undefined) {
      const create = {
        compare: [{ key: keys.settingsKey, exists: false }],
        success: [{ put: keys.settingsKey, value: JSON.stringify({ keepMs, floor: '' } satisfies LogSettings) }],
      };
      if ((await retryUntilResponse(kv, () => kv.txn(create))).response.succeeded) return;
    }
  }
}

// The keys that the etcd watcher and the event streams follow: a small value every second, and bursts of
// large ones. Each write raises its key's version by one, so a reader notices every missed or repeated event.

import { randomBytes, randomInt } from 'node:crypto';
import { crc32 } from 'node:zlib';
import type { KvorumClient } from '../../../src/client/index.js';
import { mebibyte } from '../forms.js';
import type { Requirement } from '../requirements.js';
import { waitMsMax, type Rig } from '../rig.js';

export const feedPrefix = 'feed/';
export const tickKey = `${feedPrefix}tick`;
const largeKey = `${feedPrefix}large`;
const tickIntervalMs = 1_000;
const valuesPerBurst = 8;
const checksumLength = 10;
/** The average size of a burst. */
export const burstBytes = valuesPerBurst * 0.625 * mebibyte;

const checksumOf = (text: string): string => String(crc32(text)).padStart(checksumLength, '0');

export class Feed {
  /** The revision of each tick. A tick's value is its index. */
  readonly tickRevisions: number[] = [];
  private readonly rig: Rig;
  private readonly kv: KvorumClient;
  private largeCount = 0;
  private largeBytes = 0;

  constructor(rig: Rig, kv: KvorumClient) {
    this.rig = rig;
    this.kv = kv;
  }

  async run(stop: AbortSignal): Promise<void> {
    const { rig } = this;
    await Promise.all([
      rig.repeat(tickIntervalMs, stop, () => this.writeTick()),
      rig.repeat(rig.form.burstIntervalMs, stop, () => this.writeBurst()),
    ]);
    rig.confirm(
      'large values',
      `${this.largeCount} written and read back, ${Math.round(this.largeBytes / mebibyte)} MiB`,
    );
  }

  async writeTick(): Promise<void> {
    const { revision } = await this.rig.retry(() => this.kv.put(tickKey, String(this.tickRevisions.length)));
    this.tickRevisions.push(revision);
  }

  /** Writes enough for LevelDB to create a table. The last value has the largest size allowed. */
  async writeBurst(): Promise<void> {
    const { rig, kv } = this;
    for (let at = 1; at <= valuesPerBurst; at++) {
      const bytes = at === valuesPerBurst ? mebibyte : randomInt(mebibyte / 4, mebibyte);
      const body = randomBytes(bytes)
        .toString('base64', 0, Math.ceil(bytes * 0.75))
        .slice(0, bytes - checksumLength);
      const value = checksumOf(body) + body;
      const { revision } = await rig.retry(() => kv.put(largeKey, value));
      const entry = await rig.retry(() => kv.get(largeKey, { revision, readFrom: 'nearest' }));
      if (entry?.text() !== value) throw new Error(`${largeKey} has another value at revision ${revision}`);
      this.largeCount++;
      this.largeBytes += bytes;
    }
  }
}

export interface FeedEvent {
  readonly key: string;
  readonly value: string;
  readonly version: number;
  readonly revision: number;
}

/** Checks the events of one reader that started before the first write. */
export class FeedReader {
  /** The revision of the last event. */
  revision = 0;
  eventCount = 0;
  private readonly rig: Rig;
  private readonly requirement: Requirement;
  private readonly name: string;
  private readonly versionByKey = new Map<string, number>();
  private lastEventMs: number;

  constructor(rig: Rig, requirement: Requirement, name: string) {
    this.rig = rig;
    this.requirement = requirement;
    this.name = name;
    this.lastEventMs = rig.elapsedMs;
  }

  receive({ key, value, version, revision }: FeedEvent): void {
    const expected = (this.versionByKey.get(key) ?? 0) + 1;
    if (version !== expected) this.fail(`received version ${version} of ${key}, expected ${expected}`);
    if (revision <= this.revision) this.fail(`received revision ${revision} after ${this.revision}`);
    if (key === largeKey && !value.startsWith(checksumOf(value.slice(checksumLength))))
      this.fail(`received a corrupt value at revision ${revision}`);
    this.versionByKey.set(key, version);
    this.revision = revision;
    this.eventCount++;
    this.lastEventMs = this.rig.elapsedMs;
  }

  /** Resolves when the reader has the last event of the feed, which ends with `lastRevision`. */
  async untilComplete(lastRevision: Promise<number>, pauseMsMax = 0): Promise<void> {
    let last = Infinity;
    void lastRevision.then((revision) => (last = revision));
    while (this.revision < last) {
      const silenceMs = Math.round(this.rig.elapsedMs - this.lastEventMs);
      if (silenceMs > waitMsMax + pauseMsMax) this.fail(`received nothing for ${silenceMs} ms`);
      await this.rig.sleep(500);
    }
  }

  fail(message: string): void {
    this.rig.fail(this.requirement, `${this.name} ${message}`);
  }
}

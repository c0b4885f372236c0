// Keeps the target from expiring a key before the source does. A renewal changes no key, and the source's leases stand
// still while it is down, so no watch reports either. The mirror therefore rereads the source's leases, and writes a key
// again if its deadline has moved. It holds the names of these keys, which the source's lease table bounds.

import { fromByteString, toByteString, type ByteString } from '../base/bytes.js';
import type { Entry, RangeSelection } from '../client/index.js';
import { allowLargeValue } from '../client/keys/copied-value.js';
import type { LeaseId, Revision } from '../kv/commands.js';
import { splitIntoTransactions } from './backlog.js';
import { MirroredKeys, type MirroredKeysOptions, type MirrorWrite } from './mirrored-keys.js';
import { scanWithRetries, type MirrorSide } from './outages.js';

export interface DeadlinesOptions extends MirroredKeysOptions {
  readonly range: RangeSelection | undefined;
  /** The source revision of the newest step that was sent to the target. */
  sentRevision(): Revision;
  /** Sends a step at that revision, without an await in between. */
  write(writes: readonly MirrorWrite[]): Promise<void>;
}

interface SourceLease {
  readonly id: LeaseId;
  readonly keys: Set<ExpiringKey>;
  checkAtMs: number;
}

/** Each write of the key replaces this object. */
interface ExpiringKey {
  readonly name: ByteString;
  readonly lease: SourceLease;
  /** The target keeps the key at least until then. */
  expiresAtMs: number;
}

/** A lease is reread once half of its time left has passed, and at least this often. */
const checkIntervalMsMax = 60_000;
/** Two readings of one deadline differ by their latency. */
const toleranceMs = 1_000;
/** Every election delays the source's deadlines a little, which is not worth a write while a deadline is distant. */
const distantToleranceShare = 0.05;
/** This many values are read at once. */
const readKeysMax = 64;

export class TargetDeadlines {
  private readonly options: DeadlinesOptions;
  private readonly mirroredKeys: MirroredKeys;
  private readonly keysByName = new Map<ByteString, ExpiringKey>();
  private readonly leasesById = new Map<LeaseId, SourceLease>();

  constructor(options: DeadlinesOptions) {
    this.options = options;
    this.mirroredKeys = new MirroredKeys(options);
  }

  get isEmpty(): boolean {
    return this.keysByName.size === 0;
  }

  /** Call it for every step, in the order in which they are sent. */
  noteWrites(writes: readonly MirrorWrite[]): void {
    for (const write of writes) {
      const isExpiring = 'expiresAtMs' in write;
      if (!isExpiring && this.isEmpty) continue;
      const { put, delete: deleted } = write as { put?: Uint8Array; delete: Uint8Array };
      const name = toByteString(put ?? deleted);
      this.forget(name);
      if (isExpiring && write.sourceLeaseId !== undefined) this.track(name, write.sourceLeaseId, write.expiresAtMs);
    }
  }

  /** Finds the expiring keys that an earlier process has mirrored, including those that the target has since expired. */
  async load(): Promise<void> {
    const { retrier, range, signal } = this.options;
    const scan = (side: MirrorSide): ReturnType<MirroredKeys['scan']> =>
      this.mirroredKeys.scan(
        side,
        scanWithRetries(retrier, side, this.options[side], { ...range, keysOnly: true, signal }),
      );
    for await (const { entry, expiresAtMs } of scan('source')) {
      if (expiresAtMs === undefined) continue;
      const name = toByteString(entry.key);
      this.forget(name);
      this.track(name, entry.leaseId, -Infinity);
    }
    if (this.isEmpty) return;
    for await (const { entry, expiresAtMs = -Infinity } of scan('target')) {
      const key = this.keysByName.get(toByteString(entry.key));
      if (key !== undefined) key.expiresAtMs = expiresAtMs;
    }
  }

  /** Rereads the leases that are due. */
  async refreshDue(): Promise<void> {
    const nowMs = this.options.env.nowMs();
    await this.refresh([...this.leasesById.values().filter(({ checkAtMs }) => checkAtMs <= nowMs)], false);
  }

  /** Rereads all leases for a switch-over. No watch follows, so it also deletes the keys of those that were revoked. */
  async refreshAll(): Promise<void> {
    await this.refresh([...this.leasesById.values()], true);
  }

  private async refresh(leases: readonly SourceLease[], isFinal: boolean): Promise<void> {
    const named = leases.flatMap(({ id, keys: [key] }) => (key ? { leaseId: id, key: fromByteString(key.name) } : []));
    const deadlines = await this.mirroredKeys.readDeadlines('source', named);
    const nowMs = this.options.env.nowMs();
    const outdated: ExpiringKey[] = [];
    for (const lease of leases) {
      const deadlineMs = deadlines.get(lease.id);
      let earliestMs = deadlineMs ?? Infinity;
      for (const key of lease.keys) {
        const marginMs = Math.max(toleranceMs, isFinal ? 0 : distantToleranceShare * (key.expiresAtMs - nowMs));
        if (deadlineMs === undefined ? isFinal : deadlineMs > key.expiresAtMs + marginMs) outdated.push(key);
        else earliestMs = Math.min(earliestMs, key.expiresAtMs);
      }
      lease.checkAtMs = nextCheckMs(earliestMs, nowMs);
    }
    for (let at = 0; at < outdated.length; at += readKeysMax)
      await this.rewrite(outdated.slice(at, at + readKeysMax), deadlines);
  }

  private async rewrite(keys: readonly ExpiringKey[], deadlines: Map<LeaseId, number | undefined>): Promise<void> {
    const { source, retrier, signal } = this.options;
    const read = ({ name }: ExpiringKey): Promise<Entry | undefined> =>
      retrier.retry('source', () => source.get(fromByteString(name), { signal }));
    const entries = await Promise.all(keys.map(read));
    const writes = keys.flatMap((key, at): MirrorWrite[] => {
      const [entry, expiresAtMs] = [entries[at], deadlines.get(key.lease.id)];
      // A later write of the key brings its own deadline, whether it has been sent already or not.
      if (this.keysByName.get(key.name) !== key) return [];
      if (expiresAtMs === undefined) return entry === undefined ? [{ delete: fromByteString(key.name) }] : [];
      if (entry?.leaseId !== key.lease.id || entry.modRevision > this.options.sentRevision()) return [];
      return [{ put: entry.key, value: allowLargeValue(entry.value), expiresAtMs, sourceLeaseId: entry.leaseId }];
    });
    await Promise.all(splitIntoTransactions(writes).map((piece) => this.options.write(piece)));
  }

  private track(name: ByteString, id: LeaseId, expiresAtMs: number): void {
    const lease = this.leasesById.get(id) ?? { id, keys: new Set(), checkAtMs: Infinity };
    const key = { name, lease, expiresAtMs };
    lease.keys.add(key);
    lease.checkAtMs = Math.min(lease.checkAtMs, nextCheckMs(expiresAtMs, this.options.env.nowMs()));
    this.leasesById.set(id, lease);
    this.keysByName.set(name, key);
  }

  private forget(name: ByteString): void {
    const key = this.keysByName.get(name);
    if (key === undefined) return;
    this.keysByName.delete(name);
    key.lease.keys.delete(key);
    if (key.lease.keys.size === 0) this.leasesById.delete(key.lease.id);
  }
}

function nextCheckMs(expiresAtMs: number, nowMs: number): number {
  return nowMs + Math.min(checkIntervalMsMax, (expiresAtMs - nowMs) / 2);
}

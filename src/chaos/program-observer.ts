// Follows what the user's programs store during a chaos run, bypassing the proxies: it watches their keys for the
// report and the aimed kills, and lists their leases for the faults that outlast one.

import { fromByteString, prefixEnd } from '../base/bytes.js';
import { connect, KvorumError } from '../client/index.js';
import type { KvorumClient, RangeSelection, TlsOptions, Watch, WatchBatch } from '../client/index.js';
import { leaseTimes } from '../client/leases/lease-times.js';
import { omitUndefined } from '../client/calls/undefined-fields.js';
import { requestRecordsPrefix } from '../server/access/request-records.js';
import { abortableSleep, type RunClock } from './clock.js';
import { toTlsProvider } from './control.js';
import { formatKey, KeyHistoryRecorder, type KeyHistory } from './key-history.js';
import { ProgramActivity } from './program-activity.js';
import { ProgramLeases } from './program-leases.js';
import { WriteKinds, type ChangedKey } from './write-kinds.js';

export interface ProgramObserverOptions {
  /** The nodes' own addresses. */
  readonly endpoints: readonly string[];
  readonly tls: TlsOptions | undefined;
  /** The prefix of the built-in load's keys. */
  readonly loadKeyPrefix: string;
  readonly listsLeases: boolean;
  readonly clock: RunClock;
}

const leaseListIntervalMs = 150;
const leaseListTimeoutMs = 2_000;
/** The pause after a list grows by this much for each lease, so that long lists do not overload the leader. */
const pauseMsPerLease = 0.05;
const catchUpTimeoutMs = 5_000;
/** It lies outside the prefix of the built-in load, so the watch delivers it. */
const barrierKey = 'chaos/barrier';
const barrierPollMs = 1;
const compactionTimeoutMs = 5_000;

export class ProgramObserver {
  readonly leases = new ProgramLeases();
  readonly activity = new ProgramActivity();
  readonly kindsByMoment = { afterWrite: new WriteKinds(), beforeWrite: new WriteKinds() } as const;
  private readonly options: ProgramObserverOptions;
  private readonly recorder = new KeyHistoryRecorder();
  private readonly stopController = new AbortController();
  private listedLeaseIds = new Set<number>();
  private ttlLeaseIds = new Set<number>();
  /** The revision of the latest barrier that the watch has delivered. */
  private barrierRevision = 0;
  private client: KvorumClient | undefined;
  private watch: Watch | undefined;
  private loopsPromise: Promise<unknown> = Promise.resolve();

  constructor(options: ProgramObserverOptions) {
    this.options = options;
  }

  get history(): KeyHistory {
    return this.recorder.history;
  }

  async start(): Promise<void> {
    const { endpoints, tls, loadKeyPrefix, listsLeases } = this.options;
    const limits = { dialTimeoutMs: 1_000, reconnectMsMax: 200, pingAfterMs: 1_000, pongTimeoutMs: 1_000 };
    const client = await connect({ endpoints, tls: toTlsProvider(tls), endpointsOnly: true, lazy: true, limits });
    this.client = client;
    const ranges = rangesWithout([loadKeyPrefix, requestRecordsPrefix]);
    this.watch = client.watch({ ranges, startAfter: 0, readFrom: 'leader' });
    this.loopsPromise = Promise.all([this.followKeys(this.watch), listsLeases && this.pollLeases(client)]);
  }

  /** Waits until the history has every change up to `revision`, or notes that it may be incomplete. */
  async catchUp(revision: number | undefined, signal: AbortSignal): Promise<void> {
    const { clock } = this.options;
    const endNs = clock.nowNs() + catchUpTimeoutMs * 1e6;
    while (revision === undefined || (this.watch?.position?.revision ?? 0) < revision) {
      if (revision === undefined || signal.aborted || clock.nowNs() >= endNs) {
        this.recorder.addGap('The last changes before the end of the run may be missing.');
        return;
      }
      await abortableSleep(50, signal);
    }
  }

  /** Writes a key, and resolves with true once all earlier changes have been recorded, or with false after `timeoutMs`. */
  async barrier(timeoutMs: number): Promise<boolean> {
    const { clock } = this.options;
    const endNs = clock.nowNs() + timeoutMs * 1e6;
    const written = await ignoreFailure(this.client?.put(barrierKey, '', { timeoutMs }));
    if (written === undefined) return false;
    while (this.barrierRevision < written.revision && clock.nowNs() < endNs) await abortableSleep(barrierPollMs);
    return this.barrierRevision >= written.revision;
  }

  /** Compacts all history that has been recorded. Resolves with whether that has succeeded. */
  async compact(): Promise<boolean> {
    if (!(await this.barrier(compactionTimeoutMs))) return false;
    const options = { timeoutMs: compactionTimeoutMs };
    return (await ignoreFailure(this.client?.compact(this.barrierRevision, options).then(() => true))) === true;
  }

  /** Idempotent. */
  async stop(): Promise<void> {
    this.stopController.abort();
    await this.client?.close();
    await this.loopsPromise;
  }

  private async followKeys(watch: Watch): Promise<void> {
    try {
      for await (const batch of watch) this.recordBatch(batch);
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
      if (!this.stopController.signal.aborted) this.recorder.addGap(`The history ends early: ${error.message}.`);
    }
  }

  private recordBatch({ kind, isFirst, reason, events }: WatchBatch): void {
    const atNs = this.options.clock.nowNs();
    if (kind === 'resync' && isFirst) {
      this.leases.onResync(atNs);
      this.recorder.addGap(
        reason === 'restored'
          ? 'The cluster was restored from a backup, which may have undone some of these changes.'
          : 'Some changes were compacted before they could be recorded.',
      );
    }
    const keysByRevision = new Map<number, ChangedKey[]>();
    for (const { key, keyText, revision, entry } of events) {
      if (keyText === barrierKey) {
        this.barrierRevision = revision;
        continue;
      }
      const leaseId = entry?.leaseId ?? 0;
      // The cluster deletes a key when its lease expires, so such a delete may be no program's write.
      const mayHaveExpired = entry === undefined && this.leases.hasLease(keyText);
      this.leases.onKeyChanged(keyText, leaseId, atNs);
      if (kind !== 'changes') continue;
      this.recorder.add({ atNs, revision, hasLease: leaseId !== 0 }, key, entry?.value);
      if (!this.activity.onKeyChanged(keyText, entry, atNs) || mayHaveExpired) continue;
      const keys = keysByRevision.get(revision) ?? [];
      keys.push({
        key: formatKey(key),
        action: entry === undefined ? 'delete' : entry.version === 1 ? 'create' : 'update',
      });
      keysByRevision.set(revision, keys);
    }
    for (const keys of keysByRevision.values())
      for (const kinds of Object.values(this.kindsByMoment)) kinds.onWrite(keys, atNs);
  }

  /** Finds out which of the listed leases implement the TTL of keys. Only new leases need a request. */
  private async classifyLeases(client: KvorumClient, ids: readonly number[]): Promise<void> {
    // The key matters only for ordinary leases.
    const key = this.options.loadKeyPrefix;
    const added = ids.filter((id) => !this.listedLeaseIds.has(id)).map((leaseId) => ({ leaseId, key }));
    const found = await client[leaseTimes]().readTtlLeases(added, { timeoutMs: leaseListTimeoutMs });
    this.ttlLeaseIds = new Set([
      ...ids.filter((id) => this.ttlLeaseIds.has(id)),
      ...found.map(({ leaseId }) => leaseId),
    ]);
    this.listedLeaseIds = new Set(ids);
  }

  private async pollLeases(client: KvorumClient): Promise<void> {
    const { clock } = this.options;
    const { signal } = this.stopController;
    while (!signal.aborted) {
      const requestedAtNs = clock.nowNs();
      let pauseMs = leaseListIntervalMs;
      try {
        const reports = await client.leases({ timeoutMs: leaseListTimeoutMs });
        await this.classifyLeases(
          client,
          reports.map(({ id }) => id),
        );
        this.leases.onLeasesListed(reports, requestedAtNs, clock.nowNs(), this.ttlLeaseIds);
        pauseMs += reports.length * pauseMsPerLease;
      } catch (error) {
        if (!KvorumError.is(error)) throw error;
      }
      await abortableSleep(pauseMs, signal);
    }
  }
}

/** Resolves with `undefined` if the cluster refuses the call or does not respond. */
async function ignoreFailure<Result>(call: Promise<Result> | undefined): Promise<Result | undefined> {
  try {
    return await call;
  } catch (error) {
    if (!KvorumError.is(error)) throw error;
    return undefined;
  }
}

/** The ranges of all keys that start with none of the prefixes, which must be ASCII and must not overlap. */
function rangesWithout(prefixes: readonly string[]): RangeSelection[] {
  const ranges: RangeSelection[] = [];
  let start: Uint8Array | undefined;
  for (const prefix of [...prefixes].sort()) {
    ranges.push(omitUndefined({ start, end: prefix }));
    start = fromByteString(prefixEnd(prefix) ?? prefix);
  }
  return [...ranges, omitUndefined({ start })];
}

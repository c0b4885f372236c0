// The watch workload of a chaos run: watches all keys of the run, and repeatedly resumes from its position
// with a new client, like a restarted process. It reports only events that it has read.

import {
  connect,
  KvorumError,
  type KvorumClient,
  type WatchBatch,
  type TlsOptions,
  type WatchPosition,
} from '../../client/index.js';
import type { Prng } from '../../base/prng.js';
import { toTlsProvider } from '../control.js';
import { abortableSleep, type RunClock } from '../clock.js';
import type { WatcherRecord } from '../watch-check.js';

export interface WatcherSettings {
  readonly name: string;
  readonly endpoints: readonly string[];
  readonly tls: TlsOptions | undefined;
  readonly token?: string | undefined;
  /** The watched prefix. */
  readonly keyPrefix: string;
}

const clientLifetimeMsMax = 10_000;
/** How long the watcher waits for the remaining events when the load ends. */
const drainTimeoutMs = 8_000;
/** The pause before a retry when the cluster does not respond. */
const retryMs = 200;
const pollMs = 50;

export class RecordingWatcher {
  private readonly settings: WatcherSettings;
  private readonly prng: Prng;
  private readonly clock: RunClock;
  private readonly report: (record: WatcherRecord) => void;
  private position: WatchPosition | undefined;
  /** Every event up to this revision has been read. */
  private lastReadRevision = 0;

  constructor(
    settings: WatcherSettings,
    prng: Prng,
    context: { readonly clock: RunClock; report(record: WatcherRecord): void },
  ) {
    this.settings = settings;
    this.prng = prng;
    this.clock = context.clock;
    this.report = (record) => context.report(record);
  }

  /** Resolves after `stopping` once it has caught up, or immediately after `giveUp`. */
  async run(stopping: AbortSignal, giveUp: AbortSignal): Promise<void> {
    while (!stopping.aborted) {
      await this.withClient(async (client) => {
        this.position ??= await this.openWatch(client, stopping);
        const lifetime = AbortSignal.any([stopping, AbortSignal.timeout(this.prng.integer(1, clientLifetimeMsMax))]);
        await this.readEvents(client, lifetime);
      });
    }
    if (this.position === undefined) return;
    const last = AbortSignal.any([giveUp, AbortSignal.timeout(drainTimeoutMs)]);
    await this.withClient(async (client) => {
      const { revision } = await client.getWithRevision(this.settings.keyPrefix, { signal: last });
      await this.readEvents(client, last, revision);
    });
    this.report({ kind: 'ended', clientId: this.settings.name, revision: this.lastReadRevision });
  }

  /** Runs `use` with a new client. An error from the cluster ends only that client. */
  private async withClient(use: (client: KvorumClient) => Promise<void>): Promise<void> {
    const { endpoints, tls, token } = this.settings;
    const client = await connect({ endpoints, tls: toTlsProvider(tls), token, endpointsOnly: true, lazy: true });
    try {
      await use(client);
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
      await abortableSleep(retryMs);
    } finally {
      await client.close();
    }
  }

  private async openWatch(client: KvorumClient, signal: AbortSignal): Promise<WatchPosition> {
    const { name, keyPrefix } = this.settings;
    const { revision } = await client.getWithRevision(keyPrefix, { signal });
    this.lastReadRevision = revision;
    this.report({ kind: 'begun', clientId: name, revision });
    return { revision };
  }

  /** Reads until the signal is aborted or every event up to `through` has arrived. */
  private async readEvents(client: KvorumClient, signal: AbortSignal, through = Infinity): Promise<void> {
    const { keyPrefix: prefix } = this.settings;
    if (this.lastReadRevision >= through) return;
    const watch = client.watch({ prefix, startAfter: this.position, signal });
    // Poll the watch's status, because the latest revisions may belong to other keys and then produce no
    // event.
    const timer = setInterval(() => {
      if (watch.status.revision >= through) watch.close();
    }, pollMs);
    try {
      for await (const batch of watch) {
        // As in a crash, events that arrived but were not read are lost.
        if (signal.aborted) return;
        this.recordBatch(batch);
      }
      this.lastReadRevision = Math.max(this.lastReadRevision, through);
    } finally {
      clearInterval(timer);
    }
  }

  private recordBatch({ kind, revision, events, more, position }: WatchBatch): void {
    const clientId = this.settings.name;
    const atNs = this.clock.nowNs();
    this.position = position;
    if (!more) this.lastReadRevision = revision;
    if (kind === 'resync') {
      if (!more) this.report({ kind: 'gone', clientId, revision });
      return;
    }
    for (const { keyText: key, entry } of events) {
      this.report({ kind: 'change', clientId, revision, key, value: entry?.text() ?? null, atNs });
    }
  }
}

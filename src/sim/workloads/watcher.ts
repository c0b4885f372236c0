// A workload that watches keys with the production client's subscription and records what it receives. It
// reads immediately or in bursts, and can restart in a new process from its last read position.

import type { StreamReader } from '../../client/engine/streams.js';
import type { Entry } from '../../client/entry.js';
import type { WatchPosition } from '../../client/options.js';
import { parseWatchQuery } from '../../client/watch/arguments.js';
import { Subscription, type ReceivedBatch, type SubscriptionEngine } from '../../client/watch/subscription.js';
import type { WatchEvent } from '../../client/watch/types.js';
import type { Revision } from '../../kv/commands.js';
import type { ObservedRecord } from '../history/history.js';
import type { ObservedEvent, WatchSession, WatchObservation, WatchRecord } from '../history/watches.js';
import type { WatcherPlan } from '../plan/plan.js';
import type { CoveragePointName } from '../run/coverage.js';
import type { StartedClient } from '../world/client.js';
import type { VirtualProcess } from '../world/machine/process.js';
import type { Scheduler } from '../world/scheduler.js';

export interface WatcherContext {
  readonly scheduler: Scheduler;
  /** After this time watchers stop restarting and read immediately. */
  readonly healedAtMs: number;
  /** A new process on the same machine. */
  startClient(): StartedClient;
  /** The highest compacted revision that any node has applied. */
  compactedRevision(): Revision;
  countCoverage(mark: CoveragePointName): void;
}

export class Watcher {
  readonly record: WatchRecord;
  /** When the watch last advanced to a new highest revision. */
  lastAdvancedAtUs = 0;
  private readonly context: WatcherContext;
  private readonly plan: WatcherPlan;
  private client: StartedClient;
  private subscription: Subscription | undefined;
  private session: WatchSession | undefined;
  private unreadBatches: ReceivedBatch[] = [];
  /** The resume position; `undefined` until the watch's start is known. */
  private position: WatchPosition | undefined;
  private progressRevision: Revision = 0;
  /** The highest revision that the status has reported in any process. */
  private highestRevision: Revision = 0;
  private nodeId: string | undefined;

  /** The watch starts in the process of `client`, which other workloads share. */
  constructor(context: WatcherContext, name: string, plan: WatcherPlan, client: StartedClient) {
    const { prefix, from, previous, atMs, afterRevision } = plan;
    this.record = { name, prefix, from, previous, sessions: [] };
    this.context = context;
    this.plan = plan;
    this.client = client;
    if (from === 'place') this.position = { revision: afterRevision };
    context.scheduler.schedule(atMs * 1000, 'workload', client.process, () => this.open());
  }

  get process(): VirtualProcess {
    return this.client.process;
  }

  /** Whether the window allows only one unread payload, of any size. */
  get hasOneByteFlowWindow(): boolean {
    return this.plan.windowBytes === 1;
  }

  /** Whether everything through the revision has been read. */
  hasReadThrough(revision: Revision): boolean {
    return this.unreadBatches.length === 0 && (this.subscription?.status.revision ?? 0) >= revision;
  }

  /** Records the revision in the watch's status. Call after each event of its process. */
  recordStatusRevision(): void {
    const revision = this.subscription?.status.revision ?? 0;
    if (revision === this.progressRevision) return;
    this.progressRevision = revision;
    this.recordObservation({ kind: 'mark', revision });
    if (revision <= this.highestRevision) return;
    this.highestRevision = revision;
    this.lastAdvancedAtUs = this.context.scheduler.nowUs;
  }

  private open(): void {
    const { context, plan, position, client } = this;
    const { scheduler, healedAtMs } = context;
    const session: WatchSession = { openedAtUs: scheduler.nowUs, position, observations: [], readBatchCount: 0 };
    this.session = session;
    this.record.sessions.push(session);
    this.progressRevision = 0;
    const { prefix, previous, from, readsEveryMs, restartsEveryMs } = plan;
    const start = position === undefined ? { current: from === 'current' } : { startAfter: position };
    this.subscription = new Subscription(
      this.withPlannedFlowWindow(client),
      parseWatchQuery({ prefix, previous, ...start }),
      {
        onBatch: (arrived) => this.onBatch(arrived),
        onStart: (revision) => {
          this.recordObservation({ kind: 'began', revision });
          if (from === 'now') this.position ??= { revision };
        },
        onEnd: ({ code }) => this.recordObservation({ kind: 'ended', code }),
        onProgress: () => undefined,
        hasUnreadBatches: () => this.unreadBatches.length > 0,
      },
    );
    if (readsEveryMs > 0) this.readPeriodically(readsEveryMs, session);
    if (restartsEveryMs === 0 || scheduler.nowUs / 1000 + restartsEveryMs > healedAtMs) return;
    scheduler.schedule(restartsEveryMs * 1000, 'workload', client.process, () => this.restart());
  }

  /** Ends the process, dropping unread events, and resumes in a new one. */
  private restart(): void {
    const { subscription, client, context } = this;
    // With nothing unread, the watch may resume from the revision in its status.
    const reached = subscription?.status.revision ?? 0;
    if (this.unreadBatches.length === 0 && reached > (this.position?.revision ?? 0))
      this.position = { revision: reached };
    subscription?.close();
    this.unreadBatches = [];
    // The first process is shared, so it must keep running.
    if (this.record.sessions.length > 1) client.engine.close(() => client.process.kill());
    this.client = context.startClient();
    context.countCoverage('watch went on in another process');
    this.open();
  }

  private onBatch(arrived: ReceivedBatch): void {
    const { kind, revision, more, isFirst, reason, events } = arrived.batch;
    const batch = { kind, revision, more, isFirst, reason, events: events.map(toObservedEvent) };
    this.recordObservation({ kind: 'batch', batch, compactedRevision: this.context.compactedRevision() });
    if (reason === 'compacted' && isFirst) this.context.countCoverage('watch resynced');
    if (kind === 'changes' && more) this.context.countCoverage('watch told of a revision in parts');
    this.unreadBatches.push(arrived);
    const { scheduler, healedAtMs } = this.context;
    if (this.plan.readsEveryMs === 0 || scheduler.nowUs >= healedAtMs * 1000) this.read();
  }

  private read(): void {
    for (const { batch, bytes, sourceStream } of this.unreadBatches.splice(0)) {
      if (this.session !== undefined) this.session.readBatchCount++;
      this.position = batch.position;
      sourceStream.markConsumed(bytes);
    }
  }

  private readPeriodically(everyMs: number, session: WatchSession): void {
    this.context.scheduler.schedule(everyMs * 1000, 'workload', this.client.process, () => {
      if (this.session !== session) return;
      this.read();
      this.readPeriodically(everyMs, session);
    });
  }

  private recordObservation(note: WatchObservation): void {
    this.session?.observations.push(note);
  }

  /** Wraps the engine to use the plan's window size, so that watchers often fall behind. */
  private withPlannedFlowWindow({ engine }: StartedClient): SubscriptionEngine {
    return {
      get clusterId() {
        return engine.clusterId;
      },
      createTimer: (callback) => engine.createTimer(callback),
      nodes: () => engine.nodes(),
      nowMs: () => engine.nowMs(),
      sleepRandom: (msMin, msMax, done) => engine.sleepRandom(msMin, msMax, done),
      observeRevision: (revision) => engine.observeRevision(revision),
      openStream: (request, reader) => {
        const { windowBytes } = this.plan;
        const window = { ...request, creditBytes: windowBytes, creditBytesMax: windowBytes };
        const stream = engine.openStream(window, this.withRejectionRecording(reader));
        const { nodeId } = stream;
        if (nodeId !== undefined) {
          if (this.nodeId !== undefined && this.nodeId !== nodeId) this.context.countCoverage('watch moved');
          this.nodeId = nodeId;
        }
        return stream;
      },
    };
  }

  /** Records payloads that the client rejects. It would otherwise switch nodes silently and hide the bug. */
  private withRejectionRecording(reader: StreamReader): StreamReader {
    return {
      data: (payload) => {
        try {
          reader.data(payload);
        } catch (error) {
          this.recordObservation({ kind: 'refused', message: String(error) });
          throw error;
        }
      },
      onEnd: (error) => reader.onEnd(error),
    };
  }
}

const decoder = new TextDecoder();

function toObservedEvent({ key, revision, entry, previous }: WatchEvent): ObservedEvent {
  const name = decoder.decode(key);
  return {
    key: name,
    revision,
    entry: entry && toObservedRecord(entry),
    previous: previous && toObservedRecord(previous),
  };
}

function toObservedRecord({ keyText, value, modRevision, createRevision, version }: Entry): ObservedRecord {
  return { key: keyText, value: decoder.decode(value), modRevision, createRevision, version };
}

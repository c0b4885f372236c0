// Online backups. Each one streams a backup file from a single point-in-time view of the store, which
// contains everything committed before the backup was requested. The stream is paced by its reader, leaves at
// least half of the event loop to requests, and holds only a few pages of the store in memory.

import type { Millis, NodeEnv, TimerHandle } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { BackupEncoder } from '../../backup/encoder.js';
import type { BackupHeader } from '../../backup/header.js';
import { BackupStateReader, backupTablePrefixes } from '../../kv/backup/reader.js';
import type { SavedState } from '../../kv/backup/state.js';
import type { StateMachine } from '../../kv/state-machine.js';
import { decodeBackupRequest } from '../../wire/clients/backups.js';
import type { StreamSink, StreamSource, StreamTopic } from '../api/streams.js';
import type { ReplicaContext } from '../replica/context.js';
import type { ReadBarrier } from '../replica/read-barrier.js';
import type { StoreWriter } from '../replica/store-writer.js';

export interface BackupsContext extends Pick<ReplicaContext, 'nodeId' | 'bootstrap' | 'fail'> {
  readonly env: Pick<NodeEnv, 'clock' | 'timers'>;
  readonly stateMachine: Pick<StateMachine, 'appliedIndex' | 'durableAppliedIndex' | 'unthinnedSinceMs'>;
}

export interface BackupStoreWriter extends Pick<StoreWriter, 'flushSoon' | 'openView'> {
  /** Whether the garbage collector has yet to make up for an earlier backup. Default false. */
  delaysBackups?(): boolean;
}

/** The limit on concurrent backups. Each backup suspends the removal of compacted history. */
const concurrentBackupsMax = 2;
/** Frames that may be buffered while the next page is read. */
const readAheadFrames = 2;
const haltMessage = 'the node is stopping or replacing its data; restart the backup';

export class Backups implements StreamTopic {
  private readonly context: BackupsContext;
  private readonly readBarrier: Pick<ReadBarrier, 'await'>;
  private readonly writer: BackupStoreWriter;
  private readonly clusterName: string | undefined;
  private readonly openBackups = new Set<OpenBackup>();
  private isHalted = false;

  constructor(
    context: BackupsContext,
    readBarrier: Pick<ReadBarrier, 'await'>,
    writer: BackupStoreWriter,
    clusterName: string | undefined,
  ) {
    this.clusterName = clusterName;
    this.context = context;
    this.readBarrier = readBarrier;
    this.writer = writer;
  }

  /** Throws `UNAVAILABLE`, `OVERLOADED` or `NO_SPACE` if no backup can start now, and `PROTOCOL` for a malformed request. */
  open(argument: Uint8Array, out: StreamSink): StreamSource {
    // A client would take a silent stream for a hung node, so it retries instead.
    if (this.writer.delaysBackups?.() === true) {
      const message = 'this node must first delete the history that has piled up during the last backup; retry';
      throw new KvorumError('NO_SPACE', message);
    }
    return this.openOrWait(argument, out);
  }

  /** Like `open`, but the backup waits for the garbage collector if it must. */
  openOrWait(argument: Uint8Array, out: StreamSink): StreamSource {
    const { currentOnly } = decodeBackupRequest(argument);
    if (this.isHalted) throw new KvorumError('UNAVAILABLE', haltMessage);
    if (this.openBackups.size >= concurrentBackupsMax) {
      const message = `this node is already serving ${concurrentBackupsMax} backups, its limit; try another node, or wait`;
      throw new KvorumError('OVERLOADED', message, { details: { backupsMax: concurrentBackupsMax } });
    }
    const clusterName = this.clusterName ?? null;
    const backup = new OpenBackup(this.context, this.writer, { currentOnly, clusterName }, out, () =>
      this.openBackups.delete(backup),
    );
    this.openBackups.add(backup);
    backup.startAfterBarrier(this.readBarrier);
    return backup;
  }

  /** Called when the store's durable applied index has advanced. */
  onStoreWritten(): void {
    for (const backup of this.openBackups) backup.onStoreWritten();
  }

  /** Fails all backups, because the replica is stopping and its store will be closed. */
  halt(): void {
    this.isHalted = true;
    for (const backup of this.openBackups) backup.fail(new KvorumError('UNAVAILABLE', haltMessage));
  }
}

interface BackupOptions {
  readonly currentOnly: boolean;
  /** The cluster name. */
  readonly clusterName: string | null;
}

class OpenBackup implements StreamSource {
  private readonly context: BackupsContext;
  private readonly writer: BackupStoreWriter;
  private readonly options: BackupOptions;
  private readonly sink: StreamSink;
  private readonly onClosed: () => void;
  private readonly encoder = new BackupEncoder();
  /** The read barrier covers the writes up to this time. A node that lags reads its store much later. */
  private readonly requestedMs: number;
  private cancelReadBarrier: () => void = () => undefined;
  /** The index that must be durable before the store is read. Set only while the backup waits for it. */
  private awaitedDurableIndex: number | undefined;
  private reader: BackupStateReader | undefined;
  /** Frames that the stream has not pulled yet. */
  private bufferedFrames: Uint8Array[] = [];
  /** `busy`: a page is being read, or the backup is pausing after one. */
  private state: 'starting' | 'busy' | 'idle' | 'atEnd' | 'done' = 'starting';
  private pauseTimer: TimerHandle | undefined;

  constructor(
    context: BackupsContext,
    writer: BackupStoreWriter,
    options: BackupOptions,
    sink: StreamSink,
    onClosed: () => void,
  ) {
    this.writer = writer;
    this.context = context;
    this.options = options;
    this.sink = sink;
    this.onClosed = onClosed;
    this.requestedMs = Math.floor(context.env.clock.wallMs());
  }

  /** Starts reading once the store contains everything committed before this call. */
  startAfterBarrier(readBarrier: Pick<ReadBarrier, 'await'>): void {
    this.cancelReadBarrier = readBarrier.await(() => {
      this.awaitedDurableIndex = this.context.stateMachine.appliedIndex;
      this.onStoreWritten();
      if (this.awaitedDurableIndex !== undefined) this.writer.flushSoon();
    });
  }

  next(): Uint8Array | undefined {
    const frame = this.bufferedFrames.shift();
    this.readNext();
    if (this.bufferedFrames.length === 0 && this.state === 'atEnd') this.sink.end('OK', '');
    return frame;
  }

  close(): void {
    this.state = 'done';
    this.cancelReadBarrier();
    if (this.pauseTimer !== undefined) this.context.env.timers.clear(this.pauseTimer);
    this.reader?.close();
    this.bufferedFrames = [];
    this.onClosed();
  }

  fail(error: KvorumError): void {
    this.sink.end(error.code, error.message);
  }

  onStoreWritten(): void {
    const { durableAppliedIndex } = this.context.stateMachine;
    if (this.awaitedDurableIndex === undefined || this.awaitedDurableIndex > durableAppliedIndex) return;
    if (this.writer.delaysBackups?.() === true) return;
    this.awaitedDurableIndex = undefined;
    this.beginReading();
  }

  private beginReading(): void {
    const reader = new BackupStateReader(this.writer.openView(backupTablePrefixes), this.options.currentOnly);
    this.reader = reader;
    reader.readState((error, state) => {
      if (this.state === 'done') return;
      if (state === undefined) return this.failRead(error);
      this.bufferedFrames.push(this.encoder.encodePreamble(this.buildHeader(state)));
      this.state = 'idle';
      this.sink.wake();
      this.readNext();
    });
  }

  private buildHeader(state: SavedState): BackupHeader {
    const { nodeId, bootstrap, env } = this.context;
    const { currentOnly, clusterName } = this.options;
    const { clusterId, earlierIds = [] } = bootstrap;
    // A member's store contains only committed entries.
    const source = { source: 'member', commitIndex: state.index, historyEndMs: this.requestedMs } as const;
    const savedMs = Math.round(env.clock.wallMs());
    const { unthinnedSinceMs } = this.context.stateMachine;
    return { clusterId, earlierIds, clusterName, nodeId, ...source, ...state, currentOnly, savedMs, unthinnedSinceMs };
  }

  /** Reads the next page while the previous one is being sent. */
  private readNext(): void {
    if (this.state !== 'idle' || this.bufferedFrames.length >= readAheadFrames) return;
    this.state = 'busy';
    this.reader?.next((error, part) => {
      if (this.state === 'done') return;
      if (error !== undefined) return this.failRead(error);
      const { clock } = this.context.env;
      const startedMs = clock.nowMs();
      if (part === undefined) {
        this.bufferedFrames.push(this.encoder.end());
        this.state = 'atEnd';
      } else {
        this.bufferedFrames.push(...this.encoder.encodePart(part));
        this.throttleAfterRead(clock.nowMs() - startedMs);
      }
      if (this.bufferedFrames.length > 0) this.sink.wake();
    });
  }

  /**
   * Pauses for twice the measured encoding time, since decoding the page took at least as long as encoding
   * it.
   */
  private throttleAfterRead(tookMs: Millis): void {
    this.pauseTimer = this.context.env.timers.set(2 * tookMs, () => {
      this.pauseTimer = undefined;
      this.state = 'idle';
      this.readNext();
    });
  }

  private failRead(error: Error | undefined): void {
    if (KvorumError.is(error, 'CORRUPT')) {
      this.context.fail(error);
      return;
    }
    this.fail(
      KvorumError.is(error)
        ? error
        : new KvorumError('DISK', error?.message ?? 'the reader stopped consuming the backup'),
    );
  }
}

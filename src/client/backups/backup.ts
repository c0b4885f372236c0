// Implements `kv.backup()`, which streams a backup file from a node. Until the first bytes arrive, a failure
// moves the request to another node, and silence adds a request to another node. After that the backup cannot resume
// elsewhere, because each node takes its own snapshot. The stream must never end without an error before the last
// frame has arrived.

import { FrameReader, type Frame } from '../../backup/frames.js';
import { decodeHeader, type BackupHeader } from '../../backup/header.js';
import { KvorumError } from '../../base/errors.js';
import { backupTopic, encodeBackupRequest } from '../../wire/clients/backups.js';
import { isNodeId, nodeIdRuleText } from '../../wire/node-id.js';
import { isAborted, cancelOnAbort, abortReason, stopListening } from '../calls/abort-signals.js';
import { checkBooleanOption, checkSignal, checkTimeout } from '../arguments.js';
import type { ClientEngine } from '../engine/engine.js';
import type { StreamHandle } from '../engine/streams.js';
import { retryActionFor } from '../engine/retry-policy.js';
import type { BackupOptions } from '../options.js';
import { doneResult, PendingReads } from '../watch/pending-reads.js';
import type { Backup } from './types.js';
import { VerifiedBackup } from './verified-backup.js';
import { defineInspectFields } from '../calls/printable.js';

/** The flow-control window: bytes in flight or unread. It may be exceeded by one frame. */
const flowControlWindowBytes = 4 * 1_048_576;
/** The size to which the window can grow while the reader keeps up with a distant node. */
const flowControlWindowBytesMax = 16 * 1_048_576;
const retryMsMax = 500;
/**
 * A node with a hung disk or without its peers accepts the request and sends nothing. Another node is asked after this
 * long, or sooner if the timeout is short. The first request stays open, because its node may only be busy.
 */
const hedgeDelayMsMax = 2_000;
/** Errors that concern only the node that returns them. */
const nodeErrorCodes: ReadonlySet<string> = new Set(['DISK', 'CORRUPT']);

/** The nodes on which a client's backups have broken off since its last complete one. The next backup asks them last. */
const interruptedNodesByEngine = new WeakMap<ClientEngine, ReadonlySet<string>>();

/** Resolves when the first bytes have arrived. Rejects as `Kvorum.backup` does. */
export function openBackup(
  engine: ClientEngine,
  { currentOnly, from, verify, timeoutMs, signal }: BackupOptions,
  defaultTimeoutMs: number,
): Promise<Backup> {
  const request: BackupRequest = {
    encodedArgument: encodeBackupRequest({ currentOnly: checkBooleanOption(currentOnly, 'currentOnly') }),
    sourceNodeId: checkNodeOption(from),
    idleTimeoutMs: checkTimeout(timeoutMs, defaultTimeoutMs),
    signal: checkSignal(signal),
  };
  const isVerified = verify === undefined || checkBooleanOption(verify, 'verify');
  return new Promise((resolve, reject) => {
    const opened = (backup: Backup): void => resolve(isVerified ? new VerifiedBackup(backup) : backup);
    new BackupDownload(engine, request, { resolve: opened, reject }).beginStream();
  });
}

function checkNodeOption(value: unknown): string | undefined {
  if (value === undefined || (typeof value === 'string' && isNodeId(value))) return value;
  throw new KvorumError('INVALID_ARGUMENT', `from must be the id of a node: ${nodeIdRuleText}`);
}

interface BackupRequest {
  readonly encodedArgument: Uint8Array;
  readonly sourceNodeId: string | undefined;
  readonly idleTimeoutMs: number;
  readonly signal: AbortSignal | undefined;
}

interface PendingOpen {
  readonly resolve: (backup: Backup) => void;
  readonly reject: (error: KvorumError) => void;
}

class BackupDownload implements Backup {
  readonly #engine: ClientEngine;
  readonly #request: BackupRequest;
  readonly #pendingReads: PendingReads<Uint8Array>;
  readonly #abortListener = { cancel: (cause: unknown): void => this.#end(abortedError(cause)) };
  /** Fires when no data has arrived within the timeout. */
  readonly #idleTimer: ReturnType<ClientEngine['createTimer']>;
  /** Set until the first bytes arrive. */
  #pendingOpen: PendingOpen | undefined;
  #header: BackupHeader | undefined;
  readonly #frames = new FrameReader();
  /** Fires when another node is to be asked. */
  readonly #hedgeTimer: ReturnType<ClientEngine['createTimer']>;
  /** The requests that have had no response, at most one per node. */
  readonly #silentStreams = new Set<StreamHandle>();
  /** The stream that sent data first. */
  #stream: StreamHandle | undefined;
  /** Received but not yet read. */
  #payloads: Uint8Array[] = [];
  /** The error from the last node that was tried. */
  #lastRejection: KvorumError | undefined;
  readonly #avoidedNodes: Set<string>;
  /** Nodes that have returned one of `nodeErrorCodes`. */
  readonly #unableNodes = new Set<string>();
  #isEnded = false;

  constructor(engine: ClientEngine, request: BackupRequest, opening: PendingOpen) {
    this.#engine = engine;
    this.#request = request;
    this.#pendingReads = new PendingReads(engine);
    this.#pendingOpen = opening;
    this.#idleTimer = engine.createTimer(() => this.#checkIdleTimeout());
    this.#hedgeTimer = engine.createTimer(() => this.#open());
    this.#avoidedNodes = new Set(interruptedNodesByEngine.get(engine));
  }

  get header(): BackupHeader {
    return this.#header as BackupHeader;
  }

  beginStream(): void {
    const { signal } = this.#request;
    if (signal !== undefined) cancelOnAbort(signal, this.#abortListener);
    this.#engine.beginCallerWait();
    this.#resetIdleTimeout();
    if (isAborted(signal)) this.#end(abortedError(abortReason(signal)));
    else this.#open();
  }

  next(): Promise<IteratorResult<Uint8Array, undefined>> {
    const payload = this.#payloads.shift();
    if (payload !== undefined) {
      this.#stream?.markConsumed(payload.length);
      return Promise.resolve({ done: false, value: payload });
    }
    if (!this.#isEnded) this.#resetIdleTimeout();
    return this.#pendingReads.wait();
  }

  return(): Promise<IteratorResult<Uint8Array, undefined>> {
    this.close();
    return Promise.resolve(doneResult);
  }

  close(): void {
    this.#payloads = [];
    this.#end(undefined);
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.return();
  }

  // ---- before the first bytes

  get #silentNodeIds(): string[] {
    return [...this.#silentStreams].flatMap(({ nodeId }) => nodeId ?? []);
  }

  #open(): void {
    if (this.#isEnded || this.#stream !== undefined) return;
    const { encodedArgument, sourceNodeId, idleTimeoutMs } = this.#request;
    const others = this.#engine.nodes().flatMap(({ nodeId }) => nodeId ?? []);
    const silentNodeIds = this.#silentNodeIds;
    if (sourceNodeId === undefined) {
      this.#hedgeTimer.set(
        this.#engine.nowMs() + Math.min(hedgeDelayMsMax, idleTimeoutMs / Math.max(4, others.length)),
      );
      if (others.length > 0 && others.every((nodeId) => silentNodeIds.includes(nodeId))) return;
    }
    const avoidedNodes = new Set(
      sourceNodeId === undefined
        ? [...this.#avoidedNodes, ...silentNodeIds]
        : others.filter((nodeId) => nodeId !== sourceNodeId),
    );
    const stream = this.#engine.openStream(
      {
        topic: backupTopic,
        argument: encodedArgument,
        creditBytes: flowControlWindowBytes,
        creditBytesMax: flowControlWindowBytesMax,
        prefersFollower: true,
        avoidedNodes,
      },
      {
        data: (payload) => {
          if (this.#silentStreams.delete(stream)) {
            this.#stream = stream;
            this.#closeSilentStreams();
          }
          if (this.#stream === stream) this.#receive(payload, stream);
        },
        onEnd: (error) => {
          if (this.#stream === stream) this.#onEnd(error);
          else if (this.#silentStreams.delete(stream)) this.#onRejected(stream.nodeId, error);
        },
      },
    );
    const { nodeId } = stream;
    if (nodeId === undefined || ((sourceNodeId ?? nodeId) === nodeId && !silentNodeIds.includes(nodeId))) {
      this.#silentStreams.add(stream);
      return;
    }
    stream.close();
    // Every reachable node has been tried, so the next request starts another round.
    if (sourceNodeId === undefined) return this.#avoidedNodes.clear();
    const known = others.length === 0 ? 'no nodes are known yet' : `the known nodes are ${others.join(', ')}`;
    this.#retry(new KvorumError('UNAVAILABLE', `node ${sourceNodeId} is not connected; ${known}`));
  }

  /** Handles a stream that ended without data: fails the backup, or tries another node. */
  #onRejected(
    nodeId: string | undefined,
    error = new KvorumError('UNAVAILABLE', 'the node ended the backup without sending data'),
  ): void {
    const isNodeError = nodeErrorCodes.has(error.code);
    if (isNodeError && nodeId !== undefined) this.#unableNodes.add(nodeId);
    const hasOther = this.#engine.nodes().some((node) => !this.#unableNodes.has(node.nodeId ?? ''));
    const mayRetry = isNodeError && hasOther && this.#request.sourceNodeId === undefined;
    // The node is working off what the last backup has left, which can take longer than the timeout.
    if (error.code === 'NO_SPACE') this.#resetIdleTimeout();
    else if (retryActionFor(error.code, false, false) === 'fail' && !mayRetry) {
      this.#end(error);
      return;
    }
    // Once every node has been tried, start another round.
    if (this.#avoidedNodes.size + 1 >= this.#engine.nodes().length) this.#avoidedNodes.clear();
    if (nodeId !== undefined) this.#avoidedNodes.add(nodeId);
    // If no node was reachable, drop this error. The final timeout error describes every connection,
    // which is more useful.
    this.#retry(nodeId === undefined ? undefined : error);
  }

  #retry(lastRejection: KvorumError | undefined): void {
    this.#lastRejection = lastRejection;
    this.#hedgeTimer.clear();
    this.#engine.sleepRandom(0, retryMsMax, () => this.#open());
  }

  #closeSilentStreams(): void {
    this.#hedgeTimer.clear();
    for (const stream of this.#silentStreams) stream.close();
    this.#silentStreams.clear();
  }

  // ---- receiving

  #receive(payload: Uint8Array, stream: StreamHandle): void {
    try {
      let first: Frame | undefined;
      for (const frame of this.#frames.push(payload)) first ??= frame;
      if (this.#header === undefined) this.#onFirstFrame(first);
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
      this.#end(error);
      return;
    }
    if (this.#pendingReads.isWaiting) {
      this.#idleTimer.clear();
      stream.markConsumed(payload.length);
      this.#pendingReads.deliver(payload);
    } else {
      this.#payloads.push(payload);
    }
  }

  #onFirstFrame(first: Frame | undefined): void {
    const header = first === undefined ? 'its header is incomplete' : decodeHeader(first.body);
    if (typeof header === 'string') throw new KvorumError('PROTOCOL', `the node sent an invalid backup: ${header}`);
    this.#header = header;
    this.#engine.endCallerWait();
    this.#pendingOpen?.resolve(this);
    this.#pendingOpen = undefined;
    this.#idleTimer.clear();
  }

  #onEnd(error: KvorumError | undefined): void {
    const why = error ?? this.#truncationError();
    if (why === undefined) interruptedNodesByEngine.delete(this.#engine);
    const lost = `the backup was interrupted: ${why?.message}; discard the partial data and start a new backup`;
    this.#end(why === undefined ? undefined : new KvorumError(why.code, lost, { cause: why }));
  }

  /** Returns an error if the stream has ended before the end of the file. */
  #truncationError(): KvorumError | undefined {
    try {
      this.#frames.end();
      return undefined;
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
      return error;
    }
  }

  /** Restarts the inactivity timeout. */
  #resetIdleTimeout(): void {
    this.#idleTimer.set(this.#engine.nowMs() + this.#request.idleTimeoutMs);
  }

  #checkIdleTimeout(): void {
    const streams = [this.#stream, ...this.#silentStreams];
    const dueMs =
      Math.max(...streams.map((stream) => stream?.slowTransferAtMs ?? -Infinity)) + this.#request.idleTimeoutMs;
    if (dueMs > this.#engine.nowMs()) this.#idleTimer.set(dueMs);
    else this.#end(this.#timeoutError());
  }

  #timeoutError(): KvorumError {
    const { idleTimeoutMs } = this.#request;
    const silentNodeIds = this.#header === undefined ? this.#silentNodeIds : [this.#header.nodeId];
    const reason = [
      ...silentNodeIds.map((nodeId) => `node ${nodeId} has the request but sends nothing`),
      this.#lastRejection?.message ?? this.#engine.describe(),
    ].join('; ');
    return new KvorumError('TIMEOUT', `no backup data arrived within ${idleTimeoutMs} ms: ${reason}`);
  }

  #end(error: KvorumError | undefined): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    const { signal } = this.#request;
    this.#idleTimer.clear();
    this.#closeSilentStreams();
    this.#stream?.close();
    if (signal !== undefined) stopListening(signal, this.#abortListener);
    if (this.#pendingOpen !== undefined) {
      this.#engine.endCallerWait();
      this.#pendingOpen.reject(error ?? new KvorumError('CLOSED', 'the backup was closed before it began'));
      this.#pendingOpen = undefined;
      return;
    }
    if (error !== undefined && error.code !== 'ABORTED') {
      interruptedNodesByEngine.set(this.#engine, new Set([...this.#avoidedNodes, this.header.nodeId]));
    }
    this.#pendingReads.end(error);
  }

  static {
    defineInspectFields(this.prototype, 'Backup', ({ header }) => ({ header }));
  }
}

function abortedError(cause: unknown): KvorumError {
  return new KvorumError('ABORTED', 'the backup was aborted', { cause });
}

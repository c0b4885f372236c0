// Finds the positions of contenders in the wait queues of locks, for the HTTP and etcd APIs. Keys do not sort by arrival, so
// that takes a scan of the whole queue. Its contenders share their scans, or a crowd would cost the
// square of its size.

import { KvorumError } from '../base/errors.js';
import type { KeyRecord, Revision } from '../kv/commands.js';
import type { Backend, Principal } from './backend.js';
import { gatewayPrincipal } from './context.js';
import { compareArrivals, PositionFinder, type Arrival, type LockPosition, type LockQueue } from './lock-positions.js';

const scanPageRecords = 2_000;
/** A page may wait behind the reads of many other clients. */
const pageTimeoutMs = 60_000;
/** Each contender then opens a watch or writes its key. */
const resultsPerTickMax = 64;
/** After a long scan for several contenders, the next waits this many times as long as it took, and so collects more of them. */
const pauseFactor = 3;
const pauseMsMin = 30;
const pauseMsMax = 250;
/** A scan for one contender is subject to its user's limits, so the others wait for it only this long. */
const singleScanWaitMsMax = 250;
/** How often a scan may be overtaken by compaction. */
const scanAttemptsMax = 8;

/** A linearizable read of the contender's key on this node. */
export interface ContenderRead {
  /** The caller must have checked that it may read the whole queue. */
  readonly principal: Principal;
  /** For each page of a scan that is not shared. */
  readonly timeoutMs?: number | undefined;
  readonly revision: Revision;
  readonly own: KeyRecord | undefined;
}

interface ScanRequest extends Arrival {
  readonly principal: Principal;
  readonly timeoutMs: number;
  readonly minRevision: Revision;
  readonly resolve: (position: LockPosition) => void;
  readonly reject: (error: unknown) => void;
}

/** The requests that wait for the next scan of each queue that is being scanned. */
const requestsByBackend = new WeakMap<Backend, Map<string, ScanRequest[]>>();

/** Returns the contender's position at the revision of its read or a later one. */
export function findLockPosition(
  backend: Backend,
  queue: LockQueue,
  { principal, timeoutMs = pageTimeoutMs, revision, own }: ContenderRead,
): Promise<LockPosition> {
  const arrival = { key: own?.key ?? '', createRevision: own?.createRevision ?? Infinity };
  const requestsByQueue = requestsByBackend.get(backend) ?? new Map<string, ScanRequest[]>();
  requestsByBackend.set(backend, requestsByQueue);
  return new Promise((resolve, reject) => {
    const id = `${queue.rules} ${queue.span.start}`;
    const requests = requestsByQueue.get(id) ?? [];
    requests.push({ ...arrival, principal, timeoutMs, minRevision: revision, resolve, reject });
    if (requestsByQueue.has(id)) return;
    requestsByQueue.set(id, requests);
    void serveRequests(backend, queue, requests, () => requestsByQueue.delete(id));
  });
}

async function serveRequests(
  backend: Backend,
  queue: LockQueue,
  requests: ScanRequest[],
  onIdle: () => void,
): Promise<void> {
  const { clock, timers } = backend.env;
  while (requests.length > 0) {
    const [batch, startMs] = [requests.splice(0).sort(compareArrivals), clock.nowMs()];
    if (batch.length === 1) {
      await serveSingleRequest(backend, queue, batch[0] as ScanRequest);
      continue;
    }
    const getPosition = await scanQueue(backend, queue, batch).catch((error: unknown) => ({ error }));
    const pauseMs = Math.min(pauseMsMax, Math.ceil(pauseFactor * (clock.nowMs() - startMs)));
    for (const [at, { resolve, reject }] of batch.entries()) {
      if ('error' in getPosition) reject(getPosition.error);
      else resolve(getPosition(at));
      if ((at + 1) % resultsPerTickMax === 0) await new Promise<void>((done) => timers.defer(done));
    }
    if (pauseMs >= pauseMsMin) await new Promise<void>((done) => timers.set(pauseMs, done));
  }
  onIdle();
}

/** Resolves when the next scan may start. */
function serveSingleRequest(backend: Backend, queue: LockQueue, request: ScanRequest): Promise<void> {
  const { timers } = backend.env;
  return new Promise((done) => {
    const timer = timers.set(singleScanWaitMsMax, done);
    void scanQueue(backend, queue, [request])
      .then((getPosition) => request.resolve(getPosition(0)), request.reject)
      .then(() => {
        timers.clear(timer);
        done();
      });
  });
}

async function scanQueue(
  backend: Backend,
  queue: LockQueue,
  batch: readonly ScanRequest[],
  attempt = 1,
): Promise<(index: number) => LockPosition> {
  const finder = new PositionFinder(queue, batch);
  // One user's token and limits must not decide for the others.
  const { principal, timeoutMs } =
    batch.length === 1 ? (batch[0] as ScanRequest) : { principal: gatewayPrincipal, timeoutMs: pageTimeoutMs };
  const query = {
    kind: 'range',
    end: queue.span.end,
    limit: scanPageRecords,
    reverse: false,
    keysOnly: queue.rules === 'etcd',
    consistency: { kind: 'serializable' },
    minRevision: batch.reduce((highest, { minRevision }) => Math.max(highest, minRevision), 0),
  } as const;
  try {
    for (let [start, revision] = [queue.span.start, 0]; ;) {
      const page = await backend.query({ ...query, start, revision }, { principal, timeoutMs });
      finder.add(page.records);
      revision ||= page.revision;
      const last = page.records.at(-1);
      if (!page.more || last === undefined) return finder.finish(revision);
      start = `${last.key}\0`;
    }
  } catch (error) {
    if (!KvorumError.is(error, 'COMPACTED') || attempt === scanAttemptsMax) throw error;
    return scanQueue(backend, queue, batch, attempt + 1);
  }
}

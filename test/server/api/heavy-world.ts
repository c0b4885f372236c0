// A node's request and read path over a real state machine, whose store counts what is read. The test
// controls time, ticks and store operations.

import type { OrderedStore } from '../../../src/kv/store.js';
import type { StateMachine } from '../../../src/kv/state-machine.js';
import { Reads } from '../../../src/server/api/reads.js';
import { Requests } from '../../../src/server/api/requests.js';
import { StatusRequests } from '../../../src/server/api/status-requests.js';
import { SessionLimiter } from '../../../src/server/api/session-limiter.js';
import { FreshnessClock } from '../../../src/server/replica/freshness-clock.js';
import type { LocalStatus } from '../../../src/wire/clients/status.js';
import { VirtualTime } from '../../fake-time.js';
import { FakeStore } from '../../kv/fake-store.js';
import { openMachine } from '../../kv/helpers.js';
import { createProposals } from './create-proposals.js';
import { buildAccessResponse } from '../../../src/server/access/queries.js';
import { errorResponse } from '../../../src/server/api/caller.js';
import { openAccess } from './open-access.js';

export class CountingStore extends FakeStore {
  bytesRead = 0;
  /** The largest single multi-key fetch. */
  bytesAtOnceMax = 0;
  fetches = 0;

  override getSync(key: string): Uint8Array | undefined {
    const value = super.getSync(key);
    this.bytesRead += value?.length ?? 0;
    return value;
  }

  override fetchMany(...[keys, done]: Parameters<OrderedStore['fetchMany']>): void {
    super.fetchMany(keys, (error, values) => {
      const bytes = values.reduce((sum, value) => sum + (value?.length ?? 0), 0);
      this.bytesRead += bytes;
      this.bytesAtOnceMax = Math.max(this.bytesAtOnceMax, bytes);
      this.fetches++;
      done(error, values);
    });
  }
}

export class HeavyWorld {
  readonly time = new VirtualTime();
  readonly store = new CountingStore();
  readonly machine: StateMachine;
  readonly reads: Reads;
  readonly requests: Requests;
  readonly statuses: StatusRequests;
  statusesMade = 0;
  raises = 0;
  private isWoken = false;
  private index = 0;

  constructor(cacheBytesMax?: number) {
    this.machine = openMachine(this.store, cacheBytesMax);
    const scheduleFlush = (): void => void (this.isWoken = true);
    this.reads = new Reads({
      access: {
        ...openAccess,
        query: (frame, principal) => buildAccessResponse(this.machine.access, frame, principal, 0, () => []),
      },
      stateMachine: this.machine,
      clock: this.time.clock,
      timers: this.time.timers,
      freshness: new FreshnessClock(this.time.clock),
      pendingReadsMax: 65_536,
      sliceMs: 2,
      firstRequestId: 0,
      requestReadIndex: (requestId) => {
        this.time.timers.defer(() => this.reads.confirmReads([{ requestId, readIndex: 0 }]));
      },
      holdsLeaderLease: () => false,
      scheduleFlush,
    });
    this.statuses = new StatusRequests({
      placement: () => ({ priority: 0, roundTrips: [] }),
      health: () => ({}) as never,
      status: () => this.makeStatus(),
      scheduleFlush,
    });
    this.requests = new Requests({
      access: openAccess,
      login: (caller, { requestId }) => caller.respond(errorResponse(requestId, 'DENIED', 'unknown user')),
      proposals: createProposals(),
      reads: this.reads,
      statusRequests: this.statuses,
      clock: this.time.clock,
      sessionLimiter: new SessionLimiter({ clock: this.time.clock, sessionsPerAddressPercent: 25 }),
      checkWrite: () => undefined,
      findSessionSlot: () => undefined,
      upgradeFormat: (caller, { requestId }) => {
        this.raises++;
        caller.respond({ kind: 'formatRaised', requestId, formatLevel: 1 });
      },
      handleMemberRequest: () => undefined,
      onCorruption: (error) => {
        throw error;
      },
      scheduleFlush,
    });
  }

  /** Applies the commands in one entry and writes everything to the store. */
  apply(...commands: Parameters<StateMachine['applyEntry']>[0]['commands']): void {
    const times = { clusterTimeMs: 0, wallTimeMs: 0 };
    this.machine.applyEntry({ index: ++this.index, term: 1, times, commands });
    this.settleStore();
  }

  settleStore(): void {
    const operations = this.machine.freeze();
    if (operations === undefined) return;
    this.store.writeBatch(operations, () => this.machine.onFlushCompleted());
    this.store.drain();
    this.store.bytesRead = 0;
  }

  /** Runs one tick: due timers, pending store operations, and the flush. */
  tick(): void {
    this.time.run(0);
    this.store.drain();
    if (!this.isWoken) return;
    this.isWoken = false;
    this.reads.flush();
    this.statuses.flush();
  }

  ticks(count: number): void {
    for (let round = 0; round < count; round++) this.tick();
  }

  private makeStatus(): LocalStatus {
    this.statusesMade++;
    const hash = '0'.repeat(16);
    return {
      clusterId: 'c',
      nodeId: 'n1',
      role: 'leader',
      state: 'running',
      leaderId: 'n1',
      term: 1,
      commitIndex: 1,
      appliedIndex: 1,
      revision: 1,
      stateHash: hash,
      stateHashIndex: 1,
      stateHashes: [],
      version: '1',
      pid: 1,
      dbBytes: 0,
      formatLevel: 1,
      formatLevelMax: 1,
      protocolMax: 1,
      difference: undefined,
      trouble: '',
      warnings: [],
      logBytes: 0,
    };
  }
}

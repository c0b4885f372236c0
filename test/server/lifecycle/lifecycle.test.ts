// The node lifecycle while store and log are replaced: a stop waits for the replacement, and a full disk
// delays it.

import { describe, expect, it } from 'vitest';
import type { DoneCallback } from '../../../src/base/env.js';
import { KvorumError } from '../../../src/base/errors.js';
import { termMax } from '../../../src/base/term-limit.js';
import { currentFormatSupport, type FormatSupport } from '../../../src/kv/format-level.js';
import { appliedKey } from '../../../src/kv/records/schema.js';
import type { ClosableStore } from '../../../src/kv/store.js';
import type { AppliedConfiguration } from '../../../src/kv/tables/configuration.js';
import { ClusterView } from '../../../src/server/cluster/cluster-view.js';
import { Lifecycle } from '../../../src/server/lifecycle/lifecycle.js';
import type { AuthenticatedPeer } from '../../../src/server/peers/local-identity.js';
import type { Peers } from '../../../src/server/peers/peers.js';
import { readClusterRecord, writeClusterRecord } from '../../../src/server/cluster/cluster-record.js';
import { StorageCalls } from '../../../src/server/resources/storage-calls.js';
import { ReadRoutes } from '../../../src/server/api/read-routes.js';
import { Services } from '../../../src/server/services.js';
import { AccessControlMarker } from '../../../src/storage/data-dir/access-marker.js';
import { initialCurrentFile } from '../../../src/storage/data-dir/current.js';
import { readCorruptionMarker, writeCorruptionMarker } from '../../../src/storage/data-dir/corruption-marker.js';
import type { SnapshotFrame } from '../../../src/wire/snapshots/frames.js';
import type { Member } from '../../../src/wire/clients/responses.js';
import { localVersions } from '../../../src/wire/versions.js';
import { hashChunk } from '../../../src/wire/snapshots/codec.js';
import { encodeCommand } from '../../../src/wire/commands/command-codec.js';
import { encodeEntryPayload } from '../../../src/wire/commands/entry-codec.js';
import { encodeMembers, initialMembers } from '../../../src/wire/commands/members.js';
import { findOpenStore } from '../../../src/server/lifecycle/state.js';
import { command, put } from '../../kv/helpers.js';
import { MemoryStores } from '../memory-stores.js';
import { FakeCaller } from '../api/websocket-world.js';
import { appliedAt, StorageBench } from './storage-world.js';

/** Stores whose list and open operations the test can delay. */
class HeldStores extends MemoryStores {
  holdsLists = false;
  holdsOpenings = false;
  readonly lists: (() => void)[] = [];
  readonly openings: (() => void)[] = [];

  override list(done: (error: Error | undefined, names: readonly string[]) => void): void {
    if (this.holdsLists) this.lists.push(() => super.list(done));
    else super.list(done);
  }

  override open(name: string, done: (error: Error | undefined, store: ClosableStore | undefined) => void): void {
    if (this.holdsOpenings) this.openings.push(() => super.open(name, done));
    else super.open(name, done);
  }
}

/** Member n1 of three, with all input supplied by the test. */
class Bench {
  readonly pair: StorageBench;
  readonly stores: HeldStores;
  readonly sent: SnapshotFrame[] = [];
  readonly failures: Error[] = [];
  readonly lifecycle: Lifecycle;
  /** The peers to dial, as of the last membership notification. */
  dialed: readonly Member[] = [];
  settled = 0;
  services: Services | undefined;

  constructor(software = currentFormatSupport, pair = StorageBench.fresh(1)) {
    this.pair = pair;
    pair.software = software;
    const { timers } = pair.world.options();
    this.stores = new HeldStores((callback) => timers.defer(callback));
    for (const [name, snapshot] of pair.stores.contents) this.stores.contents.set(name, snapshot);
    const { env, config } = pair.options;
    const nothing = (): void => undefined;
    const peers = {
      sendPings: nothing,
      sendCondition: nothing,
      isUp: () => false,
      peerRemoteHost: () => undefined,
      send: nothing,
      sendSnapshot: (_peer: string, frame: SnapshotFrame) => this.sent.push(frame) > 0,
      reconnectAll: nothing,
      closeInbound: nothing,
    };
    const view = new ClusterView('n1', pair.bootstrap.members);
    const clients = { closeAll: nothing, notifyLeader: nothing, resendHello: nothing };
    this.lifecycle = new Lifecycle({
      env,
      stores: this.stores,
      storageCalls: new StorageCalls({
        ...env,
        blockingCallClock: undefined,
        report: nothing,
        hungAfterMs: config.raft.diskHungMs,
      }),
      nodeId: 'n1',
      view,
      config,
      formatSupport: this.pair.options.formatSupport,
      version: '0.0.0',
      pid: 1,
      warnings: () => [],
      clients,
      peers: peers as unknown as Peers,
      createServices: (replica) =>
        (this.services = new Services(
          replica,
          {},
          new AccessControlMarker(replica.context.env.disk),
          new ReadRoutes(() => false),
        )),
      queueTokenlessJoiner: nothing,
      fail: (error) => this.failures.push(error),
      scheduleFlush: nothing,
      onMembersChanged: () => (this.dialed = view.otherMembers),
      runGuarded: (run) => {
        try {
          run();
        } catch (error) {
          this.failures.push(error as Error);
        }
      },
    });
  }

  open(): void {
    this.lifecycle.open(() => undefined);
    this.run();
  }

  run(): void {
    this.pair.world.run();
  }

  /** Authenticates node `nodeId`. */
  respond(nodeId: string): void {
    const peer = this.peer(nodeId);
    expect(this.lifecycle.checkPeer(peer)).toBeUndefined();
    this.lifecycle.onPeerAuthenticated(peer, false);
    this.run();
  }

  peer(nodeId: string): AuthenticatedPeer {
    const { formatLevelMax } = localVersions;
    const incarnation = nodeId.padEnd(32, '0');
    return { nodeId, formatLevelMax, formatLevel: 1, incarnation, currentTerm: 7, catchingUp: false };
  }

  /** n2 sends a snapshot of an empty history. `beforeEnd` runs before the snapshot is complete. */
  sendSnapshot(
    appliedIndex: number,
    appliedTerm: number,
    beforeEnd = (): void => undefined,
    members?: AppliedConfiguration,
  ): void {
    const receiver = this.lifecycle.stateIfRunning?.installer.receiver;
    const sendingId = 1;
    const offer = { sendingId, appliedIndex, appliedTerm, revision: 0, formatLevel: 1 };
    receiver?.receive('n2', { kind: 'snapshotOffer', ...offer });
    this.run();
    expect(this.sent.at(-1)?.kind).toBe('snapshotCursor');
    beforeEnd();
    const all = appliedAt(appliedIndex, appliedTerm, 1, members);
    const tables = all.filter(({ key }) => key !== appliedKey);
    const end = all.filter(({ key }) => key === appliedKey);
    const chunks = [{ part: 'tables', records: tables } as const, { part: 'end', records: end } as const];
    for (const [i, { part, records }] of chunks.entries()) {
      const hash = hashChunk(part, i + 1, records);
      receiver?.receive('n2', { kind: 'snapshotChunk', sendingId, sequence: i + 1, part, records, hash });
      this.run();
    }
    expect(this.sent.at(-1)).toMatchObject({ kind: 'snapshotResult', state: 'staged' });
  }

  settle(): void {
    this.lifecycle.drainStorageSwaps(() => this.settled++);
    this.run();
  }

  close(): void {
    let closed: Parameters<DoneCallback>[0] | 'no' = 'no';
    this.lifecycle.close((error) => (closed = error));
    this.run();
    expect(closed).toBeUndefined();
    expect(this.failures).toEqual([]);
  }
}

const release = (held: (() => void)[]): void => held.splice(0).forEach((run) => run());

describe('a node that stops during a snapshot install and the cleanup after a repair', () => {
  /** A member that was repaired, whose unused stores are still to be removed. */
  function repaired(): Bench {
    const bench = new Bench();
    writeCorruptionMarker(bench.pair.world.disk, { what: 'log', name: 'wal', message: 'bad' });
    bench.open();
    expect(bench.lifecycle.state.kind).toBe('recovering');
    bench.stores.holdsLists = true;
    bench.respond('n2');
    bench.respond('n3');
    expect(bench.lifecycle.state.kind).toBe('running');
    expect(bench.stores.lists).toHaveLength(1);
    return bench;
  }

  it('waits for the install if the cleanup finishes first', () => {
    const bench = repaired();
    bench.sendSnapshot(90, 8, () => (bench.stores.holdsOpenings = true));
    expect(bench.stores.openings).toHaveLength(1);
    bench.settle();
    release(bench.stores.lists);
    bench.run();
    expect(bench.settled).toBe(0);
    release(bench.stores.openings);
    bench.run();
    expect(bench.settled).toBe(0);
    release(bench.stores.lists);
    bench.run();
    expect(bench.lifecycle.state.currentFile.store).toBe('db-2');
    expect(bench.settled).toBe(1);
    bench.close();
  });

  it('waits for the cleanup if the install finishes first', () => {
    const bench = repaired();
    bench.sendSnapshot(90, 8);
    expect(bench.lifecycle.state.currentFile.store).toBe('db-2');
    const [ofRepair, ofInstall] = bench.stores.lists.splice(0);
    ofInstall?.();
    bench.run();
    bench.settle();
    expect(bench.settled).toBe(0);
    ofRepair?.();
    bench.run();
    expect(bench.settled).toBe(1);
    bench.close();
  });
});

it('a member dials the members of a snapshot at their current addresses', () => {
  const bench = new Bench();
  bench.open();
  const { members, ...others } = initialMembers(bench.pair.bootstrap);
  const moved = members.map((member) => ({ ...member, address: `${member.nodeId}:9`, isMoved: true }));
  const payload = new Uint8Array(encodeMembers({ ...others, members: moved }));
  bench.sendSnapshot(90, 8, undefined, { index: 80, payload });
  expect(bench.lifecycle.state.currentFile.store).toBe('db-2');
  expect(bench.dialed.map(({ address }) => address)).toEqual(['n2:9', 'n3:9']);
  bench.close();
});

it('a membership change closes no link before the output of the Raft core is processed', () => {
  const bench = new Bench();
  bench.open();
  const { replica } = bench.lifecycle.stateIfRunning ?? expect.unreachable();
  const payload = encodeMembers(initialMembers(bench.pair.bootstrap));
  replica.receive({
    kind: 'appendEntries',
    from: 'n2',
    to: 'n1',
    term: 5,
    prevLogIndex: 8,
    prevLogTerm: 3,
    entries: [{ index: 9, term: 5, kind: 'configuration', payload }],
    leaderCommit: 5,
  });
  expect(bench.dialed).toEqual([]);
  bench.run();
  expect(bench.dialed).toHaveLength(2);
  bench.close();
});

describe('a member whose log has a term that no peer accepts', () => {
  it('repairs the log from the others, and continues in their highest term', () => {
    const bench = new Bench(currentFormatSupport, StorageBench.fresh(1, undefined, termMax + 1));
    bench.open();
    expect(bench.lifecycle.state.kind).toBe('recovering');
    bench.respond('n2');
    bench.respond('n3');
    expect(bench.lifecycle.state.kind).toBe('running');
    expect(bench.lifecycle.stateIfRunning?.replica.raft.currentTerm).toBe(7);
    bench.close();
  });

  it('needs no repair up to the term limit', () => {
    const bench = new Bench(currentFormatSupport, StorageBench.fresh(1, undefined, termMax));
    bench.open();
    expect(bench.lifecycle.stateIfRunning?.replica.raft.currentTerm).toBe(termMax);
  });
});

describe('the data directory', () => {
  /** Commits a membership change as entry 9. */
  function change(bench: Bench): void {
    const { replica } = bench.lifecycle.stateIfRunning ?? expect.unreachable();
    const payload = encodeMembers(initialMembers(bench.pair.bootstrap));
    replica.receive({
      kind: 'appendEntries',
      from: 'n2',
      to: 'n1',
      term: 5,
      prevLogIndex: 8,
      prevLogTerm: 3,
      entries: [{ index: 9, term: 5, kind: 'configuration', payload }],
      leaderCommit: 9,
    });
    bench.run();
    expect(replica.raft.appliedIndex).toBe(9);
  }

  const recordOf = (bench: Bench) => readClusterRecord(bench.pair.world.disk);

  it('of a joined node records that permanently, so that a lost log is detected', () => {
    const bench = new Bench();
    // The state right after joining. The first start creates the log.
    writeClusterRecord(bench.pair.world.disk, { ...bench.pair.record, state: 'forming' });
    bench.open();
    expect(recordOf(bench)?.state).toBe('formed');
    change(bench);
    expect(recordOf(bench)).toMatchObject({ state: 'formed', members: { index: 9 } });
  });

  it('records the members of an installed store', () => {
    const bench = new Bench();
    const payload = new Uint8Array(encodeMembers(initialMembers(bench.pair.bootstrap)));
    bench.stores.contents.set('db', appliedAt(5, 2, 1, { index: 4, payload }));
    bench.open();
    expect(recordOf(bench)?.members).toEqual({ index: 4, payload });
  });

  it('records the members once the disk has space', () => {
    const bench = new Bench();
    bench.open();
    const { world } = bench.pair;
    world.disk.capacityBytes = 0;
    change(bench);
    expect([recordOf(bench)?.members, bench.failures]).toEqual([undefined, []]);
    world.disk.capacityBytes = Number.POSITIVE_INFINITY;
    world.advance(10_000);
    expect(recordOf(bench)?.members?.index).toBe(9);
  });
});

describe('a full disk', () => {
  it('delays a repair until there is space', () => {
    const bench = new Bench();
    const { world } = bench.pair;
    writeCorruptionMarker(world.disk, { what: 'log', name: 'wal', message: 'bad' });
    bench.open();
    world.disk.capacityBytes = 0;
    bench.respond('n2');
    bench.respond('n3');
    world.advance(25_000);
    expect(bench.lifecycle.state.kind).toBe('recovering');
    world.disk.capacityBytes = Number.POSITIVE_INFINITY;
    world.advance(10_000);
    expect(bench.lifecycle.state.kind).toBe('running');
    expect(bench.lifecycle.state.currentFile).toEqual({ store: 'db', log: 'wal-2', catchingUp: true });
    bench.settle();
    expect(bench.settled).toBe(1);
    bench.close();
  });

  it('aborts a snapshot and rejects new ones for a while, and the member keeps running', () => {
    const bench = new Bench();
    bench.open();
    const { world } = bench.pair;
    const replica = bench.lifecycle.stateIfRunning?.replica;
    bench.sendSnapshot(90, 8, () => (world.disk.capacityBytes = 0));
    expect(bench.lifecycle.state.currentFile.store).toBe('db');
    expect(replica?.isHalted).toBe(false);
    expect(bench.lifecycle.stateIfRunning?.replica).toBe(replica);
    world.disk.capacityBytes = Number.POSITIVE_INFINITY;
    const { receiver } = bench.lifecycle.stateIfRunning?.installer ?? expect.unreachable();
    receiver.receive('n2', {
      kind: 'snapshotOffer',
      sendingId: 2,
      appliedIndex: 91,
      appliedTerm: 8,
      revision: 0,
      formatLevel: 1,
    });
    expect(bench.sent.at(-1)).toMatchObject({ kind: 'snapshotResult', state: 'refused' });
    world.advance(10_000);
    bench.sendSnapshot(90, 8);
    expect(bench.lifecycle.state.currentFile.store).toBe('db-2');
    bench.settle();
    expect(bench.settled).toBe(1);
    bench.close();
  });
});

describe('a node whose software is below the level of the cluster', () => {
  const older: FormatSupport = { ...currentFormatSupport, formatLevelMax: 1 };
  const newer: FormatSupport = { ...currentFormatSupport, formatLevelMax: 2 };
  const formatErrors = (bench: Bench): unknown[] =>
    bench.failures.map((error) => (KvorumError.is(error) ? error.code : error.message));

  it('does not start on a store of a higher level, and marks nothing as corrupt', () => {
    const bench = new Bench(older);
    bench.stores.contents.set('db', appliedAt(5, 2, 2));
    expect(() => bench.open()).toThrow(expect.objectContaining({ code: 'FORMAT' }));
    expect(bench.lifecycle.state.kind).toBe('opening');
    expect(readCorruptionMarker(bench.pair.world.disk, initialCurrentFile)).toBeUndefined();
    expect([...bench.stores.contents.keys()]).toEqual(['db']);
  });

  it('does not start in a cluster that was bootstrapped at a higher level', () => {
    const bench = new Bench(older);
    const bootstrap = { ...bench.pair.bootstrap, formatLevel: 2 };
    writeClusterRecord(bench.pair.world.disk, { ...bench.pair.record, bootstrap, hasCurrentFile: true });
    expect(() => bench.open()).toThrow(/the cluster was bootstrapped at format level 2/);
  });

  it('starts once its software supports the level', () => {
    const bench = new Bench(newer);
    bench.stores.contents.set('db', appliedAt(5, 2, 2));
    bench.open();
    expect(bench.lifecycle.status()).toMatchObject({ state: 'running', formatLevel: 2, formatLevelMax: 2 });
    expect(bench.lifecycle.peerIdentity()).toMatchObject({ formatLevelMax: 2, claim: { formatLevel: 2 } });
  });

  it('stops when an authenticated member is at a higher level', () => {
    const bench = new Bench(older);
    bench.open();
    const peer = { ...bench.peer('n2'), formatLevel: 2, formatLevelMax: 2 };
    // The rejection sent to the other side must not stop that side.
    expect(bench.lifecycle.checkPeer(peer)).toMatchObject({ kind: 'refusal', code: 'PROTOCOL' });
    expect(formatErrors(bench)).toEqual(['FORMAT']);
  });

  it('is rejected by a member whose store is at a higher level', () => {
    const bench = new Bench(newer);
    bench.stores.contents.set('db', appliedAt(5, 2, 2));
    bench.open();
    const rejection = bench.lifecycle.checkPeer({ ...bench.peer('n2'), formatLevelMax: 1 });
    expect(rejection).toMatchObject({ code: 'FORMAT' });
    expect(bench.failures).toEqual([]);
  });

  const raise = encodeEntryPayload({ clusterTimeMs: 0, wallTimeMs: 0 }, 2, [
    encodeCommand({ kind: 'raiseFormat', level: 2 }),
  ]);

  it('does not start on a log with entries of a higher level, and marks nothing as corrupt', () => {
    const bench = new Bench(older, StorageBench.fresh(1, raise));
    expect(() => bench.open()).toThrow(expect.objectContaining({ code: 'FORMAT' }));
    expect(bench.lifecycle.state.kind).toBe('opening');
    expect(readCorruptionMarker(bench.pair.world.disk, initialCurrentFile)).toBeUndefined();
    const upgraded = new Bench(newer, bench.pair);
    upgraded.open();
    expect(upgraded.lifecycle.status()).toMatchObject({ state: 'running', formatLevel: 1 });
  });

  it('as a new leader, permanently rejects only what the confirmed level does not support', () => {
    const ahead: FormatSupport = { ...newer, commandLevels: { ...currentFormatSupport.commandLevels, put: 2 } };
    const bench = new Bench(ahead, StorageBench.fresh(1, raise));
    bench.open();
    const { replica } = bench.lifecycle.stateIfRunning ?? expect.unreachable();
    const caller = new FakeCaller();
    const request = (requestId: number): void => {
      const bytes = encodeCommand(command(put('k', 'v'), requestId));
      bench.services?.requests.receive(caller, {
        kind: 'write',
        requestId,
        timeoutMs: 1_000,
        command: bytes,
      });
    };
    const from = { from: 'n2', to: 'n1' };
    replica.receive({ kind: 'timeoutNow', ...from, term: 4 });
    bench.run();
    const { currentTerm: term } = replica.raft;
    replica.receive({ kind: 'requestVoteResult', ...from, term, voteGranted: true, refusal: undefined });
    bench.run();
    expect(replica.raft).toMatchObject({ role: 'leader', commitIndex: 5, lastIndex: 9 });
    request(1);
    expect(caller.responses).toMatchObject([{ kind: 'error', code: 'UNAVAILABLE', outcome: 'none' }]);
    const result = { success: true, matchIndex: 9, hintIndex: 0, hintTerm: 0 };
    replica.receive({ kind: 'appendEntriesResult', ...from, term, ...result });
    bench.run();
    expect(bench.lifecycle.status()).toMatchObject({ appliedIndex: 9, formatLevel: 2 });
    request(2);
    expect(caller.responses).toHaveLength(1);
    expect(bench.services?.pendingRequests.writes).toBe(1);
    expect(bench.failures).toEqual([]);
  });

  it('uses the bootstrap level before the bootstrap entry is applied', () => {
    const ahead: FormatSupport = { ...newer, commandLevels: { ...currentFormatSupport.commandLevels, put: 2 } };
    const bench = new Bench(ahead);
    const bootstrap = { ...bench.pair.bootstrap, formatLevel: 2 };
    writeClusterRecord(bench.pair.world.disk, { ...bench.pair.record, bootstrap, hasCurrentFile: true });
    bench.open();
    const { replica } = bench.lifecycle.stateIfRunning ?? expect.unreachable();
    // The test store represents one that has not applied it.
    expect(findOpenStore(bench.lifecycle.state)?.stateMachine.formatLevel).toBe(1);
    replica.receive({ kind: 'timeoutNow', from: 'n2', to: 'n1', term: 4 });
    bench.run();
    const { currentTerm: term } = replica.raft;
    replica.receive({
      kind: 'requestVoteResult',
      from: 'n2',
      to: 'n1',
      term,
      voteGranted: true,
      refusal: undefined,
    });
    bench.run();
    const caller = new FakeCaller();
    const bytes = encodeCommand(command(put('k', 'v'), 1));
    bench.services?.requests.receive(caller, {
      kind: 'write',
      requestId: 1,
      timeoutMs: 1_000,
      command: bytes,
    });
    expect(caller.responses).toEqual([]);
    expect(bench.services?.pendingRequests.writes).toBe(1);
  });

  it('rejects an entry of a higher level, and changes nothing', () => {
    const bench = new Bench(older);
    bench.open();
    const { replica } = bench.lifecycle.stateIfRunning ?? expect.unreachable();
    const { lastIndex, currentTerm } = replica.raft;
    const entries = [{ index: lastIndex + 1, term: 9, kind: 'command', payload: raise } as const];
    const place = { prevLogIndex: lastIndex, prevLogTerm: 3, leaderCommit: 5 };
    const append = { kind: 'appendEntries', from: 'n2', to: 'n1', term: 9, ...place, entries } as const;
    expect(() => replica.receive(append)).toThrow(expect.objectContaining({ code: 'FORMAT' }));
    bench.run();
    expect(replica.raft).toMatchObject({ lastIndex, currentTerm });
    // A message from an earlier term does not come from a current leader.
    replica.receive({ kind: 'heartbeat', from: 'n2', to: 'n1', term: 10, leaderCommit: 0, round: 1 });
    replica.receive(append);
    bench.run();
    expect(replica.raft).toMatchObject({ lastIndex, currentTerm: 10 });
  });
});

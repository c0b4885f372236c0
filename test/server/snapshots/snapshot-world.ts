// Members that exchange snapshots over in-memory links in virtual time, without promises or the real clock.
// Frames travel as bytes, and stores keep their durable contents across crashes. A member's state changes
// only when the test applies entries.

import { KvorumError } from '../../../src/base/errors.js';
import type { EventReporter, Timers } from '../../../src/base/env.js';
import type { ClientOperation } from '../../../src/kv/commands.js';
import { currentFormatSupport } from '../../../src/kv/format-level.js';
import { estimateHistorySize } from '../../../src/kv/history-size.js';
import type { StateMachine } from '../../../src/kv/state-machine.js';
import type { StoreView } from '../../../src/kv/store.js';
import type { NodeEvent } from '../../../src/server/events.js';
import { EventLog } from '../../../src/server/observability/event-log.js';
import { SnapshotReceiver, type StagedSnapshot } from '../../../src/server/snapshots/receiver.js';
import { SnapshotSender } from '../../../src/server/snapshots/sender.js';
import { retainedRecords } from '../../../src/sim/checkers/raft/retained-records.js';
import { decodePeerFrames, encodePeerFrames } from '../../../src/wire/peers/codec.js';
import type { PeerFrame } from '../../../src/wire/peers/frames.js';
import type { SnapshotFrame } from '../../../src/wire/snapshots/frames.js';
import { VirtualTime } from '../../fake-time.js';
import { command, del, deleteRange, machineOf, put } from '../../kv/helpers.js';
import { MemoryStore, type StoreSnapshot } from '../../storage/memory-store.js';
import { MemoryStores } from '../memory-stores.js';

/** Everything that a snapshot must transfer, as text. Node-local records are left out. */
export function dump(snapshot: StoreSnapshot): string[] {
  return retainedRecords(snapshot).map(
    ({ key, value }) => `${JSON.stringify(key)} ${Buffer.from(value).toString('hex')}`,
  );
}

/** A member's log lines: level and text. */
export type Lines = string[];

function reportInto(lines: Lines, { clock, timers }: VirtualTime): EventReporter<NodeEvent> {
  const write =
    (level: string) =>
    (_fields: unknown, message: string): void =>
      void lines.push(`${level} ${message}`);
  const logger = { debug: write('debug'), info: write('info'), warn: write('warn'), error: write('error') };
  const log = new EventLog({ logger, clock, timers });
  return (event) => log.write(event);
}

/** One member, which can both send and receive snapshots. */
export class Machine {
  readonly nodeId: string;
  readonly stores: MemoryStores;
  readonly lines: Lines = [];
  readonly ended: { readonly peer: string; readonly installed: boolean }[] = [];
  /** The corruption errors that the sender reported. */
  readonly damage: Error[] = [];
  readonly staged: (StagedSnapshot & { readonly released: () => void })[] = [];
  /** The member's own state, as of the last flush. */
  store: MemoryStore;
  stateMachine: StateMachine;
  sender: SnapshotSender;
  receiver: SnapshotReceiver;
  isNeeded = true;
  hasSpace = true;
  matchIndex: number | undefined = 0;
  stagingNumber = 2;
  /** The number of views that the sender has opened. */
  views = 0;
  /** The views that pin history. Removing one makes it expire. */
  readonly openViews = new Set<StoreView>();
  private readonly world: World;
  private sequence = 0;
  private incarnation = 0;
  /** Makes the store synchronous, so that a test can write and load without anything else running. */
  private respondsImmediately = false;

  constructor(world: World, nodeId: string) {
    this.world = world;
    this.nodeId = nodeId;
    this.stores = new MemoryStores((callback) => void world.time.after(0.5, callback));
    this.store = new MemoryStore((run) => (this.respondsImmediately ? run() : void world.time.after(0.5, run)));
    this.stateMachine = this.loaded();
    this.sender = this.createSender();
    this.receiver = this.createReceiver();
  }

  get stagingName(): string {
    return `db-${this.stagingNumber}`;
  }

  /** Applies and flushes one entry of writes. There are few keys, so they are deleted and recreated. */
  write(count: number, valueBytes = 20): void {
    const commands = Array.from({ length: count }, () => {
      const sequence = ++this.sequence;
      const key = `k${(sequence * 7) % 50}`;
      const operation = this.operation(sequence, key, valueBytes);
      const session = `s${sequence % 4}`;
      return command(operation, Math.ceil(sequence / 4), { session });
    });
    const index = this.stateMachine.appliedIndex + 1;
    const nowMs = Math.floor(this.world.time.nowMs);
    const times = { clusterTimeMs: nowMs, wallTimeMs: nowMs };
    const entry = { index, term: 3, times, commands, ...(index === 1 && { formatLevel: this.world.formatLevel }) };
    this.respondsImmediately = true;
    for (;;) {
      const step = this.stateMachine.applyEntry(entry);
      if (step.kind === 'done') break;
      if (step.kind === 'needs')
        this.store.fetchRange(step.range, (_error, records) => this.stateMachine.provideRecords(step.range, records));
    }
    this.makeDurable();
    this.respondsImmediately = false;
    this.world.states.set(index, this.store.snapshot());
  }

  private operation(sequence: number, key: string, valueBytes: number): ClientOperation {
    if (sequence % 37 === 0) return deleteRange('k2', 'k3');
    return sequence % 5 === 0 ? del(key) : put(key, `${sequence} `.padEnd(valueBytes, 'x'));
  }

  /** Copies another member's applied state. */
  copyStateOf(other: Machine): void {
    this.store.restore(other.store.snapshot());
    this.stateMachine = this.loaded();
    this.sequence = other.sequence;
  }

  /** Starts a new process on the durable state. */
  restart(): void {
    this.world.cut(this.nodeId);
    this.incarnation++;
    this.stores.crash();
    this.sender = this.createSender();
    this.receiver = this.createReceiver();
  }

  receive(from: string, frame: SnapshotFrame): void {
    switch (frame.kind) {
      case 'snapshotOffer':
      case 'snapshotChunk':
        return this.receiver.receive(from, frame);
      default:
        return this.sender.receive(from, frame);
    }
  }

  linkDown(peer: string): void {
    this.sender.onLinkDown(peer);
    this.receiver.onLinkDown(peer);
  }

  private makeDurable(): void {
    const operations = this.stateMachine.freeze();
    if (operations === undefined) return;
    this.store.writeBatch(operations, () => this.stateMachine.onFlushCompleted());
  }

  private loaded(): StateMachine {
    const machine = machineOf(this.store);
    let outcome: Error | 'none' | undefined;
    this.respondsImmediately = true;
    machine.load((error) => (outcome = error ?? 'none'));
    this.respondsImmediately = false;
    if (outcome !== 'none') throw outcome ?? new Error('load did not finish');
    return machine;
  }

  /** The timers and links of this process, which stop working when it crashes. */
  private process(): { timers: Timers; send: (peer: string, frame: SnapshotFrame) => boolean } {
    const { incarnation } = this;
    const { timers } = this.world.time;
    const alive = (run: () => void) => (): void => (incarnation === this.incarnation ? run() : undefined);
    return {
      timers: {
        set: (delayMs, callback) => timers.set(delayMs, alive(callback)),
        clear: (handle) => timers.clear(handle),
        defer: (callback) => timers.defer(alive(callback)),
      },
      send: (peer, frame) => incarnation === this.incarnation && this.world.send(this.nodeId, peer, frame),
    };
  }

  private createSender(): SnapshotSender {
    const { clock } = this.world.time;
    const { timers, send } = this.process();
    return new SnapshotSender({
      clock,
      timers,
      report: reportInto(this.lines, this.world.time),
      firstTransferId: this.world.drawSendingId(),
      viewLagEntriesMax: 10,
      chunkBytesMax: this.world.chunkBytesMax,
      electionTimeoutMs: 1_000,
      openView: () => {
        this.views++;
        const view = this.store.openView();
        const openViews = this.openViews.add(view);
        return {
          ...view,
          get hasEnded() {
            return !openViews.has(view);
          },
          close: () => {
            openViews.delete(view);
            view.close();
          },
        };
      },
      durableAppliedIndex: () => this.stateMachine.durableAppliedIndex,
      historySize: () => estimateHistorySize(this.stateMachine),
      matchIndexFor: () => this.matchIndex,
      send,
      onCorruption: (error) => this.damage.push(error),
      onEnded: (peer, installed) => this.ended.push({ peer, installed }),
    });
  }

  private createReceiver(): SnapshotReceiver {
    const { clock } = this.world.time;
    const { timers, send } = this.process();
    return new SnapshotReceiver({
      stores: this.stores,
      formatSupport: currentFormatSupport,
      clock,
      timers,
      report: reportInto(this.lines, this.world.time),
      windowBytes: this.world.windowBytes,
      hasSpace: () => this.hasSpace,
      stagingName: () => this.stagingName,
      isNeeded: () => this.isNeeded,
      send,
      onStaged: (snapshot, released) => this.staged.push({ ...snapshot, released }),
    });
  }
}

/** Machines with a link in each direction between any two. Frames in flight are lost when a link is cut. */
export class World {
  readonly time = new VirtualTime();
  readonly machines = new Map<string, Machine>();
  /** The store contents at each index, which are the same on all replicas. */
  readonly states = new Map<number, StoreSnapshot>();
  /** Links closed for protocol violations. */
  readonly violations: string[] = [];
  /** Modifies or drops a frame in flight. */
  tamper: (frame: SnapshotFrame, from: string) => SnapshotFrame | undefined = (frame) => frame;
  /** Links on which `send` returns false. */
  full = new Set<string>();
  latencyMs = 1;
  /** The level at which machines write their first entry. */
  formatLevel = 1;
  /** The chunk size of machines created from now on. */
  chunkBytesMax = 4_000;
  /** The window that machines created from now on announce. With 0, two chunks may be unacknowledged. */
  windowBytes = 0;
  /** The bandwidth of each direction of each link. */
  bytesPerMs = Infinity;
  /** Bytes in flight, now and at their peak. */
  bytesInFlight = 0;
  bytesInFlightMax = 0;
  frames = 0;
  private readonly epochs = new Map<string, number>();
  private readonly busyUntilMs = new Map<string, number>();
  private sendingIds = 1_000;

  machine(nodeId: string): Machine {
    const machine = new Machine(this, nodeId);
    this.machines.set(nodeId, machine);
    return machine;
  }

  drawSendingId(): number {
    this.sendingIds += 1_000;
    return this.sendingIds;
  }

  send(from: string, to: string, frame: SnapshotFrame): boolean {
    if (this.full.has(`${from} ${to}`)) return false;
    const epoch = this.epoch(from, to);
    const changed = this.tamper(frame, from);
    this.frames++;
    if (changed === undefined) return true;
    const bytes = encodePeerFrames([changed]);
    this.bytesInFlight += bytes.length;
    this.bytesInFlightMax = Math.max(this.bytesInFlightMax, this.bytesInFlight);
    const transmitMs = this.queueDelayMs(from, to) + bytes.length / this.bytesPerMs;
    this.busyUntilMs.set(`${from} ${to}`, this.time.nowMs + transmitMs);
    this.time.after(transmitMs + this.latencyMs, () => {
      this.bytesInFlight -= bytes.length;
      if (epoch === this.epoch(from, to)) this.deliver(from, to, bytes);
    });
    return true;
  }

  /** How long a message that is sent now, such as a heartbeat, waits behind earlier ones. */
  queueDelayMs(from: string, to: string): number {
    return Math.max(0, (this.busyUntilMs.get(`${from} ${to}`) ?? 0) - this.time.nowMs);
  }

  /**
   * Cuts all links of a node, or those between two nodes. Both sides are notified, and new links come up
   * immediately.
   */
  cut(nodeId: string, other?: string): void {
    for (const peer of other === undefined ? [...this.machines.keys()] : [other]) {
      if (peer === nodeId) continue;
      const name = pairName(nodeId, peer);
      this.epochs.set(name, (this.epochs.get(name) ?? 0) + 1);
      this.machines.get(nodeId)?.linkDown(peer);
      this.machines.get(peer)?.linkDown(nodeId);
    }
  }

  private deliver(from: string, to: string, bytes: Uint8Array): void {
    try {
      for (const frame of decodePeerFrames(bytes)) {
        if (!isOfSnapshot(frame)) continue;
        this.machines.get(to)?.receive(from, frame);
      }
    } catch (error) {
      if (!KvorumError.is(error, 'PROTOCOL')) throw error;
      this.violations.push(error.message);
      this.cut(from, to);
    }
  }

  private epoch(a: string, b: string): number {
    return this.epochs.get(pairName(a, b)) ?? 0;
  }
}

function pairName(a: string, b: string): string {
  return a < b ? `${a} ${b}` : `${b} ${a}`;
}

function isOfSnapshot(frame: PeerFrame): frame is SnapshotFrame {
  return frame.kind.startsWith('snapshot');
}

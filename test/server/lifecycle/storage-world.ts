// A member's data directory in memory, with stores whose operations are durable once they complete.

import { expect } from 'vitest';
import type { ServerEnv } from '../../../src/server/events.js';
import { Prng } from '../../../src/base/prng.js';
import { appliedKey, configurationPrefix, encodeApplied } from '../../../src/kv/records/schema.js';
import { configurationRecord, type AppliedConfiguration } from '../../../src/kv/tables/configuration.js';
import { hashTableRecord } from '../../../src/kv/tables/table.js';
import { currentFormatSupport, type FormatSupport } from '../../../src/kv/format-level.js';
import type { StoreManager } from '../../../src/kv/store.js';
import { openDataDir, type BootOptions } from '../../../src/server/lifecycle/data-dir.js';
import { writeClusterRecord, type ClusterRecord } from '../../../src/server/cluster/cluster-record.js';
import { ClusterSecret } from '../../../src/server/peers/secret.js';
import { defaultNodeConfig } from '../../../src/server/config/node-config.js';
import { openStorage, removeUnusedStores, type OpenedStorage } from '../../../src/server/lifecycle/storage.js';
import { initialCurrentFile, writeCurrentFile, type CurrentFile } from '../../../src/storage/data-dir/current.js';
import { openDataDirectory } from '../../../src/storage/data-dir/identity.js';
import { createWal } from '../../../src/storage/wal/wal.js';
import type { BootstrapRecord } from '../../../src/wire/commands/entry-codec.js';
import type { StoreSnapshot } from '../../storage/memory-store.js';
import { World } from '../../storage/wal-world.js';
import { MemoryStores } from '../memory-stores.js';

/** The contents of a minimal store at an applied index, with `members` as its membership. */
export const appliedAt = (
  appliedIndex: number,
  term: number,
  formatLevel = 1,
  members?: AppliedConfiguration,
): StoreSnapshot => {
  const key = `${configurationPrefix}members`;
  const table = members === undefined ? [] : [{ key, value: configurationRecord.encode(members) }];
  const [tablesHashHigh, tablesHashLow] = table[0] === undefined ? [0, 0] : hashTableRecord(key, table[0].value);
  const hashes = { stateHashHigh: 1, stateHashLow: 2, contentHashHigh: 0, contentHashLow: 0 };
  const tables = { tablesHashHigh, tablesHashLow };
  const times = { clusterTimeMs: 0, wallTimeMs: 0 };
  const history = { compactedRevision: 0, supersededBytes: 0 };
  const record = { appliedIndex, term, ...hashes, ...tables, revision: 0, ...times, formatLevel, ...history };
  return [...table, { key: appliedKey, value: encodeApplied(record) }];
};

/** Member n1 of three, its store applied through 5 of term 2, its log through 8 of term 3. */
export class StorageBench {
  readonly world: World;
  readonly stores: MemoryStores;
  readonly bootstrap: BootstrapRecord;
  software: FormatSupport = currentFormatSupport;

  constructor(world: World, stores?: MemoryStores) {
    this.world = world;
    const { timers } = world.options();
    this.stores = stores ?? new MemoryStores((callback) => timers.defer(callback));
    const { disk, entropy } = world.options();
    const { instanceId } = openDataDirectory({ disk, entropy, nodeId: 'n1' });
    const ids = ['n1', 'n2', 'n3'];
    const members = ids.map((nodeId) => ({ nodeId, instanceId, address: `${nodeId}:1` }));
    this.bootstrap = { clusterId: 'c'.repeat(32), members, formatLevel: 1 };
  }

  /** The cluster record as earlier builds wrote it, without `hasCurrentFile`. */
  get record(): ClusterRecord {
    return { state: 'formed', bootstrap: this.bootstrap, secret: new ClusterSecret(new Uint8Array(32)) };
  }

  /** If `last` is given, the last entry is a command entry with that payload. */
  static fresh(seed: number, last?: Uint8Array, currentTerm = 4): StorageBench {
    const bench = new StorageBench(new World(seed));
    const { clusterId } = bench.bootstrap;
    writeCurrentFile(bench.world.disk, initialCurrentFile);
    writeClusterRecord(bench.world.disk, { ...bench.record, hasCurrentFile: true });
    const entries = Array.from({ length: 8 }, (_, i) => {
      const term = i < 5 ? 2 : 3;
      if (i === 7 && last !== undefined) return { index: 8, term, kind: 'command', payload: last } as const;
      return { index: i + 1, term, kind: 'noop', payload: new Uint8Array(0) } as const;
    });
    const options = { ...bench.world.options(), clusterId, segmentBytes: 65_536 };
    createWal(options, { hardState: { currentTerm, votedFor: 'n3', commitIndex: 5 }, entries });
    bench.stores.contents.set('db', appliedAt(5, 2));
    return bench;
  }

  get options(): BootOptions & { stores: StoreManager } {
    const { clock, timers, entropy, report, disk } = this.world.options();
    const env = { clock, timers, entropy, report, disk } as unknown as ServerEnv;
    const wal = { segmentBytes: 65_536, quotaBytes: 1e9 };
    const onFailure = (error: Error): void => expect.unreachable(error.message);
    const { software, stores } = this;
    return { env, nodeId: 'n1', config: { ...defaultNodeConfig, wal }, formatSupport: software, onFailure, stores };
  }

  /** The state that a power cut would leave now. */
  afterPowerCut(seed: number): StorageBench {
    const world = this.world.afterPowerCut(new Prng(seed));
    const { timers } = world.options();
    return new StorageBench(
      world,
      this.stores.copy((callback) => timers.defer(callback)),
    );
  }

  /** Restarts: removes unused stores and logs, and opens the current ones. */
  restart(): { current: CurrentFile; found: OpenedStorage } {
    this.stores.crash();
    const directory = openDataDir(this.options);
    let found: OpenedStorage | undefined;
    removeUnusedStores(this.options.env, this.stores, directory.currentFile, () => {
      openStorage(this.options, directory, (error, opened) => {
        expect(error).toBeUndefined();
        found = opened;
      });
    });
    this.world.run();
    if (found === undefined) throw new Error('nothing was opened');
    return { current: directory.currentFile, found };
  }

  /** Describes the current store and log, the log's range, and the hard state. */
  describe(): string {
    const { current, found } = this.restart();
    const inUse = `${current.store} ${current.log}${current.catchingUp ? ' catching up' : ''}`;
    if (found.kind === 'corrupt') return `${inUse}: damaged ${found.corruption.what}`;
    const { openedStore, log } = found;
    if (log === undefined) return `${inUse}: no log`;
    const { hardState, log: recovered } = log.recoveredState;
    const { currentTerm, votedFor } = hardState;
    const range = `${recovered.baseIndex}/${recovered.baseTerm}..${recovered.lastIndex}`;
    const promises = `term ${currentTerm} vote ${votedFor}`;
    return `${inUse}: applied ${openedStore.stateMachine.appliedIndex}, log ${range}, ${promises}`;
  }
}

// Sends the same random gRPC calls to a kvorum node and to a one-member etcd, and compares whole responses.
// KVORUM_TEST_ETCD_OPERATIONS sets the number of operations, and KVORUM_TEST_SEED the seed.

import { isDeepStrictEqual } from 'node:util';
import { afterAll, expect, test } from 'vitest';
import { HashRng } from '../../../../src/sim/world/hash-rng.js';
import { cleanUpAll } from '../../../e2e/processes.js';
import { testTimeoutMs } from '../../../waiting.js';
import { describeWithProgram } from '../../programs.js';
import { Etcd } from '../etcd.js';
import {
  comparable,
  duplicateKey,
  duplicateProbes,
  equivalentForEtcd,
  sorted,
  watchOutput,
  withoutClock,
} from './differences.js';
import { startKvorum } from './node.js';
import { bytes, keys, Requests, type Call, type Message } from './requests.js';
import { Store, type WatchStream } from './store.js';

const seed = Number(process.env['KVORUM_TEST_SEED'] ?? 1);
const operations = Number(process.env['KVORUM_TEST_ETCD_OPERATIONS'] ?? 1_000);
const operationsPerRound = 100;
const operationsPerWatch = 10;
const timeout = testTimeoutMs * Math.ceil(operations / 1_000);

const putAll: Call = {
  method: 'txn',
  request: { success: keys.map((key) => ({ request_put: { key: bytes(key) } })) },
};
const deleteAll: Call = { method: 'deleteRange', request: { key: bytes('\0'), range_end: bytes('\0') } };

const expectedOutcomes = [
  'range',
  'put',
  'deleteRange',
  'txn',
  'compact',
  'leaseGrant',
  'leaseRevoke',
  'leaseKeepAlive',
  'leaseTimeToLive',
  'leaseLeases',
  'refused watch',
  'compacted watch',
  'duplicate key given in txn request',
  'key is not provided',
  'key not found',
  'lease already exists',
  'requested lease not found',
  'required revision has been compacted',
  'required revision is a future revision',
  'too large lease TTL',
];

afterAll(cleanUpAll);

class Comparison {
  /** The methods that succeeded, the errors, and the ways in which watches ended. */
  readonly outcomes = new Set<string>();
  events = 0;
  private readonly requests = new Requests(new HashRng(seed, 'etcd API'));
  private readonly kvorum: Store;
  private readonly etcd: Store;

  constructor(kvorum: Store, etcd: Store) {
    this.kvorum = kvorum;
    this.etcd = etcd;
  }

  /** Compaction comes last, because what it does to a watch that is catching up depends on timing. */
  async round(): Promise<void> {
    const { requests } = this;
    const streams = await Promise.all([this.kvorum.watchStream(), this.etcd.watchStream()]);
    const watches = new Map<string, Message>();
    for (let count = 0; count < operationsPerRound; count++) {
      if (count % operationsPerWatch > 0) await this.compareCall(requests.call());
      else await this.createWatch(streams, watches);
    }
    // Every watch gets a last event from these, even one that starts two revisions from now.
    for (const call of [putAll, putAll, deleteAll]) await this.compareCall(call);
    await Promise.all([...watches].map(([id, request]) => this.compareWatch(streams, id, request)));
    for (const stream of streams) stream.close();
    for (let count = 0; count < 3; count++) await this.compareCall(requests.compaction());
  }

  private async compareCall(call: Call): Promise<void> {
    const ours = await this.kvorum.call(call);
    const theirs = await this.callEtcd(call, ours);
    expectSame(comparable(withoutClock(call, ours)), comparable(withoutClock(call, sorted(theirs))), call);
    const { failure, header } = ours as { failure?: string; header?: { revision: string } };
    this.outcomes.add(failure?.replace(/.*: | is expired or revoked/g, '') ?? call.method);
    if (header === undefined) return;
    this.requests.revision = Number(header.revision);
    if (call.method === 'compact') this.requests.compacted = Number(call.request['revision']);
  }

  /** etcd must not apply a transaction that kvorum has rejected for a duplicate key. */
  private async callEtcd(call: Call, ours: Message): Promise<Message> {
    if (ours['failure'] !== duplicateKey) return this.etcd.call(equivalentForEtcd(call));
    const responses = await Promise.all(duplicateProbes(call.request).map((probe) => this.etcd.call(probe)));
    return responses.find((response) => 'failure' in response) ?? { duplicates: 'none' };
  }

  private async createWatch(streams: [WatchStream, WatchStream], watches: Map<string, Message>): Promise<void> {
    const request = this.requests.watch();
    const [ours, theirs] = await Promise.all([streams[0].create(request), streams[1].create(request)]);
    const start = Number(request['start_revision']);
    const revision = Math.min(Number(theirs.header.revision), start === 0 || ours.canceled ? Infinity : start - 1);
    const expected = { ...theirs, header: { ...theirs.header, revision: String(revision) } };
    expectSame(comparable(ours), comparable(expected), request);
    if (ours.canceled) this.outcomes.add('refused watch');
    else watches.set(ours.watch_id, request);
  }

  private async compareWatch(streams: [WatchStream, WatchStream], id: string, request: Message): Promise<void> {
    const { revision, compacted } = this.requests;
    const last = String(request['filters']) === 'Nodelete' ? revision - 1 : revision;
    const [ours, theirs] = await Promise.all([streams[0].finish(id, last), streams[1].finish(id, last)]);
    expectSame(watchOutput(ours, compacted), watchOutput(theirs, compacted), request);
    for (const { header, events } of ours) {
      if (events.length > 0) expect(header.revision).toBe(events.at(-1)?.kv.mod_revision);
      this.events += events.length;
    }
    if (Number(ours.at(-1)?.compact_revision) > 0) this.outcomes.add('compacted watch');
  }
}

/** Only a mismatch goes through `expect`, which is slow. */
function expectSame(ours: unknown, theirs: unknown, request: object): void {
  if (isDeepStrictEqual(ours, theirs)) return;
  expect(ours, `seed ${seed}: ${JSON.stringify(comparable(request))}`).toStrictEqual(theirs);
}

describeWithProgram('etcd', 'the etcd API', (program) => {
  test(`responds like etcd to ${operations} random operations`, { timeout }, async () => {
    const [address, etcd] = await Promise.all([startKvorum(), Etcd.start(program)]);
    const comparison = new Comparison(new Store(address), new Store(`127.0.0.1:${etcd.port}`));
    for (let done = 0; done < operations; done += operationsPerRound) await comparison.round();
    expect(comparison.events).toBeGreaterThan(operations);
    expect([...comparison.outcomes]).toEqual(expect.arrayContaining(expectedOutcomes));
  });
});

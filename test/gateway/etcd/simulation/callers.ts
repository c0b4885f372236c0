// Simulated etcd clients that read, write and lock. They record what they see for the checkers.

import type { Message } from '../../../../src/gateway/etcd/proto/schema.js';
import type { HistoryOperation, HistoryOutcome } from '../../../../src/testing/index.js';
import { bytes, text } from '../harness.js';
import type { Connection, Server } from './connection.js';

export const keys = ['k/a', 'k/b', 'k/c'];
export const allKeys = { key: 'k/', range_end: 'k0' };
export const counterKey = 'counter';

/** What a response showed of the state at one revision: the first `limit` keys from `start` on, and their count. */
export interface Listing {
  readonly revision: number;
  readonly start: string;
  readonly limit: number;
  readonly kvs: readonly Message<'KeyValue'>[];
  readonly count: number;
}

export interface Recording {
  readonly operations: HistoryOperation[];
  readonly listings: Listing[];
  /** Serializable reads below a revision that the same process had returned before. */
  readonly staleReads: string[];
}

type Request = Pick<HistoryOperation, 'op' | 'k' | 'keys' | 'v' | 'exp'>;

const revisionOf = ({ header }: { readonly header: Message<'ResponseHeader'> | undefined }): number =>
  header?.revision ?? NaN;

function outcomeOfRead(st: 'ok' | 'fail', rev: number, kv: Message<'KeyValue'> | undefined): HistoryOutcome {
  if (kv === undefined) return { st, rev, v: null, ver: 0 };
  return { st, rev, v: text(kv.value), mod: kv.mod_revision, ver: kv.version };
}

export class KvCaller {
  private readonly name: string;
  private readonly connection: Connection;
  private readonly recording: Recording;
  private readonly seen = new Map<string, Message<'KeyValue'> | undefined>();
  /** Until a call succeeds, the caller only reads, so that few outcomes are unknown. */
  private isNodeHealthy = false;
  private last: { readonly server: Server | undefined; readonly revision: number } | undefined;
  private writes = 0;

  constructor(name: string, connection: Connection, recording: Recording) {
    this.name = name;
    this.connection = connection;
    this.recording = recording;
  }

  async step(): Promise<void> {
    const { prng } = this.connection;
    if (prng.chance(0.1)) this.connection.reconnect();
    const [k, v, roll] = [prng.pick(keys), `${this.name}/${++this.writes}`, prng.fraction()];
    if (!this.isNodeHealthy || roll < 0.25) return this.record({ op: 'get', k }, () => this.get(k));
    if (roll < 0.4) return this.list();
    if (roll < 0.65) return this.record({ op: 'put', k, v }, () => this.put(k, v));
    if (roll < 0.95) {
      const seen = this.seen.get(k);
      const exp = seen === undefined ? null : text(seen.value);
      const next = seen !== undefined && roll > 0.9 ? null : v;
      return this.record({ op: 'cas', k, v: next, exp }, () => this.swap(k, seen?.mod_revision ?? 0, next));
    }
    return this.record({ op: 'delete', k: keys.join(), keys }, () => this.deleteAll());
  }

  private async record(request: Request, run: () => Promise<HistoryOutcome>): Promise<void> {
    const nowNs = (): number => Math.round(this.connection.cluster.now * 1e6);
    const [call, server] = [nowNs(), this.connection.server()];
    const out = await run();
    this.isNodeHealthy = out.rev !== undefined;
    if (out.rev !== undefined) this.last = { server, revision: out.rev };
    this.recording.operations.push({ c: this.name, ...request, call, ret: nowNs(), out });
  }

  /** A range of one key and a span take different paths through the adapter. */
  private async get(key: string): Promise<HistoryOutcome> {
    const range_end = this.connection.prng.chance(0.5) ? '' : `${key}~`;
    const response = await this.connection.call('KV.Range', { key, range_end });
    if (typeof response === 'string') return { st: 'fail' };
    this.seen.set(key, response.kvs[0]);
    return outcomeOfRead('ok', revisionOf(response), response.kvs[0]);
  }

  private async put(key: string, value: string): Promise<HistoryOutcome> {
    const prev_kv = this.connection.prng.chance(0.5);
    const response = await this.connection.call('KV.Put', { key, value: bytes(value), prev_kv });
    if (typeof response === 'string') return { st: response };
    return {
      st: 'ok',
      rev: revisionOf(response),
      ...(prev_kv && { ver: (response.prev_kv?.version ?? 0) + 1 }),
    };
  }

  /** kube-apiserver's update, with a range after the write. */
  private async swap(key: string, mod_revision: number, value: string | null): Promise<HistoryOutcome> {
    const write = value === null ? { request_delete_range: { key } } : { request_put: { key, value: bytes(value) } };
    const response = await this.connection.call('KV.Txn', {
      compare: [{ key, target: 'MOD', result: 'EQUAL', mod_revision }],
      success: [write, { request_range: allKeys }],
      failure: [{ request_range: allKeys }],
    });
    if (typeof response === 'string') return { st: response };
    const { kvs = [], count = NaN } = response.responses.at(-1)?.response_range ?? {};
    const revision = revisionOf(response);
    const found = kvs.find((kv) => kv.key === key);
    this.recording.listings.push({ revision, start: allKeys.key, limit: Infinity, kvs, count });
    this.seen.set(key, found);
    return response.succeeded ? { st: 'ok', rev: revision } : outcomeOfRead('fail', revision, found);
  }

  private async deleteAll(): Promise<HistoryOutcome> {
    const response = await this.connection.call('KV.DeleteRange', { ...allKeys, prev_kv: true });
    if (typeof response === 'string') return { st: response };
    const { deleted: count, prev_kvs: kvs } = response;
    const revision = revisionOf(response) - Math.sign(count);
    this.recording.listings.push({ revision, start: allKeys.key, limit: Infinity, kvs, count });
    return { st: 'ok', rev: revisionOf(response), n: count };
  }

  /** Pages through all keys with serializable reads, at the revision of the first page, on any nodes. */
  private async list(): Promise<void> {
    const { connection, last, recording } = this;
    const revisionMin = last !== undefined && last.server === connection.server() ? last.revision : 0;
    for (let start = allKeys.key, revision = 0; ; connection.reconnect()) {
      const request = { ...allKeys, key: start, limit: 1, revision, serializable: true };
      const response = await connection.call('KV.Range', request);
      if (typeof response === 'string') return;
      revision ||= revisionOf(response);
      if (revision < revisionMin) recording.staleReads.push(`${this.name} read ${revision} after ${revisionMin}`);
      recording.listings.push({ revision, start, limit: 1, kvs: response.kvs, count: response.count });
      if (!response.more) return;
      start = `${response.kvs[0]?.key}\0`;
    }
  }
}

/**
 * Takes a lock with a new lease, and increments the counter. The write checks only that the caller's own lock key
 * exists, so an update is lost if two callers hold the lock at once.
 */
export async function incrementUnderLock(connection: Connection): Promise<void> {
  const lease = await connection.call('Lease.LeaseGrant', { TTL: 2 });
  if (typeof lease === 'string') return;
  const lock = await connection.call('Lock.Lock', { name: 'lock', lease: Number(lease.ID) });
  const read = typeof lock === 'string' ? 'fail' : await connection.call('KV.Range', { key: counterKey });
  if (typeof lock !== 'string' && typeof read !== 'string') {
    await connection.cluster.advance(connection.prng.integer(1, 60));
    await connection.call('KV.Txn', {
      compare: [{ key: lock.key, target: 'CREATE', result: 'GREATER', create_revision: 0 }],
      success: [{ request_put: { key: counterKey, value: bytes(`${Number(text(read.kvs[0]?.value)) + 1}`) } }],
    });
  }
  await connection.call('Lease.LeaseRevoke', { ID: lease.ID });
}

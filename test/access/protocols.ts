// The tables of operations and rights of the native, HTTP and etcd protocols, in one form. All calls go to one node.

import { methods } from '../../src/gateway/etcd/proto/methods.js';
import { EtcdNode, statusOf, untilVirtual } from '../gateway/etcd/harness.js';
import { HttpCaller } from '../gateway/http/caller.js';
import { etcdRightsTable, type EtcdRow } from './etcd-rights-table.js';
import { rightsTable, type Need } from './rights-table.js';
import { codeOf, type Cluster } from './world.js';

/** `served` includes errors that depend on the data, such as a conflict. */
export type Result = 'served' | 'denied' | 'unavailable' | 'noSpace';

export interface Operation {
  readonly name: string;
  readonly needs: readonly Need[];
  readonly isDestructive?: true | undefined;
  run(): Promise<Result>;
}

export interface Target {
  readonly cluster: Cluster;
  readonly node: string;
  /** etcd's id of the leader. */
  readonly leaderId: bigint;
}

/** The operations of a caller with this token. */
export type Protocol = (target: Target, token: string | undefined) => Operation[];

const native: Protocol = ({ cluster, node }, token) => {
  const name = `${node}-${token?.slice(4, 20) ?? 'guest'}`;
  const kv = cluster.client({ name, timeoutMs: 3_000, ...(token === undefined ? {} : { token }) });
  for (const other of cluster.nodes) if (other !== node) cluster.cut(name, other);
  const results: Readonly<Record<string, Result>> = {
    DENIED: 'denied',
    NO_SPACE: 'noSpace',
    UNAVAILABLE: 'unavailable',
    TIMEOUT: 'unavailable',
  };
  return rightsTable.map((row) => ({
    ...row,
    // A watch retries for as long as the node is unavailable.
    run: async () => {
      let code: string | undefined;
      const endMs = cluster.now + 4_000;
      void codeOf(row.call(kv)).then((found) => (code = found));
      await untilVirtual(cluster, () => code !== undefined || cluster.now > endMs);
      return results[code ?? 'TIMEOUT'] ?? 'served';
    },
  }));
};

/** http.slow.test.ts has every route. These are the ones that differ in how they reach the node. */
const httpTable: readonly (readonly [string, ...Need[]])[] = [
  ['PUT /kv/t/key 1', 'write'],
  ['GET /kv/t/key', 'read'],
  ['GET /kv/t/key?consistency=serializable', 'read'],
  ['GET /range?prefix=t/', 'read'],
  ['GET /count?prefix=t/', 'read'],
  ['GET /history?key=t/key', 'read'],
  ['GET /watch?prefix=t/', 'read'],
  ['GET /changes?prefix=t/&waitMs=0', 'read'],
  ['DELETE /kv/t/other', 'write'],
  ['POST /txn {"success":[{"increment":"t/n"}]}', 'read', 'write'],
  ['POST /locks {"name":"t/lock","lease":999}', 'read', 'write'],
  ['POST /leases {"ttlMs":5000}'],
  ['GET /leases'],
  ['GET /status'],
  ['GET /whoami'],
  ['GET /access', 'root'],
  ['PUT /access {"version":999,"users":[],"roles":[]}', 'root'],
];

const http: Protocol = ({ cluster, node }, token) => {
  const caller = new HttpCaller(cluster);
  const headers = { 'content-type': 'application/json', authorization: token && `Bearer ${token}` };
  const results: Readonly<Record<number, Result>> = {
    401: 'denied',
    403: 'denied',
    503: 'unavailable',
    504: 'unavailable',
    507: 'noSpace',
  };
  return httpTable.map(([name, ...needs]) => ({
    name,
    needs,
    run: async () => {
      const [method = '', target = '', body] = name.split(' ');
      const ended = new AbortController();
      const options = { node, headers, signal: ended.signal, ...(body === undefined ? {} : { body }) };
      const { status, text } = await caller.send(method, target, options);
      ended.abort();
      if (status === 400 || status === 500) throw new Error(`${name}: ${text}`);
      return results[status] ?? 'served';
    },
  }));
};

const etcd: Protocol = ({ cluster, node, leaderId }, token) => {
  const server = new EtcdNode(cluster, node);
  const statusOfRow = async ({ method, request }: EtcdRow): Promise<string> => {
    if (methods[method].kind === 'unary') return statusOf(server.call(method, request, { token }));
    const stream = server.open(method, { token }).send(request);
    await untilVirtual(cluster, () => stream.responses.length > 0 || stream.status !== undefined);
    const [first] = stream.responses;
    stream.cancel();
    if (first === undefined) return stream.status ?? '';
    return ('cancel_reason' in first && String(first.cancel_reason)) || 'OK';
  };
  return etcdRightsTable(leaderId).map((row) => ({
    ...row,
    name: `${row.method} ${Object.keys(row.request).join()}`,
    run: async () => {
      const status = await statusOfRow(row);
      if (/permission denied|user name is empty|invalid auth token/.test(status)) return 'denied';
      if (status.includes('space exceeded')) return 'noSpace';
      return status.startsWith('14 ') ? 'unavailable' : 'served';
    },
  }));
};

export const protocols = { native, http, etcd } as const;

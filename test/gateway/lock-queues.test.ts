// The scans that find a contender's position must show one recent revision of the lock's queue.

import { expect, test } from 'vitest';
import type { Backend } from '../../src/gateway/backend.js';
import { findLockPosition } from '../../src/gateway/lock-queues.js';
import type { KeyRecord } from '../../src/kv/commands.js';
import { anonymousPrincipal } from '../../src/server/api/caller.js';

const queue = { rules: 'etcd', span: { start: 'lock/', end: 'lock0' } } as const;
const record = (name: string, createRevision: number) =>
  ({ key: `lock/${name}`, createRevision, modRevision: createRevision, version: 1, leaseId: 0 }) as KeyRecord;

interface Query {
  readonly start: string;
  readonly revision: number;
  readonly minRevision: number;
}

/** A node that returns one key for each page. It applies another revision after each page, or when a read demands it. */
function createBackend(keysByRevision: Record<number, KeyRecord[]>, appliedRevision: number): Backend {
  const lastRevision = Math.max(...Object.keys(keysByRevision).map(Number));
  const query = (request: Query) => {
    appliedRevision = Math.max(appliedRevision, request.minRevision);
    const revision = request.revision || appliedRevision;
    const records = (keysByRevision[revision] ?? []).filter(({ key }) => key >= request.start);
    const page = { revision: appliedRevision, records: records.slice(0, 1), more: records.length > 1 };
    appliedRevision = Math.min(lastRevision, appliedRevision + 1);
    return Promise.resolve(page);
  };
  const timers = { set: () => 0, clear: () => undefined };
  return { env: { clock: { nowMs: () => 0 }, timers }, query } as unknown as Backend;
}

const positionOf = (backend: Backend, own: KeyRecord, revision: number) =>
  findLockPosition(backend, queue, { principal: anonymousPrincipal, revision, own });

test("a scan is at least as recent as the contender's own read", async () => {
  const [holder, own] = [record('a', 2), record('b', 3)];
  const backend = createBackend({ 1: [], 3: [holder, own] }, 1);
  expect(await positionOf(backend, own, 3)).toMatchObject({ revision: 3, predecessor: holder });
});

test('all pages of a scan show the revision of its first page', async () => {
  const [own, holder] = [record('a', 2), record('b', 1)];
  const backend = createBackend({ 2: [own, holder], 3: [own] }, 2);
  expect(await positionOf(backend, own, 2)).toMatchObject({ revision: 2, predecessor: holder });
});

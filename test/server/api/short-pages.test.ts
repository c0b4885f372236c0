// How short pages are scheduled: at once within a budget, and otherwise in turns.

import { expect, test } from 'vitest';
import type { PageRequest } from '../../../src/server/api/short-pages.js';
import { command, put } from '../../kv/helpers.js';
import { HeavyWorld } from './heavy-world.js';
import { FakeCaller } from './websocket-world.js';

const read = { timeoutMs: 1_000, consistency: { kind: 'serializable' }, minRevision: 0, revision: 0 } as const;

function page(requestId: number, fields: Partial<PageRequest> = {}): PageRequest {
  return {
    kind: 'range',
    requestId,
    ...read,
    start: 'k',
    end: 'l',
    limit: 20,
    reverse: false,
    keysOnly: false,
    ...fields,
  };
}

function createWorld(keyCount: number): { world: HeavyWorld; caller: FakeCaller } {
  const world = new HeavyWorld();
  world.apply(...Array.from({ length: keyCount }, (_, at) => command(put(`k${at}`, 'v'.repeat(1_000)), at + 1)));
  return { world, caller: new FakeCaller() };
}

const firstByCreation = { isNewestFirst: false, createRevisionMin: 0, createRevisionMax: Infinity };

test.each([
  ['pages', {}, 20],
  ['queries for the oldest key', { scanLimits: { firstByCreation } }, 1],
])('a flood of %s does not delay a get, and is served in full', (_name, fields, recordCount) => {
  const { world, caller } = createWorld(500);
  for (let id = 1; id <= 400; id++) world.reads.submit(caller, page(id, fields));
  world.reads.submit(caller, { kind: 'get', requestId: 401, ...read, key: 'k1' });
  world.ticks(1_000);
  const position = caller.responses.findIndex(({ kind }) => kind === 'getResponse');
  expect(position).toBeGreaterThan(10);
  expect(position).toBeLessThan(200);
  const lengths = caller.responses.flatMap((response) => (response.kind === 'page' ? response.records.length : []));
  expect(lengths).toEqual(Array(400).fill(recordCount));
});

test('a page is not read while its send buffer is full', () => {
  const { world, caller } = createWorld(30);
  caller.writableBytes = 0;
  world.reads.submit(caller, page(1));
  world.ticks(5);
  expect([world.store.bytesRead, caller.responses]).toEqual([0, []]);
});

test('identical listings of one tick read their values once, and see the writes before them', () => {
  const { world, caller } = createWorld(10);
  const listAll = (): unknown[] => {
    for (let id = 1; id <= 20; id++) world.reads.submit(caller, page(id, { limit: 1_000 }));
    world.time.run(0);
    return caller.responses.splice(0).map((response) => response.kind === 'page' && response.records.length);
  };
  expect(listAll()).toEqual(Array(20).fill(10));
  expect(world.store.bytesRead).toBeLessThan(11_000);
  world.apply(command(put('k', ''), 11));
  expect(listAll()).toEqual(Array(20).fill(11));
});

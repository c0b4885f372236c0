// The formats that 0.7.0 introduced: index entries, a log's retention, stored traces, located tasks and the writes that
// need format level 13. The fixture was written on 1 and 3 January 2020, and all clocks are set to half an hour later.

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test, vi } from 'vitest';
import { z } from 'zod';
import { connect, type KvorumClient } from '../../src/client/index.js';
import { log, setTracer, task } from '../../src/kit/index.js';
import { unpackFixture } from './fixtures.js';
import { freePorts } from '../ports.js';
import { until, waitTimeoutMs } from '../waiting.js';
import { cleanUpAll, connectTo, onCleanup, runUntil, startCommand, temporaryDirectory } from '../e2e/processes.js';

const clockOffsetMs = vi.hoisted(() => {
  const { now } = Date;
  const offsetMs = now() - Date.UTC(2020, 0, 3, 0, 30);
  // The client keeps the function that it finds when it is loaded.
  Date.now = () => now() - offsetMs;
  return offsetMs;
});

afterEach(cleanUpAll);

interface Expected {
  readonly deadId: string;
  readonly lease: number;
  readonly token: string;
}

/** Record `n` of `items/` has the value `n`, and is indexed by element `n` of this sorted list. */
const indexKeys = [
  ...[false, true, new Date(-1), new Date(0), new Date('2020-01-01'), -Infinity, -1.5, 0, 5e-324, 2, 10, Infinity],
  ...['', '\0', ' ', '!!', '%21', 'a', 'a!', 'a/b', 'é', '\ud7ff', '\ud800', '\uffff', '😀'],
];
const storedTrace = { traceparent: `00-${'1f'.repeat(16)}-${'2e'.repeat(8)}-01`, tracestate: 'shop=1' };
const events = { Placed: z.unknown() };

async function connectWith(address: string, token: string): Promise<KvorumClient> {
  const kv = await connect({ endpoints: [address], token, timeoutMs: waitTimeoutMs });
  onCleanup(() => kv.close());
  return kv;
}

async function startFixture(version: string, data: string[]) {
  const cwd = temporaryDirectory();
  const expected = unpackFixture<Expected>(`level13-${version}`, cwd);
  const address = `127.0.0.1:${(await freePorts(1)).join()}`;
  const cluster = { members: [{ id: 'n1', address }], wal: { segmentBytes: 65_536 } };
  writeFileSync(join(cwd, 'cluster.json'), JSON.stringify(cluster));
  writeFileSync(join(cwd, 'clock.cjs'), `const { now } = Date; Date.now = () => now() - ${clockOffsetMs};`);
  const environment = { NODE_OPTIONS: '--require ./clock.cjs' };
  startCommand(['start', '--cluster', 'cluster.json', '--node', 'n1', '--data-dir', ...data], { cwd, environment });
  const { token } = await (await connectTo([address])).access.login('root', 'test-only password');
  const trim = async (): Promise<unknown> => {
    const options = { cwd, environment: { ...environment, KVORUM_TOKEN: token } };
    return JSON.parse((await runUntil(['log', 'trim', 'orders/', '--json', '--endpoints', address], options)).stdout);
  };
  return { kv: await connectWith(address, token), address, expected, trim };
}

async function expectIndexes(kv: KvorumClient): Promise<void> {
  const keyOf = (position: number) => indexKeys[position] ?? '';
  const items = kv.collection('items/', z.number()).indexed('items-by/', {
    part: { key: (position) => [keyOf(position)], unique: true },
    pair: { key: (position) => (position > 0 ? [position % 2 === 1, keyOf(position)] : undefined) },
  });
  expect((await items.page('part', {})).entries.map(({ value }) => value)).toEqual([...indexKeys.keys()]);
  const pairs = await items.page('pair', { equals: [false], end: 10, reverse: true });
  expect(pairs.entries.map(({ value }) => value)).toEqual([8, 6, 4, 2]);
  for (const [position, key] of indexKeys.entries()) expect((await items.getBy('part', key))?.value).toBe(position);
  await expect(items.put('duplicate', 3)).rejects.toMatchObject({ code: 'CONFLICT' });
  expect(await items.reindex()).toMatchObject({ added: 0, removed: 0 });

  // A duplicate has left this index unfinished.
  const twins = kv.collection('twins/', z.string()).indexed('twins-by/', { name: { key: (n) => [n], unique: true } });
  await expect(twins.getBy('name', 'Ada')).rejects.toMatchObject({ code: 'CONFIG' });
}

/** The fixture's trim had deleted the stream `gone`, and was in the middle of `long`. `recent` is finished. */
async function expectTrimContinues(kv: KvorumClient, trim: () => Promise<unknown>): Promise<void> {
  const orders = log(kv, 'orders/', events);
  const readStreams = async (): Promise<unknown[]> => {
    const found = [];
    for (const stream of ['open', 'gone', 'recent', 'long'])
      for await (const { data } of orders.read(stream)) found.push(data);
    return found;
  };
  const append = (stream: string, expected: number) =>
    orders.append(stream, [{ type: 'Placed', data: `new ${stream}` }], { expected });
  expect(await readStreams()).toEqual(['open', 'recent']);
  await expect(append('long', 100)).rejects.toMatchObject({ code: 'CONFLICT' });
  expect(await trim()).toMatchObject({ remaining: 3 });
  await orders.setRetention(600_000);
  expect(await trim()).toMatchObject({ remaining: 1 });
  await append('gone', 0);
  await append('long', 0);
  expect(await readStreams()).toEqual(['open', 'new gone', 'new long']);
}

/** Four tasks share an ordering key in a paused queue, and a subscription has a dead letter. */
async function expectTracedWork(kv: KvorumClient, deadId: string): Promise<void> {
  const traces = new Map<string, unknown>();
  setTracer((span) => {
    if (span.kind === 'process' && !traces.has(span.prefix)) traces.set(span.prefix, [span.parent, span.links]);
    return { context: undefined, run: (fn) => fn(), end: () => undefined };
  });
  onCleanup(() => setTracer(undefined));

  const mail = task(kv, 'mail/', { input: z.string() });
  const states = await Promise.all(['a', 'b', 'c', 'd'].map(async (id) => (await mail.handle(id).status())?.state));
  expect(states).toEqual(['succeeded', 'ready', 'waiting', 'ready']);
  const worker = mail.work(async (id, { tx }) => void tx.put('sent', ((await tx.get('sent'))?.text() ?? '') + id), {
    parallel: 4,
  });
  onCleanup(() => worker.close());
  await mail.resume();
  await mail.handle('d').result();
  expect((await kv.get('sent'))?.text()).toBe('bcd');

  const audit = log(kv, 'audit/', events);
  const subscription = audit.on('copies', { Placed: ({ data }) => data });
  onCleanup(() => subscription.close());
  await audit.tasks('copies').handle(deadId).retry();
  expect(await audit.tasks('copies').handle(deadId).result()).toBe('linked');

  const follower = log(kv, 'orders/', events).follow('rebuild', { Placed: () => undefined });
  onCleanup(() => follower.close());
  await until(() => traces.has('orders/c/rebuild/'), 'the follower to process an event');
  expect(Object.fromEntries(traces)).toEqual({
    'mail/': [storedTrace, [storedTrace]],
    'audit/c/copies/': ['none', [storedTrace]],
    'orders/c/rebuild/': ['none', [storedTrace]],
  });
}

const sources = ['0.7.0', '0.8.0'].flatMap((version): [string, string, string[]][] => [
  ['data directory', version, ['n1']],
  ['backup', version, ['restored', '--restore', 'fixture.backup']],
]);

test.each(sources)('indexes, trimming and traced tasks continue from a %s of %s', async (source, version, data) => {
  const { kv, address, expected, trim } = await startFixture(version, data);
  if (source === 'data directory') {
    // These writes followed the backup. They are only in the Raft log, and level 12 would refuse them.
    expect(await (await connectWith(address, expected.token)).count({ prefix: 'level/' })).toBe(2);
    expect((await kv.leases()).map(({ id }) => id)).toContain(expected.lease);
  }
  await expectIndexes(kv);
  await expectTrimContinues(kv, trim);
  await expectTracedWork(kv, expected.deadId);
});

// Reads that only improve a command's message.

import { beforeEach, expect, test, vi, type MockInstance } from 'vitest';
import { startAdvisoryRead, tryAdvisoryRead, type AdvisoryRead } from '../../src/cli/advisory-read.js';
import { testCluster } from '../../src/testing/index.js';

let write: MockInstance<typeof process.stderr.write>;
beforeEach(() => {
  write = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  return () => write.mockRestore();
});

const messages = () => write.mock.calls.map(([text]) => String(text).trimEnd());
const subject = 'the check';

test('a read that fails or hangs is skipped within a second, with a message', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  expect(await tryAdvisoryRead(kv, { subject, read: () => Promise.reject(new Error('bad\n')) })).toBeUndefined();
  const startMs = kv.clock.nowMs();
  const read = vi.fn<AdvisoryRead<never>['read']>(() => new Promise(() => undefined));
  expect(await tryAdvisoryRead(kv, { subject, advice: 'look yourself', needs: 'root', read })).toBeUndefined();
  expect(kv.clock.nowMs() - startMs).toBeCloseTo(1_000, -1);
  expect(read.mock.calls[0]?.[0].signal.aborted).toBe(true);
  expect(messages()).toEqual([
    expect.stringMatching(/^skipped the check \(bad\\.+\)$/),
    'skipped the check (it took more than 1000 ms); look yourself',
  ]);
});

test('a read that was started early may last until a second after its result is needed', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  const start = (durationMs: number) =>
    startAdvisoryRead(kv, { subject }, (signal) => kv.clock.sleep(durationMs, { signal }).then(() => 'read'));
  const reads = [
    start(5_500),
    start(60_000),
    startAdvisoryRead(kv, { subject }, () => Promise.reject(new Error('bad'))),
  ];
  await cluster.advance(5_000);
  expect(messages()).toEqual([]);
  const startMs = kv.clock.nowMs();
  expect(await Promise.all(reads.map((tryResult) => tryResult()))).toEqual(['read', undefined, undefined]);
  expect(kv.clock.nowMs() - startMs).toBeCloseTo(1_000, -1);
  expect(messages()).toEqual(['skipped the check (bad)', 'skipped the check (it took more than 1000 ms)']);
});

test('a read is sent only if the caller has its rights', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const { access } = cluster.client();
  await access.putRole({ name: 'jobs', grants: [{ prefix: 'jobs/', read: true }] });
  await access.putUser({ name: 'admin', roles: ['root'] });
  await access.putUser({ name: 'cron', roles: ['jobs'] });
  const root = cluster.client({ token: (await access.createToken('admin')).token });
  const cron = cluster.client({ token: (await access.createToken('cron')).token });
  const check = { subject, read: () => Promise.resolve('read') };
  expect(await tryAdvisoryRead(cron, { ...check, needs: 'root' })).toBe('read');
  await root.access.enable();
  expect(await tryAdvisoryRead(root, { ...check, needs: 'root' })).toBe('read');
  expect(await tryAdvisoryRead(cron, { ...check, needs: [{ prefix: 'jobs/a/' }] })).toBe('read');
  expect(await tryAdvisoryRead(cron, { ...check, needs: 'root', isQuietWithoutRights: true })).toBeUndefined();
  const anonymous = cluster.client();
  expect(await tryAdvisoryRead(anonymous, { ...check, needs: 'root', isQuietWithoutRights: true })).toBeUndefined();
  expect(messages()).toEqual([]);
  expect(await tryAdvisoryRead(cron, { ...check, needs: [{ key: 'jobs/a' }, { prefix: 'j' }] })).toBeUndefined();
  expect(messages()).toEqual(['skipped the check (it needs the right to read more keys)']);
});

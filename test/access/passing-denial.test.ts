// Discovery and live views when their user loses its role for a while.

import { inspect } from 'node:util';
import { afterEach, expect, test, vi } from 'vitest';
import { service } from '../../src/kit/index.js';
import { collect } from '../kit/log-fixture.js';
import { accessWorld, codeOf, readWrite } from './world.js';

afterEach(() => vi.restoreAllMocks());

test('discovery refuses reads and backs off during a denial, and then follows again', async () => {
  const { cluster, admin, user } = await accessWorld({ nodes: 1 });
  const { kv } = await user('ada', readWrite('api/'));
  const retired = await service(admin, 'api/').register({ address: 'old' });
  const instances = await service(kv, 'api/').discover();
  const reading = codeOf(collect(instances.changes()));
  const watch = vi.spyOn(kv, 'watch');
  await admin.access.putUser({ name: 'ada', roles: [] });
  expect(await reading).toBe('DENIED');
  await retired.close();
  await service(admin, 'api/').register({ address: 'new' });
  await cluster.advance(10_000);
  for (const read of [() => instances.pick(), () => instances.size, () => instances.instances, () => [...instances]])
    expect(read).toThrow(expect.objectContaining({ code: 'DENIED' }));
  expect(instances.status.state).not.toBe('ended');
  expect(watch.mock.calls.length).toBeLessThan(7);

  await admin.access.putUser({ name: 'ada', roles: ['ada'] });
  await cluster.waitFor(
    () => instances.status.state === 'live' && instances.size === 1 && instances.pick()?.address === 'new',
  );
  const again = collect(instances.changes());
  await cluster.advance(10);
  instances.close();
  expect([await again, instances.status.state]).toMatchObject([[[{ address: 'new' }]], 'ended']);
});

test('a denied view refuses reads, and resumes when its user has the role again', async () => {
  const { cluster, admin, user } = await accessWorld({ nodes: 1 });
  const { kv } = await user('ada', readWrite('flags/'));
  await admin.put('flags/a', 'on');
  const [view, closed] = [await kv.live({ prefix: 'flags/' }), await kv.live({ prefix: 'flags/' })];
  await admin.access.putUser({ name: 'ada', roles: [] });
  await cluster.waitFor(() => [view, closed].every(({ status }) => status.state === 'stalled'));
  await admin.delete('flags/a');
  closed.close();
  await cluster.advance(5_000);
  for (const read of [() => view.get('flags/a'), () => view.has('flags/a'), () => view.size, () => [...view]])
    expect(read).toThrow(expect.objectContaining({ code: 'DENIED' }));
  expect(inspect(view)).toContain('stalled');

  await admin.access.putUser({ name: 'ada', roles: ['ada'] });
  await cluster.waitFor(() => view.status.state === 'live');
  expect(view.has('flags/a')).toBe(false);
  expect(closed.status.state).toBe('ended');
  expect(() => closed.size).toThrow('open a new view');
});

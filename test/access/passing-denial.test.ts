// Discovery and live views when their user loses its role for a while.

import { afterEach, expect, test, vi } from 'vitest';
import { platform } from '../../src/client/internal.js';
import { service } from '../../src/kit/index.js';
import { collect } from '../kit/log-fixture.js';
import { accessWorld, codeOf, readWrite } from './world.js';

afterEach(() => vi.restoreAllMocks());

const spyOnWarnings = () => vi.spyOn(platform, 'warn').mockImplementation(() => undefined);

test('discovery backs off during a denial, and then follows again', async () => {
  const warn = spyOnWarnings();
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
  expect([instances.pick()?.address, warn.mock.calls.length]).toEqual(['old', 1]);
  expect(instances.status.state).not.toBe('ended');
  expect(watch.mock.calls.length).toBeLessThan(7);

  await admin.access.putUser({ name: 'ada', roles: ['ada'] });
  await cluster.waitFor(() => instances.size === 1 && instances.pick()?.address === 'new');
  const again = collect(instances.changes());
  await cluster.advance(10);
  instances.close();
  expect([await again, instances.status.state]).toMatchObject([[[{ address: 'new' }]], 'ended']);
});

test('a failed view warns once when it is read, and never after close', async () => {
  const warn = spyOnWarnings();
  const { cluster, admin, user } = await accessWorld({ nodes: 1 });
  const { kv } = await user('ada', readWrite('flags/'));
  const open = () => kv.live({ prefix: 'flags/' });
  const views = await Promise.all([open(), open(), open(), open(), open()]);
  const [closed, ...others] = views;
  await admin.access.putUser({ name: 'ada', roles: [] });
  await cluster.waitFor(() => views.every(({ status }) => status.state === 'ended'));
  closed.close();
  closed.get('flags/a');
  expect(warn).not.toHaveBeenCalled();
  for (let round = 0; round < 2; round++) {
    const found = [others[0].get('flags/a'), others[1].has('flags/a'), others[2].size, [...others[3]]];
    expect(found).toEqual([undefined, false, 0, []]);
    expect(warn.mock.calls).toEqual(Array(4).fill([expect.stringMatching(/live view has failed.*DENIED/)]));
  }
});

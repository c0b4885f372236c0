// A search keeps none of its runs, even if their instances end in the middle of their work.

import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import { z } from 'zod';
import type { Kvorum } from '../../../src/client/index.js';
import { log, task } from '../../../src/kit/index.js';
import { until } from '../../waiting.js';
import { runOnce } from './searches.js';

setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc') as () => void;
const forever = () => new Promise<void>(() => undefined);

test('the clients of ended runs are collected, although they held locks and ran handlers', async () => {
  const clients: WeakRef<Kvorum>[] = [];
  const start = async (kv: Kvorum) => {
    clients.push(new WeakRef(kv));
    void kv.withLock('lock', forever);
    void kv.lead('leader', forever);
    const [jobs, events] = [task(kv, 'jobs/', { input: z.string() }), log(kv, 'events/', { Said: z.string() })];
    jobs.work(forever);
    events.follow('reader', { Said: forever });
    await Promise.all([jobs.start('a'), events.publish({ type: 'Said', data: 'a' }), kv.live({ prefix: 'a' })]);
  };
  for (let count = 0; count < 5; count++) {
    await runOnce(async (world) => {
      await world.service('holder', start, { instances: 1 })(() => undefined);
      await world.kv.clock.sleep(1_000);
    });
  }
  expect(clients.length).toBeGreaterThanOrEqual(5);

  // V8 may keep the latest run for a while.
  await until(() => {
    collectGarbage();
    return clients.filter((client) => client.deref() !== undefined).length <= 2;
  }, 'the runs to be collected');
});

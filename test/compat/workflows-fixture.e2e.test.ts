// A node of an earlier release was killed while four tasks waited: for a sleep, for a message that never comes, for two
// messages of which one had arrived, and for children in a paused queue. This release must end every wait and fire the
// overdue schedule. Every step increments a counter in its transaction, so the counters show repeated or lost work.

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { z } from 'zod';
import { task } from '../../src/kit/index.js';
import { extractFixture } from './fixtures.js';
import { freePorts } from '../ports.js';
import { until } from '../waiting.js';
import { cleanUpAll, connectTo, onCleanup, startCommand, temporaryDirectory } from '../e2e/processes.js';

afterEach(cleanUpAll);

const dayMs = 86_400_000;
/** The fixture's records date from 2020, and must not expire during the test. */
const centuryMs = 100 * 365 * dayMs;
const results = { sleeping: 'woke', expiring: 'expired', mailbox: 'late early', parent: 'book sent,pen sent' };

const sources = ['0.3.0', '0.4.0', '0.5.0', '0.6.0', '0.7.0', '0.8.0'].flatMap(
  (version): [string, string, string[]][] => [
    [version, 'data directory', ['n1']],
    [version, 'encrypted backup', ['restored', '--restore', 'workflows.backup.age', '--identity', 'key.txt']],
  ],
);

test.each(sources)(
  'the tasks of %s finish from its %s, and each step takes effect once',
  async (version, _source, data) => {
    const cwd = temporaryDirectory();
    extractFixture(`workflows-${version}`, cwd);
    const address = `127.0.0.1:${(await freePorts(1)).join()}`;
    const cluster = { members: [{ id: 'n1', address }], wal: { segmentBytes: 65_536 } };
    writeFileSync(join(cwd, 'cluster.json'), JSON.stringify(cluster));
    startCommand(['start', '--cluster', 'cluster.json', '--node', 'n1', '--data-dir', ...data], { cwd });
    const kv = await connectTo([address]);
    const openQueue = (prefix: string) => task(kv, prefix, { input: z.string(), keepMs: centuryMs });
    const [orders, parcels, reports] = [openQueue('orders/'), openQueue('parcels/'), openQueue('reports/')];
    expect(await parcels.limits()).toMatchObject({ running: 7, isPaused: true });

    const workers = [
      orders.work(async (name, context) => {
        const receive = (step: string, timeoutMs: number) => context.receive(step, { schema: z.string(), timeoutMs });
        const wait = async (): Promise<string> => {
          if (name === 'expiring') return (await receive('approval', dayMs)) ?? 'expired';
          if (name === 'mailbox') return `${await receive('go', centuryMs)} ${await receive('note', centuryMs)}`;
          if (name === 'parent') {
            const outcomes = await context.children('ship', parcels, ['book', 'pen']);
            return outcomes.map((outcome) => ('result' in outcome ? outcome.result : outcome.state)).join();
          }
          await context.sleep('night', dayMs);
          return 'woke';
        };
        await context.step('before', { run: ({ tx }) => void tx.increment(`n/${name}/before`) });
        const result = await wait();
        await context.step('after', { run: ({ tx }) => void tx.increment(`n/${name}/after`) });
        return result;
      }),
      parcels.work((item, { tx }) => {
        tx.increment(`n/parcel/${item}`);
        return `${item} sent`;
      }),
      reports.work((name, { tx }) => void tx.increment(`n/report/${name}`)),
    ];
    for (const worker of workers) onCleanup(() => worker.close());
    await parcels.resume();
    await orders.handle('mailbox').send('go', 'late');

    for (const [name, result] of Object.entries(results)) expect(await orders.handle(name).result()).toBe(result);
    await until(() => kv.get('n/report/sales'), 'the overdue schedule to fire');
    const steps = Object.keys(results).flatMap((name) => [`${name}/before`, `${name}/after`]);
    const effects = ['parcel/book', 'parcel/pen', 'report/sales', ...steps].map((name) => `n/${name}=1`);
    const counters = await kv.range({ prefix: 'n/' }).all();
    expect(counters.map((entry) => `${entry.keyText}=${entry.text()}`)).toEqual(effects.sort());
  },
);

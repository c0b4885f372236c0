// Keys with a TTL that an earlier release wrote keep their deadlines. The fixture dates from 1 January 2020, and the
// node's clock is set to two days later.

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { extractFixture } from './fixtures.js';
import { freePorts } from '../ports.js';
import { cleanUpAll, connectTo, startCommand, temporaryDirectory } from '../e2e/processes.js';

afterEach(cleanUpAll);

const dayMs = 86_400_000;

// Time does not pass in a stopped cluster. A restore counts the backup's age, and drops the keys of ordinary leases.
const sources = ['0.5.0', '0.6.0', '0.7.0', '0.8.0'].flatMap((version): [string, string, string[], object][] => [
  ['data directory', version, ['n1'], { short: 1, voucher: 20, updated: 20, extended: 10, kept: null, lock: 5 }],
  [
    'backup',
    version,
    ['restored', '--restore', 'fixture.backup'],
    { voucher: 18, updated: 18, extended: 8, kept: null },
  ],
]);

test.each(sources)(
  'the keys in a %s of %s have the right number of days left',
  async (_source, version, data, expectedDays) => {
    const cwd = temporaryDirectory();
    extractFixture(`ttls-${version}`, cwd);
    const address = `127.0.0.1:${(await freePorts(1)).join()}`;
    const cluster = { members: [{ id: 'n1', address }], wal: { segmentBytes: 65_536 } };
    writeFileSync(join(cwd, 'cluster.json'), JSON.stringify(cluster));
    const offsetMs = Date.now() - Date.UTC(2020, 0, 3);
    writeFileSync(join(cwd, 'clock.cjs'), `const { now } = Date; Date.now = () => now() - ${offsetMs};`);
    const environment = { NODE_OPTIONS: '--require ./clock.cjs' };
    startCommand(['start', '--cluster', 'cluster.json', '--node', 'n1', '--data-dir', ...data], { cwd, environment });

    const kv = await connectTo([address]);
    const days: Record<string, unknown> = {};
    for (const entry of await kv.range().all()) {
      expect(entry.text()).toBe(entry.keyText === 'updated' ? 'b' : 'a');
      const remainingMs = (await kv.getTtl(entry.key))?.remainingMs;
      days[entry.keyText] = remainingMs && Math.round(remainingMs / dayMs);
    }
    expect(days).toEqual(expectedDays);
  },
);

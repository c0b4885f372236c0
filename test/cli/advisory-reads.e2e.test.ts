// The reads that only improve a command's message leave no refusal in the audit log.

import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { z } from 'zod';
import { connect } from '../../src/client/index.js';
import { log, task } from '../../src/kit/index.js';
import { until, waitTimeoutMs } from '../waiting.js';
import { cleanUpAll, onCleanup, runCommand, startSingleNode, temporaryDirectory } from '../e2e/processes.js';

afterAll(cleanUpAll);

test('a user with only the rights that a command needs causes no refusal', async () => {
  const file = join(temporaryDirectory(), 'audit.log');
  const { client, cluster, environment } = await startSingleNode({ audit: { file } });
  const grants = ['jobs/', 'log/about', 'log/c/'].map((prefix) => ({ prefix, read: true, write: true }));
  await client.access.putRole({ name: 'jobs', grants });
  const connectAs = async (name: string, role: string) => {
    await client.access.putUser({ name, roles: [role] });
    const { token } = await client.access.createToken(name);
    const kv = await connect({ endpoints: cluster.endpoints, token, timeoutMs: waitTimeoutMs });
    onCleanup(() => kv.close());
    return { kv, token };
  };
  const [admin, { kv, token }] = [await connectAs('admin', 'root'), await connectAs('cron', 'jobs')];
  await admin.kv.access.enable();
  await log(admin.kv, 'log/', { Noted: z.string() }).publish({ type: 'Noted', data: '' });
  const lock = await kv.lock('jobs/report');
  const mails = task(kv, 'jobs/mails/', { input: z.string() });
  const handle = await mails.start('', { id: 'one' });
  const worker = mails.work(() => once(lock.signal, 'abort').then(() => undefined));
  await until(async () => (await handle.status())?.state === 'running', 'the task to run');

  const succeeds = async (line: string): Promise<boolean> =>
    (await runCommand(line.split(' '), { environment: { ...environment, KVORUM_TOKEN: token } })).code === 0;
  expect(await succeeds('lock jobs/report --wait 0')).toBe(false);
  const lines = ['lock --show jobs/report', 'task show jobs/mails/ one', 'task workers jobs/mails/'];
  expect(await succeeds('log retention log/ 90d')).toBe(false);
  for (const line of [...lines, 'log retention log/ 90d --yes', 'kit overview log/'])
    expect(await succeeds(line), line).toBe(true);
  expect(await succeeds('access user put other')).toBe(false);

  const refusals = () => readFileSync(file, 'utf8').match(/^.*"denied".*$/gm) ?? [];
  await until(() => refusals().some((line) => line.includes('listAccess')), 'the refusal of the change');
  expect(refusals()).toHaveLength(1);
  await lock.release();
  await worker.close();
});

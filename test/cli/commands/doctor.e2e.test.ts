// `kvorum doctor` and the slow-request log on running nodes, with TLS and access control.

import { createServer } from 'node:net';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Diagnosis } from '../../../src/cli/doctor/diagnosis.js';
import { NodeHttpClient } from '../../../src/cli/doctor/node-http.js';
import { exitCodes } from '../../../src/cli/terminal/exit-codes.js';
import { freePorts } from '../../ports.js';
import { until, untilMetricsExpire } from '../../waiting.js';
import { startUnhealthyCluster, type UnhealthyCluster } from '../../e2e/unhealthy-cluster.js';
import { cleanUpAll, onCleanup, runCommand } from '../../e2e/processes.js';

let cluster: UnhealthyCluster;

beforeAll(async () => {
  cluster = await startUnhealthyCluster();
});
afterAll(cleanUpAll);

const findingsOf = ({ findings }: Diagnosis): string[] => findings.map(({ check, node }) => `${check} ${node}`);

/** For a user without grants, who may not search the keys for logs. */
const skippableChecks = ['log-retention', ...(process.platform === 'linux' ? [] : ['file-limits'])];
const ranEveryCheck = ({ checks }: Diagnosis): boolean =>
  checks.every(({ name, status }) => status !== 'skipped' || skippableChecks.includes(name));

/** Repeats the command until it has these findings, because a stalled machine can hide a node or the leader. */
function untilFinds(
  expected: readonly string[],
  environment = cluster.environment,
  isComplete: (diagnosis: Diagnosis) => boolean = () => true,
) {
  let stdout = '';
  const poll = async () => {
    const result = await runCommand(['doctor', '--json'], { environment });
    stdout = result.stdout + result.stderr;
    const diagnosis = JSON.parse(result.stdout) as Diagnosis;
    const hasAll = expected.every((one) => findingsOf(diagnosis).includes(one));
    return hasAll && isComplete(diagnosis) && { ...diagnosis, code: result.code };
  };
  return until(poll, `the findings ${expected.join(', ')}`, () => stdout);
}

test('a user without grants finds the slow disk, the full disk and the expiring certificate, and changes nothing', async () => {
  const { client } = cluster;
  await client.access.putUser({ name: 'me', roles: ['root'] });
  await client.access.putUser({ name: 'viewer', roles: [] });
  const { token } = await client.access.createToken('viewer');
  await client.access.enable();
  const { revision } = await client.put('last', '');
  await until(
    async () => (await client.status()).nodes.every((node) => node.revision === revision),
    'every node to enforce access control',
  );
  const anonymous = { ...cluster.environment, KVORUM_CERT: '', KVORUM_CERT_KEY: '' };
  const denied = await until(async () => {
    const result = await runCommand(['doctor'], { environment: anonymous });
    return result.code !== exitCodes.unavailable && result;
  }, 'a node to respond');
  expect(denied).toMatchObject({ code: 7, stdout: '' });

  const expected = ['fsync n3', 'disk-space n2', 'certificates n1'];
  const found = await untilFinds(expected, { ...anonymous, KVORUM_TOKEN: token }, ranEveryCheck);
  expect(found.code).toBe(found.status === 'critical' ? 15 : 14);
  expect(findingsOf(found).filter((one) => /^(clocks|certificates|versions)/.test(one))).toEqual(['certificates n1']);
  expect((await client.getWithRevision('last')).revision).toBe(revision);
});

test('a dead member is critical, and writes that then wait for the slow disk count as slow', async () => {
  await cluster.stop('n2');
  const found = await untilFinds(['members n2', 'failure-tolerance null']);
  expect(found).toMatchObject({ status: 'critical', code: 15 });
  const slowWrites = async (): Promise<number> => {
    let count = 0;
    for (const address of cluster.endpoints.toSpliced(1, 1)) {
      const body = await cluster.get(address, '/metrics');
      count += Number(/^kvorum_slow_requests_total\{kind="write"\} (\d+)/m.exec(body)?.[1] ?? 0);
    }
    return count;
  };
  await untilMetricsExpire();
  const before = await slowWrites();
  await until(async () => {
    await cluster.client.put('slow', '');
    return (await slowWrites()) > before;
  }, 'a slow write');
});

test('without any node it exits with 5 and gives the reason', async () => {
  const endpoint = `127.0.0.1:${(await freePorts(1))[0]}`;
  const { code, stdout } = await runCommand(['doctor', '--endpoints', endpoint, '--timeout', '300ms']);
  expect(code).toBe(5);
  expect(stdout).toContain(`critical: members, node ${endpoint}: no response`);
  expect(stdout).toMatch(/^skipped +fsync/m);
});

test('a TLS handshake that stalls ends at the timeout', async () => {
  const silent = createServer((socket) => socket.resume().on('error', () => undefined));
  const [port] = await freePorts(1);
  await new Promise<void>((resolve) => silent.listen(port, '127.0.0.1', resolve));
  onCleanup(() => silent.close());
  const { credentials } = cluster;
  const http = new NodeHttpClient(`127.0.0.1:${port}`, { credentials, token: undefined, timeoutMs: 50 });
  await expect(http.get('/metrics').finally(() => http.close())).rejects.toThrow('no response within 50 ms');
});

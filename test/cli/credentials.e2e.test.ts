// The commands that open their own connections, against a cluster that needs both a certificate and a token.

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { freePorts } from '../ports.js';
import { cleanUpAll, runCommand, startCommand, temporaryDirectory, untilPrints } from '../e2e/processes.js';

const environment: Record<string, string> = { KVORUM_CA: 'certs/ca.crt' };
let cwd: string;
let address: string;

async function run(line: string): Promise<string> {
  const { code, stdout, stderr } = await runCommand(line.split(' '), { cwd, environment });
  expect(code, stdout + stderr).toBe(0);
  return stdout;
}

async function useNewCertificate(user: string): Promise<void> {
  await run(`cert user ${user}`);
  environment['KVORUM_CERT'] = `certs/user-${user}.crt`;
  environment['KVORUM_CERT_KEY'] = `certs/user-${user}.key`;
}

beforeAll(async () => {
  cwd = temporaryDirectory();
  address = environment['KVORUM_ENDPOINTS'] = `127.0.0.1:${(await freePorts(1))[0]}`;
  writeFileSync(join(cwd, 'cluster.json'), JSON.stringify({ name: 'shop', tls: {}, members: [{ id: 'n1', address }] }));
  await run('cert init shop');
  await run('cert node n1');
  await useNewCertificate('admin');
  const node = startCommand('start --cluster cluster.json --node n1 --data-dir data'.split(' '), { cwd });
  await untilPrints(node, /started as a cluster member/);
  await run('access user put admin --role root');
  await run('access enable');
  environment['KVORUM_TOKEN'] = /kvt_\w+/.exec(await run('access token create admin --ttl 1h'))?.[0] ?? '';
  // This certificate has no rights of its own.
  await useNewCertificate('guest');
});
afterAll(cleanUpAll);

test('bench', async () => {
  const report = await run(`bench --endpoints ${address} --ops put --clients 1 --total 5 --keys 5 --warm-up 0 --json`);
  expect(JSON.parse(report)).toMatchObject({ results: [{ failed: 0 }] });
});

test('chaos', async () => {
  const summary = await run(`chaos --endpoints ${address} --seconds 5 --faults none --clients 2 --out report`);
  expect(summary).not.toContain('DENIED');
  expect(readFileSync(join(cwd, 'report/report.html'), 'utf8')).not.toContain(environment['KVORUM_TOKEN']);
});

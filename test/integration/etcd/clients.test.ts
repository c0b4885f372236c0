// The Go, Python and npm clients of etcd keep their logins, locks, leases and watches for several token lifetimes,
// with TLS and a password. The lifetime is shortened by moving the node's wall clock, which takes no real time.

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Etcd3 } from 'etcd3';
import { afterAll, expect, onTestFinished, test, vi } from 'vitest';
import { accessLimits } from '../../../src/kv/access/model.js';
import { systemClock } from '../../../src/server/platform.js';
import { caOf, issued } from '../../certificates/helpers.js';
import { adminToken, initialAccess, planNodes } from '../../e2e/closed-nodes.js';
import { cleanUpAll, onCleanup, startProgram, temporaryDirectory, untilPrints } from '../../e2e/processes.js';
import { AbortWait, until } from '../../waiting.js';
import { describeWithProgram } from '../programs.js';
import { isFullRun } from '../../iterations.js';

const password = 'secret';
const source = (name: string): string => join(import.meta.dirname, 'clients', name);
/** Where Debian installs golang-etcd-server-dev, and the interpreter for which it installs python3-etcd3. */
const goPath = process.env['ETCD_GOPATH'] ?? '/usr/share/gocode';
const python = process.env['ETCD_PYTHON'] ?? '/usr/bin/python3';

afterAll(cleanUpAll);

async function buildGoClient(go: string): Promise<string> {
  const program = join(temporaryDirectory(), 'client');
  const environment = { GO111MODULE: 'off', GOFLAGS: '', GOPATH: goPath };
  const build = startProgram(go, ['build', '-ldflags=-s -w', '-o', program, source('client.go')], { environment });
  expect(await build.result).toMatchObject({ code: 0, stderr: '' });
  return program;
}

/** The same as clients/client.go. */
async function startNpmClient(address: string, caFile: string, fail: (error: unknown) => void): Promise<void> {
  const credentials = { rootCertificate: readFileSync(caFile) };
  const client = new Etcd3({ hosts: `https://${address}`, credentials, auth: { username: 'orders', password } });
  onCleanup(() => client.close());
  const lease = client.lease(600).on('lost', fail);
  onCleanup(() => lease.release());
  await client.lock('orders/locks/npm').ttl(600).acquire();
  const watcher = await client.watch().key('orders/beat').create();
  onCleanup(() => watcher.cancel());
  watcher.on('error', fail).on('disconnected', fail);
  watcher.on(
    'put',
    ({ value }) =>
      void lease
        .keepaliveOnce()
        .then(() => lease.put('orders/seen/npm').value(value).exec())
        .catch(fail),
  );
}

async function startSecureNode() {
  const [folder, ca] = [temporaryDirectory(), caOf()];
  const { cert, key } = issued(ca, 'node/n1', { hosts: ['localhost'] });
  for (const [name, text] of Object.entries({ 'ca.crt': ca.pem, 'node-n1.crt': cert, 'node-n1.key': key }))
    writeFileSync(join(folder, name), text);
  const nodes = await planNodes(1, { name: 'shop', tls: { folder, clients: 'none' } });
  const { address } = await nodes.start(0, { initialAccess });
  const admin = await nodes.connect({ token: adminToken, tls: { ca: ca.pem, servername: 'localhost' } });
  await admin.access.putUser({ name: 'orders', roles: ['orders'], password });
  return { admin, address: address.replace('127.0.0.1', 'localhost'), caFile: join(folder, 'ca.crt') };
}

describeWithProgram('go', 'the Go, Python and npm clients of etcd', (go) => {
  test.runIf(isFullRun)('keep their logins, locks, leases and watches past the lifetime of a token', async () => {
    const [goClient, { admin, address, caFile }] = await Promise.all([buildGoClient(go), startSecureNode()]);
    const parts = [address, caFile, password];
    const options = { environment: { no_proxy: 'localhost', NO_PROXY: 'localhost' } };
    const programs = [
      startProgram(goClient, parts, options),
      startProgram(python, [source('client.py'), ...parts], options),
    ];
    const failures: unknown[] = [];
    for (const { result } of programs) void result.then(({ stderr }) => failures.push(stderr));
    await startNpmClient(address, caFile, (error) => failures.push(error));
    await Promise.all(programs.map((program) => untilPrints(program, /^ready$/m)));

    const read = (prefix: string) => admin.range({ prefix }).all();
    const logins = () => admin.access.tokens({ user: 'orders' });
    const [locks, firstLogins] = [await read('orders/locks/'), await logins()];
    expect(locks).toHaveLength(3);
    let aheadMs = 0;
    const clock = vi.spyOn(systemClock, 'wallMs').mockImplementation(() => Date.now() + aheadMs);
    onTestFinished(() => clock.mockRestore());
    const stepMs = accessLimits.loginTtlMs / 3;
    for (let beat = 1; beat <= 7; beat++) {
      aheadMs += stepMs;
      await admin.put('orders/beat', String(beat));
      const isDone = async (): Promise<boolean> => {
        if (failures.length > 0) throw new AbortWait(`a client failed at beat ${beat}: ${failures.join('; ')}`);
        const seen = (await read('orders/seen/')).filter((entry) => entry.text() === String(beat));
        const extended = (await logins()).filter(({ expiresMs = 0 }) => expiresMs > Date.now() + aheadMs + 2 * stepMs);
        return seen.length === 3 && extended.length >= 3;
      };
      await until(isDone, `all clients to report beat ${beat}`, () => failures);
    }
    expect(await read('orders/locks/')).toEqual(locks);
    // A client that still has a login from before the first beat has not needed to log in again.
    const firstIds = new Set(firstLogins.map(({ id }) => id));
    const valid = (await logins()).filter(({ expiresMs = 0 }) => expiresMs > Date.now() + aheadMs);
    expect(valid.filter(({ id }) => firstIds.has(id)).length).toBeGreaterThanOrEqual(3);
    expect(failures).toEqual([]);
  });
});

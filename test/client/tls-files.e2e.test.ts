// A client rereads the TLS files that it was given as paths.

import { execFileSync } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, expect, test, vi } from 'vitest';
import { checkTls } from '../../src/client/arguments.js';
import { connect } from '../../src/client/index.js';
import { platform } from '../../src/client/links/platform.js';
import { openCredentials } from '../../src/client/links/tls-files.js';
import { caOf, issued, type TestLeaf } from '../certificates/helpers.js';
import { cleanUpAll, onCleanup, temporaryDirectory } from '../e2e/processes.js';
import { waitTimeoutMs } from '../waiting.js';
import { TinyServer } from './tiny-server.js';

const [ca, nextCa] = [caOf(), caOf()];
const orders = issued(ca, 'user/orders');

afterEach(async () => {
  vi.restoreAllMocks();
  await cleanUpAll();
});

function pathsIn(directory: string): TestLeaf {
  return { ca: join(directory, 'ca'), cert: join(directory, 'cert'), key: join(directory, 'key') };
}

function save(leaf: TestLeaf, paths = pathsIn(temporaryDirectory())): TestLeaf {
  for (const name of ['ca', 'cert', 'key'] as const) writeFileSync(paths[name], leaf[name]);
  return paths;
}

function replaceByPipe(path: string): void {
  rmSync(path);
  execFileSync('mkfifo', [path]);
}

/** Returns a function that reloads the files, and gives `adopted` or the warning. */
async function open(paths: TestLeaf): Promise<() => Promise<string | undefined>> {
  let nowMs = 0;
  vi.spyOn(platform, 'nowMs').mockImplementation(() => nowMs);
  // A dial then waits for the reload, however slow the machine is.
  const startTimer = platform.setTimeout;
  vi.spyOn(platform, 'setTimeout').mockImplementation((callback) => startTimer(callback, waitTimeoutMs));
  const warn = vi.spyOn(platform, 'warn').mockReturnValue();
  const source = await openCredentials(checkTls(paths), 0);
  return async () => {
    const before = await source.current();
    nowMs += 60_000;
    return (await source.current()) === before ? warn.mock.lastCall?.[0] : 'adopted';
  };
}

test('a client follows a new CA, although its working directory has changed', async () => {
  const server = await new TinyServer(undefined, issued(ca, 'node/n1')).start();
  onCleanup(() => server.stop());
  const [home, directory] = [process.cwd(), temporaryDirectory()];
  const paths = save(orders, pathsIn(directory));
  process.chdir(directory);
  const options = { endpoints: [server.endpoint], tls: pathsIn('.'), timeoutMs: waitTimeoutMs };
  await using kv = await connect(options).finally(() => process.chdir(home));
  await server.stop();
  save(issued(nextCa, 'user/orders'), paths);
  server.tls = issued(nextCa, 'node/n1');
  await server.start();
  await expect(kv.put('k', 'v')).resolves.toBeDefined();
});

test.each<[string, RegExp, (paths: TestLeaf) => unknown]>([
  ['another user', /user.admin instead of .*user.orders/, (paths) => save(issued(ca, 'user/admin'), paths)],
  [
    'another cluster',
    /bank.* instead of/,
    (paths) => save(issued(caOf('bank'), 'user/orders', { cluster: 'bank' }), paths),
  ],
  ['a missing file', /tls.key: .* is missing/, ({ key }) => rmSync(key)],
  ['a pipe', /no longer a regular file/, ({ key }) => replaceByPipe(key)],
  ['an empty file', /no certificate/, ({ cert }) => writeFileSync(cert, '')],
  ['half a CA bundle', /not renewed/, (paths) => writeFileSync(paths.ca, ca.pem + nextCa.pem.slice(0, 200))],
  [
    'a new certificate with the old key',
    /not renewed/,
    ({ cert }) => writeFileSync(cert, issued(ca, 'user/orders').cert),
  ],
])('the credentials stay if a reload finds %s', async (_name, warning, change) => {
  const paths = save(orders);
  const reload = await open(paths);
  change(paths);
  expect(await reload()).toMatch(warning);
  rmSync(paths.key, { force: true });
  save(issued(nextCa, 'user/orders'), paths);
  expect(await reload()).toBe('adopted');
});

test('a pipe is read once, and the files beside it are reread', async () => {
  const paths = save(orders);
  replaceByPipe(paths.key);
  const [reload] = await Promise.all([open(paths), writeFile(paths.key, orders.key)]);
  expect(await reload()).toBe('adopted');
});

test('a rejection of files that were just read is final, unlike one after a lost connection', async () => {
  const source = await openCredentials(checkTls(save(orders)), 0);
  const used = await source.current();
  expect(source.onHandshakeFailed(used)).toBe(false);
  source.onConnectionLost();
  expect(source.onHandshakeFailed(used)).toBe(true);
});

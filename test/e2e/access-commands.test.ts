// `kvorum access` on one cluster: the commands of the guide, then the other commands, then recovery
// from a lock-out. Each test continues from the one before.

import { existsSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { createProgram } from '../../src/cli/main.js';
import { exitCodeForError } from '../../src/cli/terminal/exit-codes.js';
import { connect, type KvorumClient } from '../../src/client/index.js';
import { loadClusterFile, startServer, type RunningServer } from '../../src/embedded/index.js';
import { freePorts } from '../ports.js';
import { until, waitTimeoutMs } from '../waiting.js';
import { blocksOf, readPage, sectionOf } from './doc-examples.js';
import { cleanUpAll, onCleanup, runCommand, startCommand, temporaryDirectory, untilPrints } from './processes.js';

const directory = temporaryDirectory();
const servers: RunningServer[] = [];
let endpoints: string[];
let environment: Record<string, string>;

function writeClusterFile(name: string, addresses: readonly string[]): string {
  const members = addresses.map((address, index) => ({ id: `n${index + 1}`, address }));
  writeFileSync(join(directory, name), JSON.stringify({ members }));
  return join(directory, name);
}

async function open(token: string | undefined, addresses = endpoints): Promise<KvorumClient> {
  const kv = await connect({ endpoints: addresses, token, timeoutMs: waitTimeoutMs });
  onCleanup(() => kv.close());
  return kv;
}

/** Runs a command in this process, which is much cheaper than starting one. */
async function kvorum(argv: readonly string[], variables: Record<string, string> = {}) {
  let stdout = '';
  for (const [name, value] of Object.entries({ ...environment, ...variables })) vi.stubEnv(name, value);
  const write = vi.spyOn(process.stdout, 'write').mockImplementation((text, done?: unknown) => {
    stdout += Buffer.from(text).toString();
    if (typeof done === 'function') (done as () => void)();
    return true;
  });
  const messages = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  try {
    await (await createProgram(argv, true)).parseAsync(argv, { from: 'user' });
    return { stdout, error: undefined };
  } catch (error) {
    return { stdout, error: error as Error };
  } finally {
    write.mockRestore();
    messages.mockRestore();
    vi.unstubAllEnvs();
  }
}

/** Runs `kvorum access … --json`, and returns the documents that it printed. */
async function access(line: string): Promise<unknown[]> {
  const { stdout, error } = await kvorum(['access', ...line.split(' '), '--json']);
  if (error !== undefined) throw error;
  return stdout.split('\n').flatMap((each) => (each === '' ? [] : [JSON.parse(each) as unknown]));
}

async function recoveryToken(dataDirectory: string): Promise<string> {
  const path = join(dataDirectory, 'recovery.token');
  await until(() => existsSync(path), 'the recovery token');
  expect(statSync(path).mode & 0o777).toBe(0o600);
  return readFileSync(path, 'utf8');
}

beforeAll(async () => {
  endpoints = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
  environment = { KVORUM_ENDPOINTS: endpoints.join(), KVORUM_TIMEOUT: `${waitTimeoutMs}ms` };
  const cluster = loadClusterFile(writeClusterFile('cluster.json', endpoints));
  for (const { nodeId } of cluster.members) {
    const dataDirectory = join(directory, nodeId);
    const server = await startServer({ nodeId, cluster, dataDirectory, logLevel: 'silent' });
    onCleanup(() => server.stop());
    servers.push(server);
  }
  await (await open(undefined)).close();
});
afterAll(cleanUpAll);

test('the commands of the guide print what their comments say', async () => {
  const page = readPage('guides/access.md');
  const file = join(directory, 'access.yaml');
  writeFileSync(file, blocksOf(sectionOf(page, 'Keep users and roles in a file'), 'yaml').join(''));
  const lines = blocksOf(page, 'sh').join('').trim().split('\n');
  for (const line of lines) {
    const [text = '', comment = ''] = line.split('  # ');
    if (text.startsWith('ID=')) {
      environment['ID'] = environment['BILLING_TOKEN']?.split('_')[1] ?? '';
      continue;
    }
    const expanded = text.replace(/"?\$([A-Z_]+)"?/g, (_all, name: string) => environment[name] ?? '');
    const [, captured, token, message = ''] =
      /^(?:export )?(?:(\w+)=\$\(|KVORUM_TOKEN=(\S+) )?kvorum ([^)]*)\)?$/.exec(expanded) ?? [];
    const argv = message.split(' ').map((word) => (word === 'access.yaml' ? file : word));
    const { stdout, error } = await kvorum(argv, token === undefined ? {} : { KVORUM_TOKEN: token });
    const code = /lacks|not valid/.test(comment) ? 7 : comment.startsWith('no user') ? 1 : 0;
    expect(stdout + (error?.message ?? ''), line).toContain(comment);
    expect(error === undefined ? 0 : exitCodeForError(error), line).toBe(code);
    if (captured !== undefined) environment[captured] = stdout.trim();
  }
});

test('check fails until every recent caller has a user', async () => {
  await expect(access('check')).rejects.toThrow('clients that match no user are denied');
  await access('user put anonymous');
  expect(await access('check')).toEqual([
    { isEnabled: true, rootUsers: ['admin'], unknownCallers: [], unreachable: [] },
  ]);
  await access('user remove anonymous');
});

test('an exported file applies without changes, and a stale one changes nothing', async () => {
  const path = join(directory, 'exported.json');
  await access(`export ${path}`);
  expect(await access(`apply ${path}`)).toMatchObject([{ changes: [] }]);
  await access('role put reader --all-keys read --write a\\xff --verb operate');
  await expect(access(`apply ${path}`)).rejects.toMatchObject({ code: 'CONFLICT' });
  await expect(access('role remove reader --if-version 1')).rejects.toMatchObject({ code: 'CONFLICT' });
  expect(await access('role list')).toContainEqual({
    name: 'reader',
    grants: [
      { prefixBase64: 'Yf8=', write: true },
      { prefix: '', read: true },
    ],
    verbs: ['operate'],
  });
  writeFileSync(path, readFileSync(path, 'utf8').replace(/"version":\d+,/, ''));
  expect(await access(`apply ${path}`)).toMatchObject([
    { changes: [{ action: 'remove', kind: 'role', name: 'reader' }] },
  ]);
  await expect(access('role put open --read=')).rejects.toThrow('use --all-keys');
});

test('a password from stdin logs in, whatever KVORUM_TOKEN holds', async () => {
  await access('user put ada --role orders --limit streams=5');
  const set = await runCommand(['access', 'user', 'password', 'ada'], { environment, input: ' a b \r\n' });
  expect(set).toMatchObject({ code: 0 });
  expect(await access('user list')).toContainEqual({
    name: 'ada',
    roles: ['orders'],
    hasPassword: true,
    limits: { streams: 5 },
  });
  const stale = { ...environment, KVORUM_TOKEN: 'stale' };
  const { stdout } = await runCommand(['access', 'login', 'ada'], { environment: stale, input: ' a b ' });
  const admin = environment;
  environment = stale;
  await expect(access('whoami')).rejects.toThrow(/^KVORUM_TOKEN is not an access token(?!.*stale)/);
  environment = { ...admin, KVORUM_TOKEN: stdout };
  expect(await access('whoami')).toMatchObject([{ user: 'ada', roles: ['orders'] }]);
  await access('logout');
  environment = admin;
  expect(await access('token list --user ada')).toEqual([]);
});

test('a token that is given as an option is not repeated in the error', async () => {
  const { code, stderr } = await runCommand(['access', 'whoami', '--token=hunter2'], { environment });
  expect([code, stderr.includes('KVORUM_TOKEN'), stderr.includes('hunter2')]).toEqual([2, true, false]);
});

test('a mirror refuses to copy if only its source has access control on', async () => {
  const address = `127.0.0.1:${(await freePorts(1))[0]}`;
  const cluster = loadClusterFile(writeClusterFile('target.json', [address]));
  const dataDirectory = join(directory, 'target');
  const target = await startServer({ nodeId: 'n1', cluster, dataDirectory, logLevel: 'silent' });
  onCleanup(() => target.stop());
  const mirror = await runCommand(['mirror', '--to', address, '--switch-over', '--overwrite'], { environment });
  expect(mirror).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('the source has access control on and the target does not') as string,
  });
});

test('a restored cluster is closed until recovery writes a root token', async () => {
  const token = environment['KVORUM_TOKEN'];
  const addresses = [`127.0.0.1:${(await freePorts(1))[0]}`];
  const dataDirectory = join(directory, 'restored');
  const restored = await startServer({
    nodeId: 'n1',
    cluster: loadClusterFile(writeClusterFile('restored.json', addresses)),
    dataDirectory,
    restore: await (await open(token)).backup(),
    recoverAccess: true,
    logLevel: 'silent',
  });
  onCleanup(() => restored.stop());
  const root = await open(await recoveryToken(dataDirectory), addresses);
  expect((await root.get('orders/1'))?.text()).toBe('paid');
  for (const old of [token, undefined]) await expect(open(old, addresses)).rejects.toMatchObject({ code: 'DENIED' });
});

test('start --recover-access on one member writes a root token for one hour, and audits it without the secret', async () => {
  await servers[2]?.stop();
  const dataDirectory = join(directory, 'n3');
  const flags = ['--cluster', join(directory, 'cluster.json'), '--data-dir', dataDirectory];
  const node = startCommand(['start', ...flags, '--recover-access']);
  await untilPrints(node, /wrote a root token/);
  const token = await recoveryToken(dataDirectory);
  const root = await open(token);
  const { tokenId, ...identity } = await root.access.whoami();
  expect(identity).toMatchObject({ isEnabled: true, user: 'admin', roles: ['root'] });
  const { createdMs = 0, expiresMs } = (await root.access.tokens()).find(({ id }) => id === tokenId) ?? {};
  expect(expiresMs).toBe(createdMs + 3_600_000);
  expect(node.stderr()).toMatch(/"event":"audit".*"operation":"recoverAccess"/);
  expect(node.stdout() + node.stderr()).not.toContain(token.trim().slice(-64));
});

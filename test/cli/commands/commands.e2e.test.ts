// Runs the CLI commands against a real cluster, and checks stdout, stderr and exit codes.

import { formatLevels } from '../../../src/kv/format-level.js';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { caOf, issued } from '../../certificates/helpers.js';
import { TinyServer } from '../../client/tiny-server.js';
import { freePorts } from '../../ports.js';
import {
  commandPath,
  cleanUpAll,
  onCleanup,
  runCommand,
  runUntil,
  runUntilNodeResponds,
  startCluster,
  startCommand,
  startProgram,
  temporaryDirectory,
  untilPrints,
  type CommandOptions,
  type CommandResult,
  type TestCluster,
} from '../../e2e/processes.js';

let shared: TestCluster;

beforeAll(async () => {
  shared = await startCluster();
});

/** Bash reads `.bashrc` when its stdin is a socket, and Node's pipes are sockets. */
const noRc = '--norc';

afterAll(cleanUpAll);

function kvorum(parts: readonly string[], options: CommandOptions = {}): Promise<CommandResult> {
  const environment = { ...shared.environment, ...options.environment };
  return runCommand(parts, { ...options, environment });
}

describe('a cluster with TLS', () => {
  const ca = caOf();
  const { cert, key } = issued(ca, 'user/orders');

  test('accepts its own client certificate and rejects one from another cluster', async () => {
    const tls = { ...issued(ca, 'node/n1'), requestCert: true };
    const server = await new TinyServer(0, tls).start();
    onCleanup(() => server.stop());
    const directory = temporaryDirectory();
    const save = (name: string, text: string): string => {
      writeFileSync(join(directory, name), text);
      return join(directory, name);
    };
    const flags = ['--endpoints', server.endpoint, '--ca', save('ca.crt', ca.pem)];
    // Containers often receive the PEM text instead of a file path.
    const environment = { KVORUM_CERT: cert, KVORUM_CERT_KEY: key };
    expect(await kvorum(['put', 'k', 'v', ...flags], { environment })).toMatchObject({ code: 0 });
    const files = ['--cert', save('own.crt', cert), '--key', save('own.key', key)];
    expect(await kvorum(['get', 'k', ...flags, ...files])).toMatchObject({ code: 0, stdout: 'v' });
    const other = issued(ca, 'user/orders', { cluster: 'wares' });
    const foreign = { KVORUM_CERT: other.cert, KVORUM_CERT_KEY: other.key };
    const refused = await runUntilNodeResponds(['get', 'k', ...flags, '--timeout', '3s'], {
      environment: foreign,
    });
    expect(refused).toMatchObject({ code: 5, stdout: '' });
    expect(refused.stderr).toContain('it belongs to the cluster shop, not wares');
  });

  test('does not print the contents of an unusable private key', async () => {
    const [, secret = ''] = key.split('\n');
    for (const broken of [secret, key.replace('PRIVATE', 'PUBLIC'), key.slice(0, -40)]) {
      const environment = { KVORUM_CA: ca.pem, KVORUM_CERT: cert, KVORUM_CERT_KEY: broken };
      const { code, stdout, stderr } = await kvorum(['get', 'k', '--json'], { environment });
      expect({ code, stdout }).toEqual({ code: 2, stdout: '' });
      expect(stderr).toMatch(/tls.key/);
      expect(stderr).not.toContain(secret.slice(0, 20));
    }
  });
});

describe('put and get', () => {
  test('put prints the revision and get prints the bare value', async () => {
    const put = await kvorum(['put', 'text', 'Grüße']);
    expect(put).toMatchObject({ code: 0, stderr: '' });
    expect(put.stdout).toMatch(/^revision \d+\n$/);
    const get = await kvorum(['get', 'text']);
    expect(Buffer.from(get.stdout, 'latin1').toString()).toBe('Grüße');
    expect(get).toMatchObject({ code: 0, stderr: '' });
  });

  test('every byte value survives stdin and stdout', async () => {
    const bytes = Buffer.from(Array.from({ length: 100_000 }, (_, index) => (index * 7) % 256));
    expect((await kvorum(['put', 'bytes', '-'], { input: bytes })).code).toBe(0);
    const { stdout } = await kvorum(['get', 'bytes']);
    expect(Buffer.from(stdout, 'latin1').equals(bytes)).toBe(true);
    const json = JSON.parse((await kvorum(['get', 'bytes', '--json'])).stdout) as Record<string, unknown>;
    expect(Buffer.from(String(json['valueBase64']), 'base64').equals(bytes)).toBe(true);
    expect(json['value']).toBeUndefined();
  });

  test('an empty value is a value; a missing key is exit code 3', async () => {
    expect((await kvorum(['put', 'empty', ''])).code).toBe(0);
    expect(await kvorum(['get', 'empty'])).toMatchObject({ code: 0, stdout: '' });
    const missing = await kvorum(['get', 'no such key']);
    expect(missing).toMatchObject({ code: 3, stdout: '' });
    expect(missing.stderr).toContain('no such key');
  });

  test('a missing key with --json: a document of the same shape, and exit code 3', async () => {
    const { code, stdout, stderr } = await kvorum(['get', 'no such key', '--json']);
    expect(code).toBe(3);
    expect(JSON.parse(stderr)).toEqual({
      error: { code: 'KEY_NOT_FOUND', message: 'key not found: no such key', exitCode: 3 },
    });
    expect(JSON.parse(stdout)).toEqual({
      key: 'no such key',
      value: null,
      createRevision: 0,
      modRevision: 0,
      version: 0,
      leaseId: 0,
    });
  });

  test('--json: one document', async () => {
    const put = JSON.parse((await kvorum(['put', 'json', '1', '--json'])).stdout) as { revision: number };
    const get = JSON.parse((await kvorum(['get', 'json', '--json'])).stdout) as unknown;
    expect(get).toEqual({
      key: 'json',
      value: '1',
      createRevision: put.revision,
      modRevision: put.revision,
      version: 1,
      leaseId: 0,
    });
  });

  test('a failed condition exits with 4 and shows the current state of the key', async () => {
    expect((await kvorum(['put', 'once', '1', '--if-absent'])).code).toBe(0);
    const absent = await kvorum(['put', 'once', '2', '--if-absent']);
    expect(absent.code, absent.stderr).toBe(4);
    expect(absent.stderr).toContain('CONFLICT');
    const { modRevision } = JSON.parse((await kvorum(['get', 'once', '--json'])).stdout) as {
      modRevision: number;
    };
    expect((await kvorum(['put', 'once', '2', '--if-revision', String(modRevision + 1_000)])).code).toBe(4);
    expect((await kvorum(['put', 'once', '2', '--if-revision', String(modRevision)])).code).toBe(0);
    expect((await kvorum(['get', 'once'])).stdout).toBe('2');
  });

  test('--if-revision 0: only if the key does not exist, as its help says', async () => {
    expect((await kvorum(['put', 'first', '1', '--if-revision', '0'])).code).toBe(0);
    const again = await kvorum(['put', 'first', '2', '--if-revision', '0']);
    expect(again.code, again.stderr).toBe(4);
    expect(again.stderr).toContain('it should not exist');
    expect((await kvorum(['get', 'first'])).stdout).toBe('1');
    expect((await kvorum(['put', '--help'])).stdout.replace(/\s+/g, ' ')).toContain(
      '0 means only if it does not exist',
    );
    expect((await kvorum(['put', 'first', '2', '--if-revision', '-1'])).code).toBe(2);
  });

  test('a failed condition with --json reports the current entry or its absence', async () => {
    await shared.client.put('held', '1');
    const held = await kvorum(['put', 'held', '2', '--if-absent', '--json']);
    expect(held).toMatchObject({ code: 4, stdout: '' });
    expect(JSON.parse(held.stderr)).toMatchObject({
      error: { code: 'CONFLICT', exitCode: 4, current: { key: 'held', value: '1', version: 1 } },
    });
    const none = await kvorum(['put', 'no such key', '2', '--if-revision', '1', '--json']);
    expect(none.code).toBe(4);
    expect(JSON.parse(none.stderr)).toMatchObject({ error: { code: 'CONFLICT', current: null } });
  });
});

describe('keys that are not text', () => {
  // The shell passes every byte through, as a terminal does.
  const inShell = (script: string): Promise<CommandResult> => {
    const environment = {
      ...shared.environment,
      NODE: process.execPath,
      KVORUM: commandPath,
    };
    return startProgram('bash', [noRc, '-c', `kvorum() { "$NODE" "$KVORUM" "$@"; }\n${script}`], {
      environment,
    }).result;
  };

  test('are rejected as raw bytes, which Node decodes lossily, and stay distinct as \\xNN', async () => {
    const raw = await inShell("kvorum put $'raw/\\xff' one");
    expect(raw).toMatchObject({ code: 2, stdout: '' });
    expect(raw.stderr).toMatch(/contains bytes that are not UTF-8/);
    const value = await inShell("kvorum put raw/value $'\\xfe'");
    expect(value.stderr).toMatch(/give - and pass it on stdin/);
    expect((await kvorum(['put', 'raw/\\xff', 'one'])).code).toBe(0);
    expect((await kvorum(['put', 'raw/\\xfe', 'two'])).code).toBe(0);
    expect((await kvorum(['get', 'raw/\\xff'])).stdout).toBe('one');
    expect((await shared.client.get(Buffer.from('7261772fff', 'hex')))?.text()).toBe('one');
    expect((await kvorum(['count', '--prefix', 'raw/'])).stdout).toBe('2\n');
  });

  test('can be passed to another command exactly as printed', async () => {
    const keys = ['loop/\xff\n', 'loop/a b ', 'loop/--start=', 'loop/\\x41', 'loop/\u001b[2J\u202e', 'loop/\ufffd'];
    const bytes = keys.map((key) => Buffer.from(key, key.includes('\xff') ? 'latin1' : 'utf8'));
    for (const key of [...bytes, '--start=']) await shared.client.put(key, 'x');
    const deleteAll = 'while read -r key; do kvorum delete "$key" || exit; done';
    const { code, stdout, stderr } = await inShell(`
      set -o pipefail
      kvorum range --prefix loop/ --keys-only | ${deleteAll}
      kvorum range --start '\\x2d' --end '\\x2e' --keys-only | ${deleteAll}`);
    expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
    expect(stdout.match(/^deleted 1,/gm)).toHaveLength(keys.length + 1);
    expect((await kvorum(['count', '--prefix', 'loop/'])).stdout).toBe('0\n');
    // Deleting a key that looks like an option deleted only that key.
    expect((await kvorum(['count', '--prefix', 'raw/'])).stdout).toBe('2\n');
  });
});

describe('range, count and delete', () => {
  beforeAll(async () => {
    for (const [key, value] of [
      ['r/a', 'one\ttab'],
      ['r/b', 'two\u001b[31m'],
      ['r/c', 'three'],
    ] as const) {
      await shared.client.put(key, value);
    }
    await shared.client.put(Buffer.from('722fff', 'hex'), 'not text');
  });

  test('prints lines with non-printable characters escaped', async () => {
    const { stdout, code } = await kvorum(['range', '--prefix', 'r/']);
    expect(code).toBe(0);
    expect(stdout.split('\n')).toEqual(['r/a\tone\\ttab', 'r/b\ttwo\\x1b[31m', 'r/c\tthree', 'r/\\xff\tnot text', '']);
  });

  test('--limit, --reverse, --keys-only, --start and --end', async () => {
    expect((await kvorum(['range', '--prefix', 'r/', '--keys-only', '--limit', '2'])).stdout).toBe('r/a\nr/b\n');
    expect((await kvorum(['range', '--start', 'r/a', '--end', 'r/c', '--keys-only', '--reverse'])).stdout).toBe(
      'r/b\nr/a\n',
    );
  });

  test('--json: one line per record', async () => {
    const { stdout } = await kvorum(['range', '--prefix', 'r/', '--json']);
    const records = stdout
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line) as Record<string, unknown>);
    expect(records.map((record) => record['key'] ?? record['keyBase64'])).toEqual(['r/a', 'r/b', 'r/c', 'ci//']);
  });

  test('exits quietly when the reader closes the pipe', async () => {
    await Promise.all(Array.from({ length: 2_000 }, (_, index) => shared.client.put(`many/${index}`, 'x'.repeat(100))));
    const line = `"${process.execPath}" "${commandPath}" range --prefix many/ | head -n 1`;
    const { environment } = shared;
    const result = await startProgram('bash', [noRc, '-o', 'pipefail', '-c', line], { environment }).result;
    expect(result).toMatchObject({ code: 0, stderr: '' });
  });

  test('count and delete', async () => {
    for (const key of ['d/1', 'd/2', 'd/3', 'zz']) await shared.client.put(key, 'x');
    expect((await kvorum(['count', '--prefix', 'd/'])).stdout).toBe('3\n');
    expect((await kvorum(['delete', 'd/1'])).stdout).toMatch(/^deleted 1, revision \d+\n$/);
    expect(JSON.parse((await kvorum(['delete', '--prefix', 'd/', '--json'])).stdout)).toMatchObject({
      deleted: 2,
    });
    expect((await kvorum(['delete', 'd/1'])).stdout).toMatch(/^deleted 0/);
    expect((await kvorum(['delete', '--start', 'zz', '--end', 'zzz'])).stdout).toMatch(/^deleted 1/);
    expect(JSON.parse((await kvorum(['count', '--prefix', 'd/', '--json'])).stdout)).toEqual({ count: 0 });
  });
});

describe('status', () => {
  test('shows every node, as text and as JSON', async () => {
    const { environment } = shared;
    const areAllThere = ({ stdout }: CommandResult): boolean => !/unreachable|"reachable": ?false/.test(stdout);
    const text = await runUntil(
      ['status'],
      { environment },
      (result) => areAllThere(result) && result.stdout.includes('leader'),
    );
    expect(text.stderr).toBe('');
    for (const word of ['n1', 'n2', 'n3', 'leader', 'follower']) expect(text.stdout).toContain(word);
    const json = await runUntil(['status', '--json'], { environment }, areAllThere);
    const status = JSON.parse(json.stdout) as {
      clusterId: string;
      leader: string;
      term: number;
      nodes: Record<string, unknown>[];
    };
    expect(status.clusterId).toMatch(/^[0-9a-f]{32}$/);
    expect(status.nodes.map((node) => node['id'])).toEqual(['n1', 'n2', 'n3']);
    for (const name of [
      'id',
      'address',
      'role',
      'reachable',
      'pid',
      'term',
      'commitIndex',
      'appliedIndex',
      'revision',

      'stateHash',
      'stateHashIndex',
      'version',
      'dbBytes',
      'logBytes',
      'formatLevel',
      'formatLevelMax',
      'protocolMax',
    ]) {
      expect(status.nodes[0], name).toHaveProperty(name);
    }
  });

  test('discovers the other nodes from one endpoint', async () => {
    const one = shared.cluster.endpoints[1] ?? '';
    const { stdout } = await runUntil(['status', '--endpoints', one]);
    expect(stdout).toMatch(/n1.*\n.*n2.*\n.*n3/);
  });

  test('exit code 5 without a cluster', async () => {
    const [port] = await freePorts(1);
    const { code, stderr } = await kvorum(['status', '--endpoints', `127.0.0.1:${port}`, '--timeout', '2s']);
    expect(code, stderr).toBe(5);
  });
});

describe('upgrade', () => {
  test('does nothing when the cluster is at the highest supported level, and shows the levels', async () => {
    const { environment } = shared;
    const { stdout, code } = await runUntil(['upgrade'], { environment });
    expect(code).toBe(0);
    expect(stdout).toMatch(/supports up to/);
    const { max } = formatLevels;
    expect(stdout).toContain(`the cluster is at format level ${max}, the highest that all of its nodes support\n`);
    const json = await runUntil(['upgrade', '--json'], { environment });
    expect(JSON.parse(json.stdout)).toEqual({ formatLevel: max, raised: false });
  });
});

describe('errors with --json', () => {
  test.each<[string, string[], object]>([
    ['no command', [], { code: 'USAGE', exitCode: 2 }],
    ['an unknown command', ['putt'], { message: expect.stringMatching(/^unknown command 'putt'/) as string }],
    ['a missing argument', ['put', 'a'], { message: "missing required argument 'value'" }],
    ['a wrong option', ['put', 'a', 'b', '--ttl', '5'], { message: expect.stringContaining('5s') as string }],
    ['two that exclude each other', ['delete', 'a', '--prefix', 'b'], { code: 'USAGE', exitCode: 2 }],
    ['lost bytes', ['get', '\ufffd'], { code: 'USAGE', exitCode: 2 }],
    [
      'an argument that the client refuses',
      ['count', '--start', 'b', '--end', 'a'],
      { code: 'INVALID_ARGUMENT', exitCode: 2 },
    ],
    ['a node that refuses', ['get', 'a', '--revision', '999999'], { code: 'FUTURE_REVISION', exitCode: 1 }],
    ['another command', ['sim', '--replay', 'no such plan'], { code: 'USAGE', exitCode: 2 }],
    ['a folder', ['bench', '--data-dir', '/dev/null/x'], { code: 'INTERNAL', exitCode: 1 }],
  ])('are one object on stderr: %s', async (_name, parts, expected) => {
    const { code, stdout, stderr } = await kvorum([...parts, '--json']);
    expect(stdout).toBe('');
    expect(stderr).toMatch(/^[^\n]+\n$/);
    const { error } = JSON.parse(stderr) as { error: Record<string, unknown> };
    expect(error).toMatchObject(expected);
    expect(error).toMatchObject({
      code: expect.any(String) as string,
      message: expect.any(String) as string,
    });
    expect(error['exitCode']).toBe(code);
  });

  test('come last after other output, including after a signal', async () => {
    const command = startCommand(['sim', '--json', '--seeds', '1000000', '--workers', '1']);
    await untilPrints(command, /sim/);
    command.child.kill('SIGINT');
    const { code, stdout, stderr } = await command.result;
    expect(code).toBe(130);
    expect(JSON.parse(stdout)).toMatchObject({ interrupted: true });
    expect(JSON.parse(stderr.trim().split('\n').at(-1) ?? '')).toEqual({
      error: { code: 'INTERRUPTED', message: 'interrupted by Ctrl-C', exitCode: 130 },
    });
  });

  test('a timeout exits with 6 and warns that the write may have taken effect', async () => {
    const server = await new TinyServer().start();
    onCleanup(() => server.stop());
    server.isMute = true;
    const where = ['--endpoints', server.endpoint, '--timeout', '4s'];
    const { code, stderr } = await runUntilNodeResponds(['put', 'a', 'b', '--json', ...where]);
    expect(code, stderr).toBe(6);
    expect(JSON.parse(stderr)).toMatchObject({
      error: { code: 'TIMEOUT', outcome: 'unknown', retryable: false, exitCode: 6 },
    });
  });
});

describe('the command-line reference', () => {
  const page = readFileSync(new URL('../../../docs/command-line.md', import.meta.url), 'utf8');
  const examples = [...page.matchAll(/^kvorum (.*\S) +# (\{.*)$/gm)].map(([, line = '', json = '']) => ({
    parts: line.split(' '),
    expected: JSON.parse(json) as Record<string, unknown>,
  }));

  test('matches the real output in field names and value types', async () => {
    expect(examples.length).toBeGreaterThan(6);
    const kindsOf = (document: Record<string, unknown>): string[] =>
      Object.entries(document).map(([name, value]) => `${name}: ${value === null ? 'null' : typeof value}`);
    for (const { parts, expected } of examples) {
      const { stdout } = await (parts[0] === 'upgrade'
        ? runUntil(parts, { environment: shared.environment })
        : kvorum(parts));
      const [first = ''] = stdout.split('\n');
      expect(kindsOf(JSON.parse(first) as Record<string, unknown>), parts.join(' ')).toEqual(kindsOf(expected));
    }
  });
});

describe('invalid input', () => {
  test.each([
    ['no command', []],
    ['an unknown command', ['putt', 'a', 'b']],
    ['a missing argument', ['put', 'a']],
    ['an argument too many', ['get', 'a', 'b']],
    ['an unknown option', ['get', 'a', '--fast']],
    ['a wrong endpoint', ['get', 'a', '--endpoints', 'localhost']],
    ['a wrong time', ['get', 'a', '--timeout', 'soon']],
    ['a wrong number', ['range', '--limit', '0']],
    ['both conditions', ['put', 'a', 'b', '--if-absent', '--if-revision', '3']],
    ['a delete of nothing', ['delete']],
    ['a delete of two things', ['delete', 'a', '--prefix', 'b']],
    ['a prefix and a start', ['range', '--prefix', 'a', '--start', 'b']],
    ['an empty key', ['put', '', 'b']],
  ])('%s: exit code 2, a message on stderr, nothing on stdout', async (_name, parts) => {
    const { code, stdout, stderr } = await kvorum(parts);
    expect(code, stderr).toBe(2);
    expect(stdout).toBe('');
    expect(stderr).not.toBe('');
    expect(stderr).not.toMatch(/^ {4}at /m);
  });

  test('a key or a value over its limit, which the message names', async () => {
    const key = await kvorum(['put', 'k'.repeat(4_097), 'v']);
    expect(key.code, key.stderr).toBe(2);
    expect(key.stderr).toMatch(/TOO_LARGE.*4[,.]?096/);
    const directory = temporaryDirectory();
    writeFileSync(join(directory, 'value'), 'x');
    const value = await kvorum(['put', 'k', '-'], { input: Buffer.alloc(1_048_577) });
    expect(value.code, value.stderr).toBe(2);
    expect(value.stderr).toMatch(/TOO_LARGE.*1[,.]?048[,.]?576/);
  });

  test('a delete with an empty prefix: the message suggests the flag to use instead', async () => {
    await shared.client.put('kept', '1');
    const { code, stdout, stderr } = await kvorum(['delete', '--prefix', '']);
    expect({ code, stdout }).toEqual({ code: 2, stdout: '' });
    expect(stderr).toContain('if you mean every key, give --all');
    expect((await kvorum(['get', 'kept'])).stdout).toBe('1');
  });

  test('an out-of-range port: the message names the limit', async () => {
    const { code, stderr } = await kvorum(['get', 'a', '--endpoints', '127.0.0.1:99999']);
    expect(code, stderr).toBe(2);
    expect(stderr).toContain('"127.0.0.1:99999" is not host:port with a port from 1 to 65535');
  });

  test('no cluster: exit code 5 after the timeout, as JSON on request', async () => {
    const [port] = await freePorts(1);
    const where = ['--endpoints', `127.0.0.1:${port}`, '--timeout', '2s'];
    const { code, stderr } = await kvorum(['get', 'a', '--json', ...where]);
    expect(code, stderr).toBe(5);
    expect(JSON.parse(stderr)).toMatchObject({
      error: { code: 'UNAVAILABLE', retryable: true, outcome: 'none' },
    });
  });

  test('help and version: exit code 0', async () => {
    expect((await kvorum(['--help'])).stdout).toContain('Usage: kvorum');
    expect((await kvorum(['put', '--help'])).code).toBe(0);
    expect((await kvorum(['--version'])).stdout).toMatch(/^\d+\.\d+\.\d+\n$/);
  });

  test('no colours when NO_COLOR is set or stderr is not a terminal', async () => {
    const plain = await kvorum(['put', '', 'x'], { environment: { NO_COLOR: '1' } });
    expect(plain.stderr).not.toContain('\u001b');
    const forced = await kvorum(['put', '', 'x'], { environment: { FORCE_COLOR: '1' } });
    expect(forced.stderr).toContain('\u001b[31m');
  });
});

describe('bench', () => {
  test('reports a timeout when no node responds', async () => {
    const [port] = await freePorts(1);
    const where = ['--endpoints', `127.0.0.1:${port}`, '--timeout', '2s'];
    const { code, stdout, stderr } = await runUntilNodeResponds(['bench', ...where]);
    expect({ code, stdout }).toEqual({ code: 5, stdout: '' });
    expect(stderr).toMatch(/error UNAVAILABLE: no request succeeded for 2 s while .*ECONNREFUSED/);
  });

  test('warns of workloads that --compare lacks before it connects', async () => {
    const [port] = await freePorts(1);
    const file = join(temporaryDirectory(), 'before.json');
    const workload = { operation: 'put', clients: 1, valueBytes: 256, distribution: 'sequential' };
    const result = { ...workload, operationsPerSecond: 1, p99Ms: 1, processorMicroseconds: 1 };
    writeFileSync(file, JSON.stringify({ machine: {}, settings: {}, results: [result] }));
    const where = ['--endpoints', `127.0.0.1:${port}`, '--timeout', '100ms'];
    const { stderr } = await runCommand(['bench', ...where, '--ops', 'put', '--clients', '1,8', '--compare', file]);
    expect(stderr.split('\n').slice(0, 1)).toEqual([
      `warning: ${file} has no result for put, 8 clients, 256 bytes, so it is not compared`,
    ]);
  });

  test('measures a given cluster and prints one JSON document', async () => {
    const short = ['--keys', '200', '--clients', '1,8', '--total', '100', '--warm-up', '1', '--ops', 'put,get'];
    const endpoints = shared.cluster.endpoints.join(',');
    const measured = process.platform === 'linux' ? ['bench', 'n1', 'n2', 'n3'] : ['bench'];
    // The command reads the status once to find the processes, and leaves out a node that responds late.
    const hasAllProcesses = ({ stdout }: CommandResult) => measured.every((id) => stdout.includes(`"${id}":`));
    const { stdout } = await runUntil(['bench', '--json', '--endpoints', endpoints, ...short], {}, hasAllProcesses);
    const report = JSON.parse(stdout) as {
      results: { operations: number; failed: number; processorMicrosecondsOf: Record<string, number> }[];
    };
    expect(report.results).toHaveLength(4);
    for (const result of report.results) {
      expect(result).toMatchObject({ operations: 100, failed: 0 });
      expect(Object.keys(result.processorMicrosecondsOf).sort()).toEqual(measured);
    }
    await shared.client.delete({ prefix: 'bench/' });
  });

  test('starts its own cluster and cleans it up', async () => {
    const directory = temporaryDirectory();
    const short = ['--keys', '100', '--clients', '4', '--total', '100', '--warm-up', '0', '--ops', 'stale'];
    const { stdout } = await runUntil(['bench', '--data-dir', directory, ...short]);
    expect(stdout).toMatch(/stale +4 +\d+/);
    const left = startProgram('ls', ['-A', directory]);
    onCleanup(() => left.child.kill('SIGKILL'));
    expect((await left.result).stdout).toBe('');
  });
});

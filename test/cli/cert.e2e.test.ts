// Tests what each `kvorum cert` command creates, rejects and prints, in a temporary directory.

import { spawnSync } from 'node:child_process';
import { createPrivateKey, generateKeyPairSync, X509Certificate } from 'node:crypto';
import {
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createServer } from 'node:tls';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { Credentials } from '../../src/certificates/credentials.js';
import { certificateFingerprint, verifyCertificate, computeKeyFingerprint } from '../../src/certificates/verify.js';
import { createSigningRequest } from '../../src/certificates/request.js';
import { createProgram } from '../../src/cli/main.js';
import { exitCodeForError, exitCodes } from '../../src/cli/terminal/exit-codes.js';

const dayMs = 86_400_000;
const hasOpenssl = spawnSync('openssl', ['version']).status === 0;
const back = process.cwd();
let root: string;

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'kvorum-cert-'));
  process.chdir(root);
});

afterEach(() => {
  vi.useRealTimers();
  process.chdir(back);
  rmSync(root, { recursive: true, force: true });
});

interface Output {
  readonly out: string;
  readonly messages: string;
}

/** Runs `kvorum cert` with these arguments. */
async function cert(...parts: string[]): Promise<Output> {
  const output = { out: '', messages: '' };
  const out = vi.spyOn(process.stdout, 'write').mockImplementation((text) => {
    output.out += String(text);
    return true;
  });
  const message = vi.spyOn(process.stderr, 'write').mockImplementation((text) => {
    output.messages += String(text);
    return true;
  });
  try {
    const argv = ['cert', ...parts];
    await (await createProgram(argv, true)).parseAsync(argv, { from: 'user' });
  } finally {
    out.mockRestore();
    message.mockRestore();
  }
  expect(output.out + output.messages).not.toContain('PRIVATE');
  return output;
}

/** Runs the command with `--json` and parses each line. */
async function certJson(...parts: string[]): Promise<Record<string, unknown>[]> {
  const { out } = await cert(...parts, '--json');
  const lines = out.split('\n').filter((line) => line !== '');
  return lines.map((line) => JSON.parse(line) as Record<string, unknown>);
}

/** Expects a usage error with this message, and that no file changes. */
async function expectRejection(message: string | RegExp, ...parts: string[]): Promise<void> {
  const before = filesBelow('.');
  const error: unknown = await cert(...parts).then(
    () => expect.unreachable('it was not refused'),
    (thrown: unknown) => thrown,
  );
  expect((error as Error).message).toMatch(message);
  expect(exitCodeForError(error)).toBe(exitCodes.usage);
  expect(filesBelow('.')).toEqual(before);
}

function filesBelow(directory: string): Record<string, string> {
  const names = readdirSync(directory, { recursive: true, encoding: 'utf8' }).sort();
  const files = names.filter((name) => statSync(join(directory, name)).isFile());
  return Object.fromEntries(files.map((name) => [name, readFileSync(join(directory, name), 'utf8')]));
}

const textOf = (path: string): { source: string; text: string } => ({
  source: path,
  text: readFileSync(path, 'utf8'),
});
const certificateAt = (path: string): X509Certificate => new X509Certificate(readFileSync(path));

/** Loads the credentials of a node or user. Throws if they are unusable. */
function credentialsOf(name: string, directory = 'certs'): Credentials {
  const [certificate, key] = [`${directory}/${name}.crt`, `${directory}/${name}.key`].map(textOf);
  return new Credentials({ ca: textOf(`${directory}/ca.crt`), certificate, key }, Date.now());
}

function expectStrict(name: string, directory = 'certs'): void {
  if (!hasOpenssl) return;
  const purpose = name.startsWith('node') ? 'sslserver' : 'sslclient';
  const options = ['-x509_strict', '-purpose', purpose, '-CAfile', `${directory}/ca.crt`];
  const { stdout, stderr } = spawnSync('openssl', ['verify', ...options, `${directory}/${name}.crt`]);
  expect(`${stdout}${stderr}`).toBe(`${directory}/${name}.crt: OK\n`);
}

const rules = { cluster: 'shop', identityByDnsName: new Map(), denyList: new Set<string>() };
const modeOf = (path: string): string => (statSync(path).mode & 0o777).toString(8);

describe('a CA', () => {
  test('is created in a directory that only its owner can access', async () => {
    const { out } = await cert('init', 'shop');
    expect(out).toContain('certs/ca.crt: the CA certificate of shop');
    expect(readdirSync('certs')).toEqual(['.gitignore', 'ca.crt', 'ca.key']);
    if (process.platform !== 'win32') {
      expect([modeOf('certs'), modeOf('certs/ca.key')]).toEqual(['700', '600']);
    }
    const [report] = await certJson('show', 'certs/ca.crt');
    expect(report).toMatchObject({ identity: null, isAuthority: true, daysLeft: 3_650 });
  });

  test('is created only once per directory', async () => {
    await cert('init', 'shop', '--folder', 'a b');
    await expectRejection(
      "a b/ca.crt already exists: kvorum cert rotate --folder 'a b' replaces",
      'init',
      'shop',
      '--folder',
      'a b',
    );
    await cert('init', 'other', '--days', '10');
    expect((await certJson('show'))[0]).toMatchObject({ daysLeft: 10 });
    await expectRejection('"a/b" is not a valid cluster name', 'init', 'a/b', '--folder', 'new');
  });

  test('reuses a key that a crash left without a certificate', async () => {
    await cert('init', 'shop');
    const key = readFileSync('certs/ca.key', 'utf8');
    rmSync('certs/ca.crt');
    await expectRejection('certs/ca.crt does not exist: kvorum cert init creates it', 'node', 'n1');
    await cert('init', 'shop');
    expect(readFileSync('certs/ca.key', 'utf8')).toBe(key);
    await cert('node', 'n1');
    credentialsOf('node-n1');
  });
});

describe('nodes and users', () => {
  beforeEach(() => cert('init', 'shop'));

  test('get keys and certificates with their identity and hosts', async () => {
    const members = [
      { id: 'n1', address: 'DB1.example.com:7401' },
      { id: 'n2', address: '[fd00:0::2]:7401' },
    ];
    writeFileSync('cluster.json', `\ufeff${JSON.stringify({ name: 'shop', members, tls: {} })}`);
    const hosts = ['--host', 'db.example.com', '--host', '10.0.0.7'];
    const [first, second] = await certJson('node', 'n1', 'n2', ...hosts, '--cluster', 'cluster.json');
    const own = ['localhost', '127.0.0.1', '::1'];
    expect(first?.['hosts']).toEqual(['db.example.com', '10.0.0.7', 'db1.example.com', ...own]);
    expect(second?.['hosts']).toEqual(['db.example.com', '10.0.0.7', 'fd00::2', ...own]);
    expect(first).toMatchObject({ identity: 'kvorum://shop/node/n1', certificate: 'certs/node-n1.crt' });
    const certificate = certificateAt('certs/node-n2.crt');
    expect(verifyCertificate(certificate, rules)).toEqual({ cluster: 'shop', kind: 'node', name: 'n2' });
    expect([certificate.checkIP('fd00::2'), certificate.checkHost('localhost')]).toEqual(['fd00::2', 'localhost']);
    await cert('user', 'orders', 'ann', '--days', '7');
    expect(verifyCertificate(certificateAt('certs/user-ann.crt'), rules)).toMatchObject({
      kind: 'user',
      name: 'ann',
    });
    expect((await certJson('show', 'certs/user-ann.crt'))[0]).toMatchObject({ daysLeft: 7, hosts: [] });
    for (const name of ['node-n1', 'node-n2', 'user-orders', 'user-ann']) {
      credentialsOf(name);
      expectStrict(name);
      if (process.platform !== 'win32') expect(modeOf(`certs/${name}.key`)).toBe('600');
    }
  });

  test('are all rejected if one of them is invalid', async () => {
    await cert('node', 'n1');
    await expectRejection('certs/node-n1.crt already exists: kvorum cert renew n1', 'node', 'n2', 'n1');
    await expectRejection('"n/2" is not a valid name', 'node', 'n3', 'n/2');
    for (const host of ['db1:7401', '256.1.1.1', '*.shop', '-a', 'a..b', 'a b', 'x'.repeat(64)]) {
      await expectRejection('is not a valid host for n3', 'node', 'n3', '--host', host);
    }
    const many = Array.from({ length: 98 }, (_, index) => ['--host', `h${index}`]).flat();
    await expectRejection('n3 has 101 hosts; a certificate can list at most 100', 'node', 'n3', ...many);
  });

  test.each([
    [
      '{"members":[{"id":"n1","address":"a:1"}]}',
      'n2 is not a member in cluster.json, which lists n1: give its --host',
    ],
    [
      '{"name":"x","members":[{"id":"n1","address":"a:1"}]}',
      'cluster.json is for cluster x, but certs/ca.crt is for cluster shop',
    ],
    ['{"name":1,"members":[{"id":"n1","address":"a:1"}]}', 'cluster.json: name must be a string'],
    ['{}', 'cluster.json: members is missing'],
    ['{"members":[{"id":"n1","address":"a"}]}', 'members.0.address must be host:port'],
    ['{"members":[{}]}', 'members.0.id is missing: it must be a string'],
    ['{', 'cluster.json is not JSON'],
    [Buffer.of(0x61, 0xff), 'cluster.json is not valid UTF-8 text'],
  ])('are rejected with the cluster file %s', async (content, message) => {
    writeFileSync('cluster.json', content);
    await expectRejection(message, 'node', 'n2', '--cluster', 'cluster.json');
  });

  test('are rejected while they are on the deny list', async () => {
    writeFileSync('certs/denied', '# left in May\nkvorum://shop/user/ann # stolen\n');
    await expectRejection('kvorum://shop/user/ann is denied in certs/denied', 'user', 'ann');
    writeFileSync('certs/denied', 'ann\n');
    await expectRejection('certs/denied: line 1 must be a URI', 'user', 'ann');
  });

  test('keep a key that has no certificate yet', async () => {
    const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2_048 });
    const pem = privateKey.export({ type: 'pkcs8', format: 'pem' });
    writeFileSync('certs/user-ann.key', pem);
    await cert('user', 'ann');
    expect(credentialsOf('user-ann').toTlsMaterial().key).toBe(pem);
    const { privateKey: weak } = generateKeyPairSync('ec', { namedCurve: 'secp224r1' });
    writeFileSync('certs/node-n1.key', weak.export({ type: 'pkcs8', format: 'pem' }));
    await expectRejection('the key of kvorum://shop/node/n1 is not accepted: its curve is', 'node', 'n1');
    const passphrase = 'so secret';
    const locked = privateKey.export({ type: 'pkcs8', format: 'pem', cipher: 'aes-256-cbc', passphrase });
    writeFileSync('certs/user-bob.key', locked);
    await expectRejection(
      'certs/user-bob.key is encrypted, and kvorum cert does not support passphrases',
      'user',
      'bob',
    );
  });
});

describe('when the CA is on another machine', () => {
  beforeEach(async () => {
    await cert('init', 'shop');
    mkdirSync('far/certs', { recursive: true });
    copyFileSync('certs/ca.crt', 'far/certs/ca.crt');
  });
  const far = ['--folder', 'far/certs'];

  test('the key stays where it was created, and its request is signed', async () => {
    const { out } = await cert('node', 'n1', '--host', 'db1', ...far);
    expect(out).toContain('\n  kvorum cert sign node-n1.request\n');
    expect(readdirSync('far/certs')).toEqual(['.gitignore', 'ca.crt', 'node-n1.key', 'node-n1.request']);
    expect(readFileSync('far/certs/node-n1.request', 'utf8')).not.toContain('PRIVATE');
    copyFileSync('far/certs/node-n1.request', 'node-n1.request');
    const [signed] = await certJson('sign', 'node-n1.request');
    expect(signed).toMatchObject({ identity: 'kvorum://shop/node/n1', certificate: 'node-n1.crt' });
    expect(signed?.['hosts']).toEqual(['db1', 'localhost', '127.0.0.1', '::1']);
    copyFileSync('node-n1.crt', 'far/certs/node-n1.crt');
    credentialsOf('node-n1', 'far/certs');
    expectStrict('node-n1', 'far/certs');
    await expectRejection('node-n1.crt already exists', 'node', 'n1', ...far);
  });

  test('a request is rejected if it was modified or does not match its file name', async () => {
    await cert('node', 'n1', ...far);
    const path = 'far/certs/node-n1.request';
    const request = readFileSync(path, 'utf8');
    const refuse = async (text: string, message: string | RegExp, at = path): Promise<void> => {
      writeFileSync(at, text);
      await expectRejection(message, 'sign', at);
    };
    const asks = (identity: { cluster?: string; kind?: 'node' | 'user'; name?: string }, hosts: string[] = []) => {
      const key = createPrivateKey(readFileSync('far/certs/node-n1.key'));
      return createSigningRequest({ identity: { cluster: 'shop', kind: 'node', name: 'n1', ...identity }, hosts }, key);
    };
    const changed = 'has an invalid signature';
    await refuse(request.replace('node/n1', 'node/n2'), changed, 'far/certs/node-n2.request');
    await refuse(request.replace('localhost', 'evil'), changed);
    await refuse(
      request.replace(/(?<=signature .{20})./, (one) => (one === 'A' ? 'B' : 'A')),
      changed,
    );
    await refuse(
      request.replace('request 1', 'request 2'),
      'is not a certificate request, or has an unsupported format',
    );
    await refuse(asks({ name: 'n2' }), 'requests a certificate for kvorum://shop/node/n2: to sign it');
    await refuse(asks({ kind: 'user' }), 'requests a certificate for kvorum://shop/user/n1: to sign it');
    await refuse(asks({ cluster: 'x' }), 'belongs to a different cluster than the CA, which belongs to shop');
    await refuse(asks({}, ['a:1']), 'asks for a:1, which is not a valid host');
    await refuse(asks({ kind: 'user' }, ['a']), 'asks for hosts', 'far/certs/user-n1.request');
    // An editor or mail program may change the line endings.
    writeFileSync(path, request.replaceAll('\n', '\r\n'));
    await cert('sign', path);
    credentialsOf('node-n1', 'far/certs');
  });

  test('a certificate is replaced only by one for the same key, and not if it is denied', async () => {
    await cert('node', 'n1', ...far);
    const path = 'far/certs/node-n1.request';
    await cert('sign', path);
    const earlier = certificateAt('far/certs/node-n1.crt');
    await cert('renew', '--all', ...far);
    await cert('sign', path);
    expect(certificateAt('far/certs/node-n1.crt').serialNumber).not.toBe(earlier.serialNumber);
    const stolen = certificateAt('far/certs/node-n1.crt').fingerprint256;
    writeFileSync('certs/denied', stolen);
    await expectRejection('cannot be signed: the certificate of kvorum://shop/node/n1 is denied', 'sign', path);
    rmSync('certs/denied');
    for (const name of ['node-n1.key', 'node-n1.request']) rmSync(`far/certs/${name}`);
    rmSync('far/certs/node-n1.crt');
    await cert('node', 'n1', ...far);
    await cert('sign', path);
    await cert('node', 'n1', '--folder', 'certs');
    copyFileSync('certs/node-n1.crt', 'far/certs/node-n1.crt');
    await expectRejection('already exists for a different key than that of', 'sign', path);
  });

  test('a weak key is not signed', async () => {
    const { privateKey: key } = generateKeyPairSync('rsa', { modulusLength: 1_024 });
    const identity = { cluster: 'shop', kind: 'user', name: 'ann' } as const;
    writeFileSync('user-ann.request', createSigningRequest({ identity, hosts: [] }, key));
    await expectRejection('a key of 1024 bits is below the minimum of 2048', 'sign', 'user-ann.request');
    const { privateKey } = generateKeyPairSync('ed25519');
    writeFileSync('user-ann.request', createSigningRequest({ identity, hosts: [] }, privateKey));
    await cert('sign', 'user-ann.request');
    expect(verifyCertificate(certificateAt('user-ann.crt'), rules)).toEqual(identity);
  });

  test('the cluster name must be known', async () => {
    rmSync('far/certs/ca.crt');
    await expectRejection('cannot determine the cluster name from far/certs/ca.crt', 'user', 'ann', ...far);
    writeFileSync('cluster.json', '{"name":"shop","members":[{"id":"n1","address":"a:1"}]}');
    const [made] = await certJson('user', 'ann', '--cluster', 'cluster.json', ...far);
    expect(made).toEqual({
      identity: 'kvorum://shop/user/ann',
      hosts: [],
      request: 'far/certs/user-ann.request',
    });
    await expectRejection('user-ann.request already exists', 'user', 'ann', ...far, '--cluster', 'cluster.json');
    await expectRejection('ca.key does not exist', 'sign', 'far/certs/user-ann.request', ...far);
    await expectRejection('far/certs/ca.key does not exist', 'rotate', ...far);
  });
});

describe('certificates are renewed', () => {
  beforeEach(async () => {
    await cert('init', 'shop');
    await cert('node', 'n1', '--host', 'db1', '--days', '59');
    await cert('node', 'n2', '--days', '70');
    await cert('user', 'ann');
  });
  const serials = (): string[] =>
    ['node-n1', 'node-n2', 'user-ann'].map((name) => certificateAt(`certs/${name}.crt`).serialNumber);
  const renewed = (before: string[]): boolean[] => serials().map((serial, index) => serial !== before[index]);

  test('when they expire within 60 days, with the same key, hosts and validity period', async () => {
    const before = serials();
    const key = readFileSync('certs/node-n1.key', 'utf8');
    const { out } = await cert('renew');
    expect(renewed(before)).toEqual([true, false, false]);
    expect(out).toMatch(/^renewed +certs\/node-n1\.crt: kvorum:\/\/shop\/node\/n1 at db1, localhost,/);
    expect(out).toMatch(/^kept +certs\/node-n2\.crt: it is valid until \d{4}-\d\d-\d\d$/m);
    expect(credentialsOf('node-n1').toTlsMaterial().key).toBe(key);
    expect((await certJson('show', 'certs/node-n1.crt'))[0]).toMatchObject({
      daysLeft: 59,
      hosts: ['db1', 'localhost', '127.0.0.1', '::1'],
    });
    expectStrict('node-n1');
  });

  test('also after expiry, by name, or with --all', async () => {
    const before = serials();
    expect(await certJson('renew', 'ann')).toMatchObject([{ kind: 'renewed', certificate: 'certs/user-ann.crt' }]);
    expect(renewed(before)).toEqual([false, false, true]);
    await cert('renew', '--all');
    expect(renewed(before)).toEqual([true, true, true]);
    vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + 100 * dayMs });
    expect(() => credentialsOf('node-n1')).toThrow('has expired');
    await cert('renew');
    credentialsOf('node-n1');
    await expectRejection('certs has no certificate for n9; it has certificates for n1, n2, ann', 'renew', 'n9');
    await cert('renew', 'n1', '--host', 'db7', '--host', '10.0.0.7');
    expect((await certJson('show', 'certs/node-n1.crt'))[0]).toMatchObject({
      hosts: ['db7', 'localhost', '10.0.0.7', '127.0.0.1', '::1'],
    });
    await expectRejection('--host is for nodes, and ann is a user', 'renew', 'n1', 'ann', '--host', 'db8');
    await expectRejection('--host requires node names as arguments', 'renew', '--host', 'db8');
    expect((await certJson('show', 'certs/node-n1.crt'))[0]?.['hosts']).toContain('db7');
    await expectRejection('give names or --all, not both', 'renew', 'n1', '--all');
  });

  test('only if the CA signed them and they are not denied', async () => {
    await cert('init', 'shop', '--folder', 'evil');
    await cert('node', 'n3', '--folder', 'evil', '--days', '10');
    copyFileSync('evil/node-n3.crt', 'certs/node-n3.crt');
    copyFileSync('certs/node-n2.crt', 'certs/node-n4.crt');
    writeFileSync('certs/denied', certificateFingerprint(certificateAt('certs/user-ann.crt')));
    const before = serials();
    const { out } = await cert('renew', '--all');
    expect(renewed(before)).toEqual([true, true, false]);
    expect(out).toMatch(/^kept +certs\/node-n3.crt: it was not signed by the CA in this directory$/m);
    expect(out).toMatch(/^kept +certs\/node-n4.crt: its identity does not match its file name/m);
    await expectRejection('certs/node-n3.crt cannot be renewed: it was not signed by the CA', 'renew', 'n3');
    await expectRejection(
      'certs/user-ann.crt cannot be renewed: the certificate of kvorum://shop/user/ann is denied',
      'renew',
      'ann',
    );
    writeFileSync('certs/denied', computeKeyFingerprint(certificateAt('certs/user-ann.crt').publicKey));
    await expectRejection('cannot be renewed: the key of kvorum://shop/user/ann is denied', 'renew', 'ann');
  });

  test('through a request for the existing key if there is no CA key', async () => {
    rmSync('certs/ca.key');
    rmSync('certs/user-ann.key');
    copyFileSync('certs/node-n1.key', 'certs/node-n2.key');
    const { out } = await cert('renew', '--all');
    expect(out).toMatch(/^requested +certs\/node-n1.request: .* to be signed$/m);
    expect(out).toMatch(/^kept +certs\/node-n2.crt: certs\/node-n2.key does not match the certificate$/m);
    expect(out).toMatch(/^kept +certs\/user-ann.crt: certs\/user-ann.key does not exist$/m);
    expect(out).toContain('\n  kvorum cert sign node-n1.request\n');
  });

  test('not by an expired CA, and with a warning if the CA expires first', async () => {
    await cert('init', 'shop', '--days', '5', '--folder', 'short');
    const { messages: message } = await cert('user', 'ann', '--folder', 'short');
    expect(message).toMatch(/^warning: the CA expires before this certificate, .* rotate --folder short replaces it$/m);
    expect((await cert('user', 'bob', '--folder', 'short', '--days', '4')).messages).toBe('');
    vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + 6 * dayMs });
    await expectRejection(/the CA in short\/ca.crt has expired .* create a new one/, 'renew', '--folder', 'short');
    writeFileSync('short/ca.key', readFileSync('certs/ca.key'));
    await expectRejection('short/ca.key does not match any CA in short/ca.crt', 'renew', '--folder', 'short');
  });
});

test('OpenSSL accepts old and new certificates during a CA rotation', async () => {
  await cert('init', 'shop');
  await cert('node', 'n1');
  for (const step of [1, 2, 3]) {
    copyFileSync('certs/node-n1.crt', 'certs/node-before.crt');
    expect(await certJson('rotate', '--yes')).toMatchObject([{ step }]);
    for (const name of ['node-n1', 'node-before']) expectStrict(name);
  }
});

describe('cert show', () => {
  test('describes a file or a directory, as text or JSON', async () => {
    await expectRejection('cannot read certs: ENOENT', 'show');
    await cert('init', 'shop');
    await cert('node', 'n1', '--days', '40');
    const { out, messages: message } = await cert('show');
    expect(message).toBe('');
    const fingerprint = certificateFingerprint(certificateAt('certs/node-n1.crt'));
    expect(out).toMatch(/^certs\/ca\.crt\n  identity +O=kvorum shop, CN=authority\n/);
    expect(out).toMatch(new RegExp(`\n  SHA-256 +${fingerprint}\n  key SHA-256 +[0-9a-f]{64}\n`));
    expect(out).toMatch(/\n  hosts +localhost, 127.0.0.1, ::1\n/);
    expect(out).toMatch(/\n  identity +kvorum:\/\/shop\/node\/n1\n  issuer +O=kvorum shop, CN=authority\n/);
    expect(out).toMatch(/\n  valid +\d{4}-\d\d-\d\d to \d{4}-\d\d-\d\d, 40 days left\n/);
    const reports = await certJson('show', 'certs');
    expect(reports).toMatchObject([{ file: 'certs/ca.crt' }, { file: 'certs/node-n1.crt', fingerprint }]);
    await expectRejection('certs/node-n1.key is a key, and a certificate is needed', 'show', 'certs/node-n1.key');
    mkdirSync('empty');
    await expectRejection('empty has no certificate', 'show', 'empty');
    writeFileSync('large.crt', Buffer.alloc(1_048_577));
    await expectRejection('large.crt has 1048577 bytes', 'show', 'large.crt');
  });

  test('distinguishes the old and new CA during a rotation, also for a running node', async () => {
    await cert('init', 'shop');
    await cert('node', 'n1');
    const read = (name: string): string => readFileSync(`certs/${name}`, 'utf8');
    const server = createServer({ cert: read('node-n1.crt'), key: read('node-n1.key') });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    try {
      const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
      const signerAt = async (path: string): Promise<unknown> => (await certJson('show', path))[0]?.['signedBy'];
      const before = certificateFingerprint(certificateAt('certs/ca.crt'));
      const [step] = await certJson('rotate', '--yes');
      const [old, next] = (step?.['authorities'] as { fingerprint: string }[]).map((one) => one.fingerprint);
      expect([old, next === old]).toEqual([before, false]);
      const { out } = await cert('rotate', '--yes');
      for (const one of [old, next]) expect(out).toContain(`\n  CA ${one}, valid from 2`);
      expect([await signerAt('certs/node-n1.crt'), await signerAt(address)]).toEqual([next, old]);
      server.setSecureContext({ cert: read('node-n1.crt'), key: read('node-n1.key') });
      expect(await signerAt(address)).toBe(next);
      expect(await certJson('show', address, '--folder', '.')).toMatchObject([{ signedBy: null }]);
      expect((await cert('show', address)).out).toContain(`\n  signed by    ${next}\n`);
    } finally {
      server.close();
    }
    await expect(cert('show', '127.0.0.1:1')).rejects.toThrow('certificate from 127.0.0.1:1: connect ECONNREFUSED');
  });

  test('warns about certificates that have expired or expire within 30 days', async () => {
    await cert('init', 'shop', '--days', '45');
    await cert('node', 'n1', '--days', '40');
    vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + 11 * dayMs });
    const { messages: message } = await cert('show');
    expect(message).toMatch(/^warning: certs\/node-n1\.crt expires on .{10}: kvorum cert renew renews it\n$/);
    vi.setSystemTime(Date.now() + 31 * dayMs);
    const { out, messages: later } = await cert('show');
    expect(later).toMatch(/^warning: certs\/ca.crt expires on .{10}: kvorum cert rotate replaces it$/m);
    expect(later).toMatch(/^warning: certs\/node-n1.crt expired on .{10}: /m);
    expect(out).toMatch(/\d, expired$/m);
  });

  test('suggests neither a rotation nor a renewal once the only CA has expired', async () => {
    await cert('init', 'shop', '--days', '5');
    await cert('node', 'n1', '--days', '4');
    vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + 6 * dayMs });
    const command = 'kvorum cert init <cluster> --folder <new directory>';
    await expectRejection(command, 'rotate', '--yes');
    const { messages } = await cert('show');
    expect(messages).toMatch(new RegExp(`^warning: certs/ca.crt expired on .{10}: .*${command}`, 'm'));
    expect(messages).toMatch(/^warning: certs\/node-n1.crt expired on .{10}: its CA has expired/m);
    expect(messages).not.toMatch(/cert (rotate|renew)/);
    await expectRejection(/^(?!.*rotate).*certs\/ca.crt already exists: .*--folder/, 'init', 'shop');
  });

  test('suggests finishing a rotation that began before the old CA expired', async () => {
    await cert('init', 'shop', '--days', '5');
    await cert('node', 'n1', '--days', '4');
    vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + 4 * dayMs });
    await cert('rotate');
    vi.setSystemTime(Date.now() + 2 * dayMs);
    const { messages } = await cert('show');
    expect(messages).toMatch(/^warning: certs\/ca.crt expired on .{10}: kvorum cert rotate replaces it$/m);
    await cert('rotate', '--yes');
    await cert('rotate', '--yes');
    expect((await cert('show')).out).not.toContain('expired');
  });
});

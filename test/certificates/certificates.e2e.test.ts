// Checks issued certificates against OpenSSL and against the identity rules for nodes and users.

import { spawnSync } from 'node:child_process';
import { createPublicKey, generateKeyPairSync, sign, X509Certificate, type KeyObject } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, test } from 'vitest';
import { buildChain } from '../../src/certificates/chain.js';
import { Credentials } from '../../src/certificates/credentials.js';
import { encodeBitString, parseElements, encodeObjectId, encodeSequence } from '../../src/certificates/der.js';
import type { Identity } from '../../src/base/env.js';
import { KvorumError } from '../../src/base/errors.js';
import { Prng } from '../../src/base/prng.js';
import {
  parseIdentityUri,
  isValidIdentityName,
  matchesMemberId,
  identityUri,
} from '../../src/certificates/identity.js';
import { issueCertificate, createCa, generateKey, type SigningCa } from '../../src/certificates/issue.js';
import {
  certificateFingerprint,
  verifyCertificate,
  computeKeyFingerprint,
  type IdentityRules,
} from '../../src/certificates/verify.js';
import { parseSubjectNames } from '../../src/certificates/x509.js';
import { caOf, early, expired, validity } from './helpers.js';

const nowMs = Date.now();

const authority = caOf();
const node: Identity = { cluster: 'shop', kind: 'node', name: 'n1' };
const user: Identity = { cluster: 'shop', kind: 'user', name: 'orders' };

function leafOf(
  identity: Identity,
  { key = generateKey(), hosts = [] as string[], by = authority as SigningCa, during = validity } = {},
): { readonly pem: string; readonly key: KeyObject; readonly certificate: X509Certificate } {
  const pem = issueCertificate(by, { identity, hosts, publicKey: createPublicKey(key), validity: during });
  return { pem, key, certificate: new X509Certificate(pem) };
}

const rules: IdentityRules = { cluster: 'shop', identityByDnsName: new Map(), denyList: new Set() };
const keyText = (key: KeyObject): string => key.export({ type: 'pkcs8', format: 'pem' }).toString();

describe('an issued certificate', () => {
  const directory = mkdtempSync(join(tmpdir(), 'kvorum-certificates-'));
  afterAll(() => rmSync(directory, { recursive: true, force: true }));
  const hasOpenssl = spawnSync('openssl', ['version']).status === 0;

  test.skipIf(!hasOpenssl)('passes strict OpenSSL verification for its purpose', () => {
    writeFileSync(join(directory, 'ca'), authority.pem);
    const late = { fromMs: nowMs, toMs: Date.UTC(2060, 1, 1) };
    const verify = (name: string, purpose: string): string => {
      const options = ['-x509_strict', '-purpose', purpose, '-CAfile', join(directory, 'ca')];
      const { stdout, stderr } = spawnSync('openssl', ['verify', ...options, join(directory, name)]);
      return `${stdout}${stderr}`;
    };
    writeFileSync(
      join(directory, 'node'),
      leafOf(node, { hosts: ['db1.shop', '10.0.0.1', 'fd00::1'], during: late }).pem,
    );
    writeFileSync(join(directory, 'user'), leafOf(user).pem);
    for (const purpose of ['sslserver', 'sslclient']) expect(verify('node', purpose)).toMatch(/: OK\n$/);
    expect(verify('user', 'sslclient')).toMatch(/: OK\n$/);
    expect(verify('user', 'sslserver')).toMatch('unsuitable certificate purpose');
  });

  test('has the requested names', () => {
    const { certificate } = leafOf(node, { hosts: ['db1.shop', '10.0.0.1', '2001:db8::7:1', '::1'] });
    expect(parseSubjectNames(certificate)).toEqual({
      uris: ['kvorum://shop/node/n1'],
      hosts: ['db1.shop'],
      addresses: ['10.0.0.1', '2001:db8::7:1', '::1'],
    });
    for (const host of ['10.0.0.1', '2001:db8::7:1', '::1']) expect(certificate.checkIP(host), host).toBe(host);
    expect(certificate.checkHost('db1.shop')).toBe('db1.shop');
    expect(certificate.checkIP('10.0.0.2')).toBeUndefined();
    expect(certificate.verify(authority.certificate.publicKey)).toBe(true);
    expect(Date.parse(certificate.validTo)).toBe(Math.floor(validity.toMs / 1_000) * 1_000);
  });
});

/** A certificate with only alternative names, as many CAs issue. */
function withoutSubject({ certificate }: { readonly certificate: X509Certificate }): X509Certificate {
  const [content, algorithm] = parseElements(parseElements(certificate.raw)[0]?.content ?? certificate.raw);
  const fields = parseElements(content?.content ?? certificate.raw).map(({ bytes }) => bytes);
  fields[5] = encodeSequence();
  const signed = encodeSequence(...fields);
  const signature = encodeBitString(sign('sha256', signed, authority.key));
  return new X509Certificate(encodeSequence(signed, algorithm?.bytes ?? signature, signature));
}

test('a certificate without a subject is accepted, and can be described in errors', () => {
  const key = generateKey();
  const certificate = withoutSubject(leafOf(node, { key }));
  const ca = { source: 'ca', text: authority.pem };
  const texts = { ca, certificate: { source: 'own', text: certificate.toString() } };
  const credentials = new Credentials({ ...texts, key: { source: 'key', text: keyText(key) } }, nowMs);
  expect(verifyCertificate(credentials.certificate ?? certificate, rules)).toEqual(node);
  const denyList = new Set(['kvorum://shop/node/n1']);
  expect(() => verifyCertificate(certificate, { ...rules, denyList })).toThrow('kvorum://shop/node/n1 is denied');
});

describe('the identity of a certificate', () => {
  const long = 'a'.repeat(64);

  test.each([
    ['n3', 'n3', true],
    ['n3', 'n3.5f9f4ccc', true],
    ['db.1', 'db.1.5f9f4ccc', true],
    [long, `${long.slice(9)}.5f9f4ccc`, true],
    ['n3', 'n4', false],
    ['n3', 'n33.5f9f4ccc', false],
    ['n33', 'n3.5f9f4ccc', false],
    ['n3', 'n3.5f9f4cc', false],
    ['n3.5f9f4ccc', 'n3', false],
  ])('a certificate for node %s is valid for member %s: %s', (nodeName, memberId, isIts) => {
    expect(matchesMemberId(nodeName, memberId)).toBe(isIts);
  });

  test('is read from its one URI', () => {
    expect(verifyCertificate(leafOf(node).certificate, rules)).toEqual(node);
    expect(verifyCertificate(leafOf(user).certificate, rules)).toEqual(user);
  });

  test('can come from a DNS name mapped in the cluster file', () => {
    const foreign = (hosts: string[]): X509Certificate => {
      const { certificate, pem } = leafOf({ ...node, cluster: 'x' }, { hosts });
      // Keep the length, but make it no longer a kvorum URI.
      const bytes = Buffer.from(certificate.raw);
      bytes.write('mailto', bytes.indexOf('kvorum://x'), 'latin1');
      expect(pem).toContain('CERTIFICATE');
      return new X509Certificate(bytes);
    };
    const identityByDnsName = new Map([
      ['db1.shop', 'node/n1'],
      ['db2.shop', 'node/n2'],
    ]);
    expect(verifyCertificate(foreign(['DB1.shop']), { ...rules, identityByDnsName })).toEqual(node);
    expect(() => verifyCertificate(foreign(['db1.shop', 'db2.shop']), { ...rules, identityByDnsName })).toThrow(
      'map to several identities',
    );
    expect(() => verifyCertificate(foreign(['db3.shop']), { ...rules, identityByDnsName })).toThrow(
      'has no kvorum:// URI to identify it',
    );
  });

  test.each<[string, () => [X509Certificate, IdentityRules]]>([
    ['belongs to the cluster warehouse', () => [leafOf({ ...node, cluster: 'warehouse' }).certificate, rules]],
    ['it is a CA certificate', () => [authority.certificate, rules]],
    [
      'its fingerprint is denied',
      () => {
        const { certificate } = leafOf(node);
        return [certificate, { ...rules, denyList: new Set([certificateFingerprint(certificate)]) }];
      },
    ],
    [
      'its key is denied',
      () => {
        const { certificate } = leafOf(node);
        return [certificate, { ...rules, denyList: new Set([computeKeyFingerprint(certificate.publicKey)]) }];
      },
    ],
    [
      'kvorum://shop/node/n1 is denied',
      () => [leafOf(node).certificate, { ...rules, denyList: new Set([identityUri(node)]) }],
    ],
    [
      'a key of 1024 bits is below the minimum of 2048',
      () => {
        const { privateKey: key } = generateKeyPairSync('rsa', { modulusLength: 1_024 });
        return [leafOf(node, { key }).certificate, rules];
      },
    ],
    [
      'its curve is secp224r1',
      () => {
        const { privateKey: key } = generateKeyPairSync('ec', { namedCurve: 'secp224r1' });
        return [leafOf(node, { key }).certificate, rules];
      },
    ],
    [
      'it has 2 kvorum:// URIs',
      () => {
        const { certificate } = leafOf(node, { hosts: ['kvorum://shop/node/n2'] });
        const bytes = Buffer.from(certificate.raw);
        // The host name becomes another URI.
        bytes[bytes.indexOf('kvorum://shop/node/n2') - 2] = 0x86;
        return [new X509Certificate(bytes), rules];
      },
    ],
  ])('is refused: %s', (reason, make) => {
    const [certificate, given] = make();
    const message = /; certificate: .*, issued by .*, valid until .* GMT$/;
    expect(() => verifyCertificate(certificate, given)).toThrow(message);
    expect(() => verifyCertificate(certificate, given)).toThrow(reason);
  });

  test('is not read from a non-canonical URI', () => {
    const others = ['KVORUM://shop/node/n1', 'kvorum://shop/node/n1/', 'kvorum://shop/node/', 'kvorum://shop/nodes/n1'];
    for (const uri of [...others, 'kvorum:///node/n1', 'kvorum://shop/node/n1?x', 'kvorum://shop/node/%6e1']) {
      expect(parseIdentityUri(uri), uri).toBeUndefined();
    }
    expect(parseIdentityUri(identityUri(node))).toEqual(node);
  });
});

describe('a set of credentials', () => {
  const ca = { source: 'ca.crt', text: authority.pem };
  const own = leafOf(node);
  const certificate = { source: 'node.crt', text: own.pem };
  const key = { source: 'node.key', text: keyText(own.key) };

  test('is accepted when consistent, and does not print its key', () => {
    const credentials = new Credentials({ ca, certificate, key }, nowMs);
    expect(credentials.toTlsMaterial().key).toBe(key.text);
    expect(JSON.stringify(credentials)).not.toContain('PRIVATE');
    expect(new Credentials({ ca }, nowMs).toTlsMaterial()).toEqual({ ca: ca.text });
  });

  const encrypted = own.key.export({ type: 'pkcs8', format: 'pem', cipher: 'aes-256-cbc', passphrase: 'x' });
  const locked = { source: 'node.key', text: encrypted.toString() };
  const other = { source: 'other.key', text: keyText(generateKey()) };
  const ended = leafOf(node, { key: own.key, during: expired });
  const future = leafOf(node, { key: own.key, during: early });
  const foreign = leafOf(node, { key: own.key, by: caOf() });

  test.each([
    ['other.key does not belong to node.crt', { ca, certificate, key: other }],
    ['node.key is encrypted: its passphrase is needed (KVORUM_KEY_PASSPHRASE', { ca, certificate, key: locked }],
    ['node.key cannot be decrypted: wrong passphrase', { ca, certificate, key: locked, passphrase: 'y' }],
    ['node.crt cannot be used without its key', { ca, certificate }],
    ['ca.crt has no certificate in PEM', { ca: { ...ca, text: 'hello' } }],
    ['ca.crt is a key', { ca: { ...ca, text: key.text } }],
    ['node.crt has a certificate that may not sign others', { ca: certificate }],
    ['renew it (kvorum cert renew)', { ca, certificate: { ...certificate, text: ended.pem }, key }],
    ['is not valid until', { ca, certificate: { ...certificate, text: future.pem }, key }],
    [
      'was not issued by a CA in ca.crt, but by O=kvorum shop, CN=authority, a different CA with the same',
      { ca, certificate: { ...certificate, text: foreign.pem }, key },
    ],
  ])('is refused: %s', (reason, texts) => {
    expect(() => new Credentials(texts, nowMs)).toThrow(reason);
  });

  test('may include an expired CA alongside a valid one', () => {
    const ended = createCa('shop', generateKey(), expired);
    const both = { ...ca, text: ended + ca.text };
    expect(new Credentials({ ca: both, certificate, key }, nowMs).cas).toHaveLength(2);
    expect(() => new Credentials({ ca: { ...ca, text: ended } }, nowMs)).toThrow(/has expired .*replace the CA/);
  });

  test('is accepted with the passphrase of its key', () => {
    const credentials = new Credentials({ ca, certificate, key: locked, passphrase: 'x' }, nowMs);
    expect(credentials.toTlsMaterial().key).toBe(key.text);
  });
});

test('the DER parser does not read past the end of malformed input', () => {
  const bytes = Buffer.from(leafOf(node).certificate.raw);
  for (let length = 0; length < bytes.length; length++) {
    const cut = bytes.subarray(0, length);
    if (length > 0) expect(() => parseElements(cut)).toThrow('a field is truncated');
  }
  expect(() => parseElements(Buffer.of(0x30, 0x80))).toThrow('a field is truncated');
  expect(Buffer.from(encodeObjectId('1.2.840.113549.1.1.11')).toString('hex')).toBe('06092a864886f70d01010b');
});

test('altered certificates match no CA, or are rejected with an error', () => {
  const random = new Prng(16);
  const { certificate } = leafOf(node, { hosts: ['db1.shop', '10.0.0.1'] });
  const verdicts = { unreadable: 0, refused: 0, named: 0 };
  for (let run = 0; run < 5_000; run++) {
    const bytes = Buffer.from(certificate.raw);
    for (let changes = random.integer(1, 3); changes > 0; changes--) {
      bytes[random.integer(0, bytes.length - 1)] = random.integer(0, 255);
    }
    let changed: X509Certificate;
    try {
      changed = new X509Certificate(bytes);
    } catch {
      verdicts.unreadable++;
      continue;
    }
    try {
      const { kind, name } = verifyCertificate(changed, rules);
      // The CA's signature no longer matches, so the names may differ, but they must be well-formed.
      expect(isValidIdentityName(name)).toBe(true);
      expect(['node', 'user']).toContain(kind);
      expect(buildChain(changed, [], [authority.certificate]).isTrusted).toBe(changed.raw.equals(certificate.raw));
      verdicts.named++;
    } catch (error) {
      if (!KvorumError.is(error, 'IDENTITY')) throw error;
      verdicts.refused++;
    }
  }
  for (const count of Object.values(verdicts)) expect(count).toBeGreaterThan(10);
});

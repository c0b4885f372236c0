// PEM files and deny lists as editors, secret stores and other tools write them.

import { generateKeyPairSync } from 'node:crypto';
import { describe, expect, test } from 'vitest';
import { decodeLeniently } from '../../src/base/file-text.js';
import { checkDenyList, parseDenyList } from '../../src/certificates/deny-list.js';
import { certificateFingerprint } from '../../src/certificates/verify.js';
import { decodePemText, encodePem, readCertificates, readKey } from '../../src/certificates/pem.js';
import { makeCa } from './pki.js';

const [first, second] = [makeCa('first'), makeCa('second')];
const bundle = first.pem + second.pem;
const fileOf = (content: string | Uint8Array): { source: string; text: string } => ({
  source: 'file',
  text: decodePemText(Buffer.from(content)),
});
const subjectsIn = (content: string | Uint8Array): string[] =>
  readCertificates(fileOf(content)).map(({ subject }) => subject);

describe.each<[string, (text: string) => string | Uint8Array]>([
  ['CRLF', (text) => text.replaceAll('\n', '\r\n')],
  ['CR', (text) => text.replaceAll('\n', '\r')],
  ['a byte order mark', (text) => `\ufeff${text}`],
  ['UTF-16', (text) => Buffer.from(`\ufeff${text}`, 'utf16le')],
  ['big-endian UTF-16', (text) => Buffer.from(`\ufeff# Zürich\n${text}`, 'utf16le').swap16()],
  ['a Latin-1 comment', (text) => Buffer.from(`# Zürich\n${text}`, 'latin1')],
  ['no line break between blocks', (text) => text.replaceAll('-\n-', '--').trimEnd()],
  ['indentation', (text) => text.replace(/^/gm, '    ')],
  ['spaces for line breaks', (text) => text.replaceAll('\n', ' ')],
  ['JSON escapes', (text) => JSON.stringify(text)],
  ['PKCS #12 attributes', (text) => text.replaceAll('-----BEGIN', 'Bag Attributes\n  localKeyID: 01\n$&')],
])('PEM with %s', (_name, rewrite) => {
  test('gives every certificate', () => {
    expect(subjectsIn(rewrite(bundle))).toEqual(['CN=first', 'CN=second']);
  });

  test('gives the key, also if it is encrypted in the traditional format', () => {
    expect(readKey(fileOf(rewrite(first.keyPem))).equals(first.key)).toBe(true);
    const encrypted = first.key.export({
      type: 'sec1',
      format: 'pem',
      cipher: 'aes-256-cbc',
      passphrase: 'x',
    });
    expect(readKey(fileOf(rewrite(encrypted.toString())), 'x').equals(first.key)).toBe(true);
  });
});

test('one file may hold parameters, a key and certificates', () => {
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 1_024 });
  const key = privateKey.export({ type: 'pkcs1', format: 'pem' }).toString();
  const all = encodePem('EC PARAMETERS', Buffer.of(5, 0)) + first.pem + key + second.pem;
  expect(subjectsIn(all)).toEqual(['CN=first', 'CN=second']);
  expect(readKey(fileOf(all)).equals(privateKey)).toBe(true);
});

test('a certificate that is commented out is not read', () => {
  for (const lines of [/^(?=.)/gm, /^(?=-)/gm]) {
    expect(subjectsIn(first.pem.replace(lines, '#') + second.pem)).toEqual(['CN=second']);
  }
});

test.each<[string, string | Uint8Array]>([
  ['it is empty', '\n'],
  ['it is binary; convert DER', first.certificate.raw],
  ['it is base64-encoded PEM', Buffer.from(bundle).toString('base64')],
  ['it is PKCS #7', encodePem('PKCS7', Buffer.of(0))],
  ['it is a signing request', encodePem('CERTIFICATE REQUEST', Buffer.of(0))],
  ['OpenSSL trust settings', first.pem + encodePem('TRUSTED CERTIFICATE', second.certificate.raw)],
  ['has no END line', bundle.slice(0, -60)],
  ['in line 1 has no END line', first.pem.slice(0, 100) + second.pem],
  ['has no BEGIN line', bundle.slice(60)],
  ['line 1 is a malformed BEGIN or END line', first.pem.replaceAll('-----', '—–') + second.pem],
  ['begins in line 1 is not valid base64', bundle.replace('\nMII', '\n> MII')],
  ['the one in line 1 is corrupt', bundle.replace(/\nMII.*/, '')],
])('the error for an unusable file says: %s', (cause, content) => {
  expect(() => subjectsIn(content)).toThrow(cause);
});

describe('a deny list', () => {
  const digits = certificateFingerprint(first.certificate);
  const { fingerprint, fingerprint256 } = first.certificate;
  const user = 'kvorum://shop/user/orders';

  test.each([
    fingerprint256,
    `sha256 Fingerprint=${fingerprint256}`,
    `SHA2-256(stdin)= ${digits}`,
    `sha256:${digits}`,
    fingerprint256.replaceAll(':', ' '),
  ])('takes a fingerprint as tools print it (%#)', (line) => {
    expect(checkDenyList(fileOf(line))).toEqual(new Set([digits]));
  });

  test('loses no entry to its encoding or line ends', () => {
    for (const end of ['\r\n', '\r', '\u2028']) {
      const text = ['\ufeff# left in May', `URI:${user}`, digits].join(end);
      for (const encoding of ['utf8', 'utf16le'] as const) {
        expect(checkDenyList({ source: 'file', text: decodeLeniently(Buffer.from(text, encoding)) }, 'shop')).toEqual(
          new Set([user, digits]),
        );
      }
    }
  });

  test('names UTF-16 without a byte order mark', () => {
    const text = decodeLeniently(Buffer.from(user, 'utf16le'));
    expect(() => checkDenyList({ source: 'file', text })).toThrow('file is UTF-16 without a byte order mark');
  });

  test('names a SHA-1 fingerprint, and still gives its valid lines', () => {
    const file = fileOf(`SHA1 Fingerprint=${fingerprint}\n${user}`);
    expect(() => checkDenyList(file)).toThrow('line 1 must be a SHA-256 fingerprint, not a SHA-1');
    expect(parseDenyList(file).entries).toEqual(new Set([user]));
  });
});

// Builds certificates with the extensions that other CAs use, without needing the openssl program.

import { createPublicKey, randomBytes, sign, X509Certificate, type KeyObject } from 'node:crypto';
import { Credentials } from '../../src/certificates/credentials.js';
import { encodeBitString, encodeElement, encodeObjectId, encodeSequence, derTags } from '../../src/certificates/der.js';
import { parseIpAddress } from '../../src/certificates/hosts.js';
import { generateKey, type Validity } from '../../src/certificates/issue.js';
import { extensionOids, fieldTags, nameTags, purposeOids, rawSubject } from '../../src/certificates/x509.js';
import { validity, type TestCa } from './helpers.js';

export interface Issued extends TestCa {
  readonly keyPem: string;
}

export interface Profile {
  /** Default: it signs itself. */
  readonly by?: TestCa;
  readonly key?: KeyObject;
  readonly during?: Validity;
  /** Without any, the certificate is of version 1. */
  readonly extensions?: readonly Uint8Array[];
}

const yes = encodeElement(derTags.boolean, Buffer.of(0xff));

export function extension(id: string, value: Uint8Array, isCritical = false): Uint8Array {
  return encodeSequence(encodeObjectId(id), ...(isCritical ? [yes] : []), encodeElement(derTags.octetString, value));
}

export const usage = (...names: (keyof typeof purposeOids)[]): Uint8Array =>
  extension(extensionOids.extendedKeyUsage, encodeSequence(...names.map((name) => encodeObjectId(purposeOids[name]))));
export const bits = (id: string, byte: number): Uint8Array => extension(id, encodeBitString(Buffer.of(byte)));
export const dns = (name: string): Uint8Array => encodeElement(nameTags.dns, Buffer.from(name));
export const uri = (name: string): Uint8Array => encodeElement(nameTags.uri, Buffer.from(name));
/** An address, or in a name constraint an address and its mask. */
export const ip = (...parts: string[]): Uint8Array => encodeElement(nameTags.address, ...parts.map(parseIpAddress));
export const altNames = (...names: Uint8Array[]): Uint8Array =>
  extension(extensionOids.subjectNames, encodeSequence(...names));

export function nameConstraints(kind: 'permitted' | 'excluded', ...bases: Uint8Array[]): Uint8Array {
  const subtrees = encodeElement(kind === 'permitted' ? 0xa0 : 0xa1, ...bases.map((base) => encodeSequence(base)));
  return extension('2.5.29.30', encodeSequence(subtrees), true);
}

export function certify(commonName: string, profile: Profile = {}): Issued {
  const { by, key = generateKey(), during = validity, extensions = [] } = profile;
  const text = encodeElement(derTags.utf8String, Buffer.from(commonName));
  const subject = encodeSequence(encodeElement(derTags.set, encodeSequence(encodeObjectId('2.5.4.3'), text)));
  const algorithm = encodeSequence(encodeObjectId('1.2.840.10045.4.3.2'));
  const time = (ms: number): Uint8Array =>
    encodeElement(derTags.generalizedTime, Buffer.from(new Date(ms).toISOString().replace(/\.\d+|[-:T]/g, '')));
  const ifVersion3 = (field: Uint8Array): Uint8Array[] => (extensions.length > 0 ? [field] : []);
  const content = encodeSequence(
    ...ifVersion3(encodeElement(fieldTags.version, encodeElement(derTags.integer, Buffer.of(2)))),
    encodeElement(derTags.integer, Buffer.of(1), randomBytes(8)),
    algorithm,
    by === undefined ? subject : rawSubject(by.certificate),
    encodeSequence(time(during.fromMs), time(during.toMs)),
    subject,
    createPublicKey(key).export({ type: 'spki', format: 'der' }),
    ...ifVersion3(encodeElement(fieldTags.extensions, encodeSequence(...extensions))),
  );
  const signature = encodeBitString(sign('sha256', content, by?.key ?? key));
  const certificate = new X509Certificate(Buffer.from(encodeSequence(content, algorithm, signature)));
  const keyPem = key.export({ type: 'pkcs8', format: 'pem' }).toString();
  return { key, keyPem, certificate, pem: certificate.toString() };
}

export function makeCa(name: string, profile: Profile & { readonly pathLength?: number } = {}): Issued {
  const limit = profile.pathLength === undefined ? [] : [encodeElement(derTags.integer, Buffer.of(profile.pathLength))];
  const isCa = extension(extensionOids.basicConstraints, encodeSequence(yes, ...limit), true);
  return certify(name, { ...profile, extensions: [isCa, ...(profile.extensions ?? [])] });
}

/** Of the cluster shop. `extensions` replace the default extended key usage. */
export function makeNode(id: string, by: TestCa, profile: Profile = {}): Issued {
  const names = altNames(uri(`kvorum://shop/node/${id}`), dns(`${id}.db.example`), ip('127.0.0.1'));
  const { extensions = [usage('server', 'client')] } = profile;
  return certify(id, { ...profile, by, extensions: [names, ...extensions] });
}

export function makeUser(name: string, by: TestCa): Issued {
  return certify(name, { by, extensions: [altNames(uri(`kvorum://shop/user/${name}`)), usage('client')] });
}

export const pemOf = (...all: readonly TestCa[]): string => all.map(({ pem }) => pem).join('');

export function credentialsOf(ca: string, cert: string, key: string, nowMs = Date.now()): Credentials {
  const named = (source: string, text: string): { source: string; text: string } => ({ source, text });
  const texts = { ca: named('ca.crt', ca), certificate: named('tls.crt', cert), key: named('tls.key', key) };
  return new Credentials(texts, nowMs);
}

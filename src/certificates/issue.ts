// Issues certificates: a cluster's CA, and the node and user certificates that it signs. Keys use the P-256
// curve. Every certificate must pass `openssl verify -x509_strict`.

import {
  createHash,
  createPublicKey,
  generateKeyPairSync,
  randomBytes,
  sign,
  X509Certificate,
  type KeyObject,
} from 'node:crypto';
import { isIP } from 'node:net';
import type { Identity } from '../base/env.js';
import { KvorumError } from '../base/errors.js';
import { bitString, element, parseElements, objectId, sequence, tags } from './der.js';
import { parseIpAddress } from './hosts.js';
import { isName, identityUri } from './identity.js';
import { extensionIds, findExtension, fieldTags, nameTags, purposeOids, rawSubject } from './x509.js';

export interface Validity {
  readonly fromMs: number;
  readonly toMs: number;
}

/** A CA that can sign. */
export interface SigningCa {
  readonly certificate: X509Certificate;
  readonly key: KeyObject;
}

/** The node or user that a certificate is issued to. */
export interface Subject {
  readonly identity: Identity;
  /** For a node: the DNS names and IP addresses at which clients reach it. */
  readonly hosts: readonly string[];
  readonly publicKey: KeyObject;
}

export interface LeafSpec extends Subject {
  readonly validity: Validity;
}

/**
 * The maximum length of a subject name field (RFC 5280, appendix A). A common name may be truncated, because only
 * the URI determines the identity. The cluster name may not: it is read back from the CA's subject.
 */
const nameCharactersMax = 64;
const ecdsaWithSha256 = sequence(objectId('1.2.840.10045.4.3.2'));
const commonNameOid = objectId('2.5.4.3');
const organizationOid = objectId('2.5.4.10');
const organizationUnitOid = objectId('2.5.4.11');
/** The tag of `keyIdentifier` in the authority key identifier extension. */
const keyIdTag = 0x80;
/** Key usage bit strings. The first byte counts the unused bits. */
const caKeyUsage = element(tags.bitString, Buffer.of(1, 0x06));
const leafKeyUsage = element(tags.bitString, Buffer.of(7, 0x80));

export function generateKey(): KeyObject {
  return generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey;
}

/** Creates a cluster's self-signed CA certificate in PEM. Throws `CONFIG` unless the key is an EC key. */
export function createCa(cluster: string, key: KeyObject, validity: Validity): string {
  const name = encodeName(cluster, 'authority');
  const keyId = computeKeyId(createPublicKey(key));
  const extensions = [
    // Path length 0: no intermediate CAs.
    extension(extensionIds.basicConstraints, sequence(derTrue, element(tags.integer, Buffer.of(0))), true),
    extension(extensionIds.keyUsage, caKeyUsage, true),
    extension(extensionIds.subjectKeyId, element(tags.octetString, keyId)),
    extension(extensionIds.authorityKeyId, sequence(element(keyIdTag, keyId))),
  ];
  return signCertificate(key, { issuer: name, subject: name, publicKey: createPublicKey(key), validity, extensions });
}

/** The cluster name in a CA created by kvorum; `undefined` for an external CA. */
export function caClusterName(ca: X509Certificate): string | undefined {
  const [, cluster = ''] = /^O=kvorum(?: |\nOU=)(.+)\nCN=authority$/.exec(ca.subject) ?? [];
  if (!isName(cluster)) return undefined;
  // Compare the bytes, because different subjects can have the same text form.
  return Buffer.from(encodeName(cluster, 'authority')).equals(rawSubject(ca)) ? cluster : undefined;
}

/** Issues a leaf certificate in PEM. Throws `CONFIG` unless the CA has an EC key. */
export function issue({ certificate, key }: SigningCa, leaf: LeafSpec): string {
  const { identity, hosts, publicKey, validity } = leaf;
  const isNode = identity.kind === 'node';
  const uses = (isNode ? [purposeOids.server, purposeOids.client] : [purposeOids.client]).map(objectId);
  const uri = element(nameTags.uri, Buffer.from(identityUri(identity), 'latin1'));
  const issuerKeyId = findExtension(certificate, extensionIds.subjectKeyId);
  const signerKeyId =
    issuerKeyId === undefined
      ? computeKeyId(certificate.publicKey)
      : (parseElements(issuerKeyId)[0]?.content ?? issuerKeyId);
  const extensions = [
    extension(extensionIds.basicConstraints, sequence(), true),
    extension(extensionIds.keyUsage, leafKeyUsage, true),
    extension(extensionIds.extendedKeyUsage, sequence(...uses)),
    extension(extensionIds.subjectNames, sequence(uri, ...hosts.map(encodeHostName))),
    extension(extensionIds.subjectKeyId, element(tags.octetString, computeKeyId(publicKey))),
    extension(extensionIds.authorityKeyId, sequence(element(keyIdTag, signerKeyId))),
  ];
  const subject = encodeName(identity.cluster, `${identity.kind} ${identity.name}`);
  return signCertificate(key, { issuer: rawSubject(certificate), subject, publicKey, validity, extensions });
}

interface CertificateFields {
  readonly issuer: Uint8Array;
  readonly subject: Uint8Array;
  readonly publicKey: KeyObject;
  readonly validity: Validity;
  readonly extensions: readonly Uint8Array[];
}

function signCertificate(
  key: KeyObject,
  { issuer, subject, publicKey, validity, extensions }: CertificateFields,
): string {
  if (key.asymmetricKeyType !== 'ec') {
    throw new KvorumError(
      'CONFIG',
      `the CA key must be an EC key, not ${key.asymmetricKeyType}: sign with that CA's own tools`,
    );
  }
  const serial = randomBytes(16);
  // Makes the serial number positive and of fixed length.
  serial[0] = ((serial[0] as number) & 0x3f) | 0x40;
  const version3 = element(fieldTags.version, element(tags.integer, Buffer.of(2)));
  const content = sequence(
    version3,
    element(tags.integer, serial),
    ecdsaWithSha256,
    issuer,
    sequence(encodeTime(validity.fromMs), encodeTime(validity.toMs)),
    subject,
    publicKey.export({ type: 'spki', format: 'der' }),
    element(fieldTags.extensions, sequence(...extensions)),
  );
  const signature = sign('sha256', content, key);
  return new X509Certificate(Buffer.from(sequence(content, ecdsaWithSha256, bitString(signature)))).toString();
}

const derTrue = element(tags.boolean, Buffer.of(0xff));

function extension(id: string, content: Uint8Array, isCritical = false): Uint8Array {
  const value = element(tags.octetString, content);
  return isCritical ? sequence(objectId(id), derTrue, value) : sequence(objectId(id), value);
}

function encodeName(cluster: string, own: string): Uint8Array {
  const part = (kind: Uint8Array, text: string): Uint8Array =>
    element(tags.set, sequence(kind, element(tags.utf8String, Buffer.from(text.slice(0, nameCharactersMax)))));
  const organization = `kvorum ${cluster}`;
  const owner =
    organization.length <= nameCharactersMax
      ? [part(organizationOid, organization)]
      : [part(organizationOid, 'kvorum'), part(organizationUnitOid, cluster)];
  return sequence(...owner, part(commonNameOid, own));
}

/** RFC 5280 §4.1.2.5: two digits for the year until 2049. */
function encodeTime(ms: number): Uint8Array {
  const digits = new Date(ms).toISOString().replace(/\.\d+|[-:T]/g, '');
  const isLate = new Date(ms).getUTCFullYear() >= 2050;
  return isLate
    ? element(tags.generalizedTime, Buffer.from(digits))
    : element(tags.utcTime, Buffer.from(digits.slice(2)));
}

/** RFC 5280 §4.2.1.2, method 1. */
function computeKeyId(key: KeyObject): Uint8Array {
  const whole = parseElements(key.export({ type: 'spki', format: 'der' }))[0]?.content ?? new Uint8Array();
  const bits = parseElements(whole)[1]?.content ?? new Uint8Array();
  return createHash('sha1').update(bits.subarray(1)).digest();
}

function encodeHostName(host: string): Uint8Array {
  return isIP(host) === 0
    ? element(nameTags.dns, Buffer.from(host, 'latin1'))
    : element(nameTags.address, parseIpAddress(host));
}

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
import { encodeBitString, encodeElement, parseElements, encodeObjectId, encodeSequence, derTags } from './der.js';
import { parseIpAddress } from './hosts.js';
import { isValidIdentityName, identityUri } from './identity.js';
import { extensionOids, findExtension, fieldTags, nameTags, purposeOids, rawSubject } from './x509.js';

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
const ecdsaWithSha256 = encodeSequence(encodeObjectId('1.2.840.10045.4.3.2'));
const commonNameOid = encodeObjectId('2.5.4.3');
const organizationOid = encodeObjectId('2.5.4.10');
const organizationUnitOid = encodeObjectId('2.5.4.11');
/** The tag of `keyIdentifier` in the authority key identifier extension. */
const keyIdTag = 0x80;
/** Key usage bit strings. The first byte counts the unused bits. */
const caKeyUsage = encodeElement(derTags.bitString, Buffer.of(1, 0x06));
const leafKeyUsage = encodeElement(derTags.bitString, Buffer.of(7, 0x80));

export function generateKey(): KeyObject {
  return generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey;
}

/** Creates a cluster's self-signed CA certificate in PEM. Throws `CONFIG` unless the key is an EC key. */
export function createCa(cluster: string, key: KeyObject, validity: Validity): string {
  const name = encodeName(cluster, 'authority');
  const keyId = computeKeyId(createPublicKey(key));
  const extensions = [
    // Path length 0: no intermediate CAs.
    encodeExtension(
      extensionOids.basicConstraints,
      encodeSequence(derTrue, encodeElement(derTags.integer, Buffer.of(0))),
      true,
    ),
    encodeExtension(extensionOids.keyUsage, caKeyUsage, true),
    encodeExtension(extensionOids.subjectKeyId, encodeElement(derTags.octetString, keyId)),
    encodeExtension(extensionOids.authorityKeyId, encodeSequence(encodeElement(keyIdTag, keyId))),
  ];
  return signCertificate(key, { issuer: name, subject: name, publicKey: createPublicKey(key), validity, extensions });
}

/** The cluster name in a CA created by kvorum; `undefined` for an external CA. */
export function caClusterName(ca: X509Certificate): string | undefined {
  const [, cluster = ''] = /^O=kvorum(?: |\nOU=)(.+)\nCN=authority$/.exec(ca.subject) ?? [];
  if (!isValidIdentityName(cluster)) return undefined;
  // Compare the bytes, because different subjects can have the same text form.
  return Buffer.from(encodeName(cluster, 'authority')).equals(rawSubject(ca)) ? cluster : undefined;
}

/** Issues a leaf certificate in PEM. Throws `CONFIG` unless the CA has an EC key. */
export function issueCertificate({ certificate, key }: SigningCa, leaf: LeafSpec): string {
  const { identity, hosts, publicKey, validity } = leaf;
  const isNode = identity.kind === 'node';
  const uses = (isNode ? [purposeOids.server, purposeOids.client] : [purposeOids.client]).map(encodeObjectId);
  const uri = encodeElement(nameTags.uri, Buffer.from(identityUri(identity), 'latin1'));
  const issuerKeyId = findExtension(certificate, extensionOids.subjectKeyId);
  const signerKeyId =
    issuerKeyId === undefined
      ? computeKeyId(certificate.publicKey)
      : (parseElements(issuerKeyId)[0]?.content ?? issuerKeyId);
  const extensions = [
    encodeExtension(extensionOids.basicConstraints, encodeSequence(), true),
    encodeExtension(extensionOids.keyUsage, leafKeyUsage, true),
    encodeExtension(extensionOids.extendedKeyUsage, encodeSequence(...uses)),
    encodeExtension(extensionOids.subjectNames, encodeSequence(uri, ...hosts.map(encodeHostName))),
    encodeExtension(extensionOids.subjectKeyId, encodeElement(derTags.octetString, computeKeyId(publicKey))),
    encodeExtension(extensionOids.authorityKeyId, encodeSequence(encodeElement(keyIdTag, signerKeyId))),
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
  const version3 = encodeElement(fieldTags.version, encodeElement(derTags.integer, Buffer.of(2)));
  const content = encodeSequence(
    version3,
    encodeElement(derTags.integer, serial),
    ecdsaWithSha256,
    issuer,
    encodeSequence(encodeTime(validity.fromMs), encodeTime(validity.toMs)),
    subject,
    publicKey.export({ type: 'spki', format: 'der' }),
    encodeElement(fieldTags.extensions, encodeSequence(...extensions)),
  );
  const signature = sign('sha256', content, key);
  return new X509Certificate(
    Buffer.from(encodeSequence(content, ecdsaWithSha256, encodeBitString(signature))),
  ).toString();
}

const derTrue = encodeElement(derTags.boolean, Buffer.of(0xff));

function encodeExtension(id: string, content: Uint8Array, isCritical = false): Uint8Array {
  const value = encodeElement(derTags.octetString, content);
  return isCritical ? encodeSequence(encodeObjectId(id), derTrue, value) : encodeSequence(encodeObjectId(id), value);
}

function encodeName(cluster: string, own: string): Uint8Array {
  const part = (kind: Uint8Array, text: string): Uint8Array =>
    encodeElement(
      derTags.set,
      encodeSequence(kind, encodeElement(derTags.utf8String, Buffer.from(text.slice(0, nameCharactersMax)))),
    );
  const organization = `kvorum ${cluster}`;
  const owner =
    organization.length <= nameCharactersMax
      ? [part(organizationOid, organization)]
      : [part(organizationOid, 'kvorum'), part(organizationUnitOid, cluster)];
  return encodeSequence(...owner, part(commonNameOid, own));
}

/** RFC 5280 §4.1.2.5: two digits for the year until 2049. */
function encodeTime(ms: number): Uint8Array {
  const digits = new Date(ms).toISOString().replace(/\.\d+|[-:T]/g, '');
  const isLate = new Date(ms).getUTCFullYear() >= 2050;
  return isLate
    ? encodeElement(derTags.generalizedTime, Buffer.from(digits))
    : encodeElement(derTags.utcTime, Buffer.from(digits.slice(2)));
}

/** RFC 5280 §4.2.1.2, method 1. */
function computeKeyId(key: KeyObject): Uint8Array {
  const whole = parseElements(key.export({ type: 'spki', format: 'der' }))[0]?.content ?? new Uint8Array();
  const bits = parseElements(whole)[1]?.content ?? new Uint8Array();
  return createHash('sha1').update(bits.subarray(1)).digest();
}

function encodeHostName(host: string): Uint8Array {
  return isIP(host) === 0
    ? encodeElement(nameTags.dns, Buffer.from(host, 'latin1'))
    : encodeElement(nameTags.address, parseIpAddress(host));
}

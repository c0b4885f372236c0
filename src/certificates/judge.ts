// Judges the certificate of whoever is at the other end, after OpenSSL has checked its signatures, times and
// purpose: whom it speaks for, and whether that is still wanted. Must accept nobody whom it cannot name, and
// must read names from the bytes of the certificate, never from their text.

import { createHash, type KeyObject, type X509Certificate } from 'node:crypto';
import type { Identity } from '../base/env.js';
import { KvorumError } from '../base/errors.js';
import { identityAt, identityOfUri, identityScheme, uriOf } from './identity.js';
import { isSignedBy, oneLine, purposes, subjectNamesOf } from './x509.js';

export interface IdentityRules {
  /** The name of the cluster. */
  readonly cluster: string;
  /** Of certificates without a URI of ours: `node/<id>` or `user/<name>` by DNS name, in lower case. */
  readonly names: ReadonlyMap<string, string>;
  /** Not trusted any more: URIs, and SHA-256 fingerprints of certificates and of keys. */
  readonly denied: ReadonlySet<string>;
}

/** With the leaf and the root. */
const chainLengthMax = 5;
const rsaBitsMin = 2_048;
const curves: ReadonlySet<string> = new Set(['prime256v1', 'secp384r1', 'secp521r1']);
const describedCharactersMax = 120;

/**
 * Whom the certificate speaks for. `leaf`: as a TLS socket gives it, with those that issued it. Throws
 * `IDENTITY`, or `DENIED` where the list of the denied has it, with subject, issuer, expiry and the rule that
 * failed.
 */
export function judge(leaf: X509Certificate, rules: IdentityRules): Identity {
  const refuse = (rule: string): KvorumError => refusalOf(leaf, rule);
  const deny = (what: string): KvorumError => refusalOf(leaf, `${what} is denied`, 'DENIED');
  let length = 0;
  for (let one: X509Certificate | undefined = leaf; one !== undefined; one = one.issuerCertificate) {
    // The root need not have been sent, and counts all the same.
    const isTooLong = ++length > chainLengthMax || (length === chainLengthMax && !one.checkIssued(one));
    if (isTooLong) throw refuse(`its chain is longer than ${chainLengthMax}`);
    const key = publicKeyOf(one);
    if (key === undefined) throw refuse('its key cannot be read');
    const fault = weaknessOf(key);
    if (fault !== undefined) throw refuse(fault);
    if (rules.denied.has(fingerprintOf(one))) throw deny('its fingerprint');
    // To write a key out takes OpenSSL longer than to check a signature.
    if (rules.denied.size > 0 && rules.denied.has(keyFingerprintOf(key))) throw deny('its key');
    if (one.issuerCertificate === one) break;
  }
  if (leaf.ca) throw refuse('it is that of an authority');
  const identity = identityIn(leaf, rules);
  if (identity.cluster !== rules.cluster) {
    throw refuse(`it is of the cluster ${identity.cluster}, and this is ${rules.cluster}`);
  }
  if (rules.denied.has(uriOf(identity))) throw deny(uriOf(identity));
  const isServer = leaf.keyUsage === undefined || leaf.keyUsage.includes(purposes.server);
  if (identity.kind === 'user' && isServer) throw refuse('it is a user’s, and could pass for a server');
  return identity;
}

/** Whether one of the authorities stands at the end of the chain. */
export function isIssuedBy(leaf: X509Certificate, authorities: readonly X509Certificate[]): boolean {
  let at = leaf;
  for (let length = 0; length < chainLengthMax; length++) {
    if (authorities.some((one) => isSignedBy(at, one))) return true;
    const next = at.issuerCertificate;
    if (next === undefined || next === at || !next.ca || !at.verify(next.publicKey)) return false;
    at = next;
  }
  return false;
}

const untrusted = 'its authority is not trusted here';
/** By the codes of OpenSSL, for what it finds wrong with a chain. */
const chainFaults: Readonly<Record<string, string>> = {
  CERT_HAS_EXPIRED: 'it has expired, or its authority has',
  CERT_NOT_YET_VALID: 'it is not valid yet, by the clock of this machine',
  INVALID_PURPOSE: 'it is not meant for this side of a connection',
  DEPTH_ZERO_SELF_SIGNED_CERT: untrusted,
  SELF_SIGNED_CERT_IN_CHAIN: untrusted,
  UNABLE_TO_GET_ISSUER_CERT: untrusted,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: untrusted,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: untrusted,
};

/** The rule that failed, to follow a certificate in `refusalOf`. */
export function chainFaultOf(code: string): string {
  return chainFaults[code] ?? code.toLowerCase().replaceAll('_', ' ');
}

/** `certificate`: `undefined` when there was none. */
export function refusalOf(
  certificate: X509Certificate | undefined,
  rule: string,
  code: 'IDENTITY' | 'DENIED' = 'IDENTITY',
): KvorumError {
  if (certificate === undefined) return new KvorumError('IDENTITY', `no certificate was shown: ${rule}`);
  const { subject, issuer, validTo } = certificate;
  const words = `${plain(subject)}, issued by ${plain(issuer)}, valid until ${validTo}`;
  // The rule first: logs cut what strangers have a part in.
  return new KvorumError(code, `${rule}; the certificate is that of ${words}`);
}

/** SHA-256, 64 hexadecimal digits in lower case. */
export function fingerprintOf({ fingerprint256 }: X509Certificate): string {
  return fingerprint256.replaceAll(':', '').toLowerCase();
}

/** Of the public key (SubjectPublicKeyInfo): the same for all certificates of a key. As `fingerprintOf`. */
export function keyFingerprintOf(key: KeyObject): string {
  const bytes = key.export({ type: 'spki', format: 'der' });
  return createHash('sha256').update(bytes).digest('hex');
}

/** `undefined`: it is none that OpenSSL knows, which it says only now. */
function publicKeyOf(certificate: X509Certificate): KeyObject | undefined {
  try {
    return certificate.publicKey;
  } catch {
    return undefined;
  }
}

function identityIn(leaf: X509Certificate, { cluster, names }: IdentityRules): Identity {
  const { uris, hosts } = subjectNamesOf(leaf);
  const own = uris.filter((uri) => uri.toLowerCase().startsWith(identityScheme));
  if (own.length > 1) {
    throw refusalOf(leaf, `it has ${own.length} URIs of ${identityScheme}, and may have one`);
  }
  const [uri] = own;
  if (uri !== undefined) {
    const identity = identityOfUri(uri);
    if (identity === undefined) throw refusalOf(leaf, `${plain(uri)} names neither a node nor a user`);
    return identity;
  }
  const mapped = new Set(hosts.flatMap((host) => names.get(host) ?? []));
  const [path] = mapped;
  const identity = path === undefined ? undefined : identityAt(cluster, path);
  if (identity !== undefined && mapped.size === 1) return identity;
  const fact = mapped.size > 1 ? 'its names stand for several' : 'it has no URI of kvorum://';
  throw refusalOf(leaf, `${fact}, so that nobody knows for whom it speaks`);
}

/** Why nobody with such a key is believed; `undefined`: the key is good enough. */
export function weaknessOf(key: KeyObject): string | undefined {
  const { asymmetricKeyType: kind = 'unknown', asymmetricKeyDetails: details } = key;
  if (kind.startsWith('ed')) return undefined;
  if (kind === 'ec')
    return curves.has(details?.namedCurve ?? '') ? undefined : `its curve is ${details?.namedCurve}`;
  if (!kind.startsWith('rsa')) return `keys of the kind ${kind} are not taken`;
  const bits = details?.modulusLength ?? 0;
  return bits >= rsaBitsMin ? undefined : `a key of ${bits} bits is weaker than ${rsaBitsMin}`;
}

/** Names that others chose, on one line and short. */
function plain(name: string): string {
  return oneLine(name).replace(/\p{C}/gu, '?').slice(0, describedCharactersMax);
}

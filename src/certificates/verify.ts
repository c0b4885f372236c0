// Verifies a peer's certificate after OpenSSL has checked its signatures, dates and purpose: extracts its
// identity and applies the key rules and the deny list. A certificate without an unambiguous identity is
// rejected. Names are read from the DER bytes, never from their text form.

import { createHash, type KeyObject, type X509Certificate } from 'node:crypto';
import type { Identity } from '../base/env.js';
import { KvorumError } from '../base/errors.js';
import { buildChain, type CertificateChain } from './chain.js';
import { allowsPurpose } from './constraints.js';
import { commonNamePrefix, parseIdentityPath, parseIdentityUri, identityScheme, identityUri } from './identity.js';
import { isSelfIssued, formatDistinguishedName, parseCommonName, parseSubjectNames } from './x509.js';

export interface IdentityRules {
  /** The name of the cluster. */
  readonly cluster: string;
  /**
   * Maps lower-case DNS names to `node/<id>` or `user/<name>`, and `CN=<common name>` to `user/<name>`, for
   * certificates without a kvorum URI.
   */
  readonly identityByDnsName: ReadonlyMap<string, string>;
  /** The deny list: URIs, and SHA-256 fingerprints of certificates and keys. */
  readonly denyList: ReadonlySet<string>;
}

/** The maximum number of certificates in a chain, including the leaf and the root. */
const chainLengthMax = 5;
const rsaBitsMin = 2_048;
const allowedCurves: ReadonlySet<string> = new Set(['prime256v1', 'secp384r1', 'secp521r1']);
const shownNameCharactersMax = 120;

/**
 * Returns the certificate's identity. If the deny list has entries, `chain` must include the trusted CAs; the
 * default has only the leaf. Throws `IDENTITY`, or `DENIED` if the certificate or one of its
 * CAs is on the deny list. The error names the failed rule, the subject, the issuer and the expiry.
 */
export function verifyCertificate(
  leaf: X509Certificate,
  rules: IdentityRules,
  chain: CertificateChain = buildChain(leaf, [], []),
): Identity {
  const reject = (rule: string): KvorumError => certificateRejection(leaf, rule);
  const deny = (what: string): KvorumError => certificateRejection(leaf, `${what} is denied`, 'DENIED');
  // The root counts towards the length even if it is missing from the known path.
  const isComplete = chain.isTrusted || chain.path.some(isSelfIssued);
  if (chain.path.length + (isComplete ? 0 : 1) > chainLengthMax) {
    throw reject(`its chain is longer than ${chainLengthMax}`);
  }
  for (const one of [leaf, ...chain.issuers]) {
    const caLabel = one === leaf ? undefined : `its CA (${sanitizeName(one.subject)})`;
    const key = tryGetPublicKey(one);
    if (key === undefined) throw reject('its key cannot be read');
    const fault = one !== leaf && isRootOnlyInCaFile(one, chain) ? undefined : findKeyWeakness(key);
    if (fault !== undefined) throw reject(caLabel === undefined ? fault : `${caLabel} is not accepted: ${fault}`);
    if (rules.denyList.size === 0) continue;
    if (rules.denyList.has(certificateFingerprint(one))) throw deny(caLabel ?? 'its fingerprint');
    if (rules.denyList.has(computeKeyFingerprint(key))) throw deny(caLabel ? `the key of ${caLabel}` : 'its key');
  }
  if (leaf.ca) throw reject('it is a CA certificate');
  const namedUser = findUserByCommonName(leaf, rules);
  const identity = namedUser ?? requireIdentity(leaf, rules);
  if (identity.cluster !== rules.cluster) {
    throw reject(`it belongs to the cluster ${identity.cluster}, not ${rules.cluster}`);
  }
  if (rules.denyList.has(identityUri(identity))) throw deny(identityUri(identity));
  // Tools for etcd give client certificates both usages.
  if (namedUser === undefined && identity.kind === 'user' && allowsPurpose(leaf, 'server')) {
    throw reject(
      'a user certificate must not be usable by a server: its extended key usage must be clientAuth without serverAuth',
    );
  }
  return identity;
}

/**
 * Whether `ca` is a root that comes only from the CA file. Such a root is exempt from the key strength rules,
 * because the operator chose to trust it.
 */
function isRootOnlyInCaFile(ca: X509Certificate, { presentedCertificates }: CertificateChain): boolean {
  return isSelfIssued(ca) && !presentedCertificates.some((one) => one.fingerprint256 === ca.fingerprint256);
}

const untrustedMessage = 'its CA is not trusted here';
const incompleteChainMessage = `${untrustedMessage}, or an intermediate CA is missing from its chain`;
/** Descriptions of OpenSSL's chain verification errors. */
const chainErrorMessages: Readonly<Record<string, string>> = {
  CERT_HAS_EXPIRED: 'the certificate or its CA has expired',
  CERT_NOT_YET_VALID: 'it is not valid yet, by the clock of this machine',
  INVALID_PURPOSE: 'its key usage does not allow this TLS role (client or server)',
  DEPTH_ZERO_SELF_SIGNED_CERT: untrustedMessage,
  SELF_SIGNED_CERT_IN_CHAIN: untrustedMessage,
  UNABLE_TO_GET_ISSUER_CERT: untrustedMessage,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: incompleteChainMessage,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: incompleteChainMessage,
  CERT_SIGNATURE_FAILURE: `${untrustedMessage}: the trusted CA of that name has another key`,
  UNSPECIFIED: 'OpenSSL rejects its chain, for example for a name constraint: openssl verify gives the cause',
};

/** Describes an OpenSSL verification error, for the `rule` argument of `certificateRejection`. */
export function describeChainError(code: string, leaf?: X509Certificate): string {
  // OpenSSL itself rejects a short key, and Node has no code for that error.
  const key = code === 'UNSPECIFIED' && leaf !== undefined ? tryGetPublicKey(leaf) : undefined;
  const weakness = key === undefined ? undefined : findKeyWeakness(key);
  return weakness ?? chainErrorMessages[code] ?? code.toLowerCase().replaceAll('_', ' ');
}

/** The error for a rejected certificate. `certificate` is `undefined` if none was presented. */
export function certificateRejection(
  certificate: X509Certificate | undefined,
  rule: string,
  code: 'IDENTITY' | 'DENIED' = 'IDENTITY',
): KvorumError {
  if (certificate === undefined) return new KvorumError('IDENTITY', `no certificate was presented: ${rule}`);
  const { subject, issuer, validTo } = certificate;
  const description = `${sanitizeName(subject)}, issued by ${sanitizeName(issuer)}, valid until ${validTo}`;
  // The rule comes first, because the log truncates text that unauthenticated peers can influence.
  return new KvorumError(code, `${rule}; certificate: ${description}`);
}

/** SHA-256, 64 hexadecimal digits in lower case. */
export function certificateFingerprint({ fingerprint256 }: X509Certificate): string {
  return fingerprint256.replaceAll(':', '').toLowerCase();
}

/**
 * The fingerprint of the public key (SubjectPublicKeyInfo), shared by all its certificates. Formatted like
 * `certificateFingerprint`.
 */
export function computeKeyFingerprint(key: KeyObject): string {
  const bytes = key.export({ type: 'spki', format: 'der' });
  return createHash('sha256').update(bytes).digest('hex');
}

/**
 * Returns the public key, or `undefined` if OpenSSL cannot parse it. OpenSSL reports that error only when
 * `publicKey` is accessed.
 */
function tryGetPublicKey(certificate: X509Certificate): KeyObject | undefined {
  try {
    return certificate.publicKey;
  } catch {
    return undefined;
  }
}

/**
 * The user that the common name maps to, unless the certificate has a kvorum URI. An entry without the prefix
 * applies only if the certificate has no other DNS name, because a CA's name constraints then cover its common name.
 */
function findUserByCommonName(
  leaf: X509Certificate,
  { cluster, identityByDnsName }: IdentityRules,
): Identity | undefined {
  const commonName = identityByDnsName.size === 0 ? undefined : parseCommonName(leaf);
  if (commonName === undefined) return undefined;
  const { uris, hosts } = parseSubjectNames(leaf);
  if (uris.some(isKvorumUri)) return undefined;
  const isOnlyName = !commonName.startsWith(commonNamePrefix) && hosts.every((host) => host === commonName);
  const path =
    identityByDnsName.get(commonNamePrefix + commonName) ??
    (isOnlyName ? identityByDnsName.get(commonName) : undefined);
  const identity = path === undefined ? undefined : parseIdentityPath(cluster, path);
  return identity?.kind === 'user' ? identity : undefined;
}

function isKvorumUri(uri: string): boolean {
  return uri.toLowerCase().startsWith(identityScheme);
}

function requireIdentity(leaf: X509Certificate, { cluster, identityByDnsName }: IdentityRules): Identity {
  const { uris, hosts } = parseSubjectNames(leaf);
  const kvorumUris = uris.filter(isKvorumUri);
  if (kvorumUris.length > 1) {
    throw certificateRejection(leaf, `it has ${kvorumUris.length} ${identityScheme} URIs, but only one is allowed`);
  }
  const [uri] = kvorumUris;
  if (uri !== undefined) {
    const identity = parseIdentityUri(uri);
    if (identity === undefined)
      throw certificateRejection(leaf, `${sanitizeName(uri)} names neither a node nor a user`);
    return identity;
  }
  const mapped = new Set(hosts.flatMap((host) => identityByDnsName.get(host) ?? []));
  const [path] = mapped;
  const identity = path === undefined ? undefined : parseIdentityPath(cluster, path);
  if (identity !== undefined && mapped.size === 1) return identity;
  throw certificateRejection(
    leaf,
    mapped.size > 1
      ? 'its DNS names map to several identities: give it one kvorum:// URI, or only one DNS name listed in tls.names'
      : 'it has no kvorum:// URI to identify it: give it one, or list its DNS name or common name in tls.names',
  );
}

/** Why the key is unacceptable; `undefined` if it is strong enough. */
export function findKeyWeakness(key: KeyObject): string | undefined {
  const { asymmetricKeyType: kind = 'unknown', asymmetricKeyDetails: details } = key;
  if (kind.startsWith('ed')) return undefined;
  if (kind === 'ec')
    return allowedCurves.has(details?.namedCurve ?? '')
      ? undefined
      : `its curve is ${details?.namedCurve}, which is not supported`;
  if (!kind.startsWith('rsa')) return `${kind} keys are not supported`;
  const bits = details?.modulusLength ?? 0;
  return bits >= rsaBitsMin ? undefined : `a key of ${bits} bits is below the minimum of ${rsaBitsMin}`;
}

/** Sanitizes an untrusted name for a message: one line, no control characters, bounded length. */
function sanitizeName(name: string): string {
  return formatDistinguishedName(name).replace(/\p{C}/gu, '?').slice(0, shownNameCharactersMax);
}

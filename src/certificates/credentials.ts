// The certificate, key and trusted CAs of one side of a connection. They are read from PEM, validated
// together, and rewritten in the order and form that OpenSSL needs. The key is only passed to TLS and does
// not appear when the object is printed.

import type { KeyObject, X509Certificate } from 'node:crypto';
import { KvorumError } from '../base/errors.js';
import { buildChain, isTrustAnchor, type CertificateChain } from './chain.js';
import { allowsPurpose, findConstraintProblem, type KeyPurpose } from './constraints.js';
import { encodeObjectId, encodeSequence } from './der.js';
import { encodePem, readCertificates, readKey, type TextWithSource } from './pem.js';
import { parseExpiryMs, isCaCertificate, isSelfIssued, formatDistinguishedName, purposeOids } from './x509.js';

export type { TextWithSource };

export interface CredentialPems {
  /** One or more trusted CAs, roots or intermediates. */
  readonly ca: TextWithSource;
  /**
   * This side's certificate and its intermediate CAs, in any order. Give it together with `key`, or omit
   * both.
   */
  readonly certificate?: TextWithSource | undefined;
  readonly key?: TextWithSource | undefined;
  /** The passphrase of an encrypted key. */
  readonly passphrase?: string | undefined;
}

/**
 * The `clockSkewMs` tolerance for a process that is starting. Such a process has no older certificate to fall
 * back on, and a new certificate may not be valid yet if the CA's clock is ahead and the CA does not
 * backdate. Connections are retried until the certificate is valid.
 */
export const startupClockSkewMs = 60_000;

/** Options in the form that node:tls takes. */
export interface TlsMaterial {
  readonly ca: string;
  readonly cert?: string;
  readonly key?: string;
}

interface ValidationTime {
  readonly nowMs: number;
  readonly clockSkewMs: number;
}

export class Credentials {
  readonly cas: readonly X509Certificate[];
  /** Whether an intermediate CA is trusted without its root. */
  readonly hasIntermediateAnchor: boolean;
  /** The chain of this side's certificate, as presented in handshakes. */
  readonly chain: CertificateChain | undefined;
  readonly #caPem: string;
  readonly #key: KeyObject | undefined;

  /**
   * `clockSkewMs`: accepts certificates that become valid within this time. Throws `CONFIG`, naming the file or
   * option and what is wrong with it.
   */
  constructor(texts: CredentialPems, nowMs: number, clockSkewMs = 0) {
    const { ca, certificate, key, passphrase } = texts;
    const time = { nowMs, clockSkewMs };
    const cas = readCertificates(ca);
    checkCas(cas, ca.source, time);
    const anchors = cas.filter((one) => !isSelfIssued(one) && isTrustAnchor(one, cas));
    this.cas = cas;
    this.hasIntermediateAnchor = anchors.length > 0;
    // The CAs that are marked as trust anchors come first, because OpenSSL keeps only the first of two copies
    // of a certificate.
    this.#caPem = [...anchors.map(encodeTrustAnchor), ...cas].join('');
    if (certificate === undefined || key === undefined) {
      if (certificate === undefined && key === undefined) return;
      const [given, missing] = certificate === undefined ? [key, 'certificate'] : [certificate, 'key'];
      throw new KvorumError('CONFIG', `${given?.source} cannot be used without its ${missing}: give both`);
    }
    const inFile = sortByValidity(readCertificates(certificate), time);
    this.#key = readKey(key, passphrase);
    const leaf = findLeaf(inFile, this.#key, certificate.source, key.source);
    checkValidityPeriod(leaf, certificate.source, time);
    const chain = chooseChain(leaf, inFile, sortByValidity(cas, time), time);
    if (!chain.isTrusted) throw untrustedError(chain, cas, certificate.source, ca.source);
    for (const one of chain.path.slice(1)) {
      checkValidityPeriod(one, `a CA in ${cas.includes(one) ? ca.source : certificate.source}`, time);
    }
    this.chain = { ...chain, presentedCertificates: certificatesToPresent(chain, nowMs) };
  }

  /** This side's certificate. */
  get certificate(): X509Certificate | undefined {
    return this.chain?.leaf;
  }

  /** When this side's certificate expires, in Unix milliseconds. */
  get expiresAtMs(): number | undefined {
    return this.certificate === undefined ? undefined : parseExpiryMs(this.certificate);
  }

  /**
   * Throws `CONFIG` if peers would reject this side's certificate, read from `source`, for one of the
   * `needed` purposes.
   */
  checkUsableAs(needed: readonly KeyPurpose[], source: string): void {
    const fault = findConstraintProblem(this.chain?.path ?? [], needed);
    if (fault !== undefined) throw new KvorumError('CONFIG', `${source}: ${fault}`);
  }

  /**
   * Whether the chain of a peer reaches a trust anchor that is valid at `nowMs`. OpenSSL does not check the
   * dates of an intermediate that `encodeTrustAnchor` has marked.
   */
  hasValidAnchor({ issuers }: CertificateChain, nowMs: number): boolean {
    const { cas } = this;
    const time = { nowMs, clockSkewMs: 0 };
    return issuers.some((one) => cas.includes(one) && isWithinValidity(one, time) && isTrustAnchor(one, cas));
  }

  toTlsMaterial(): TlsMaterial {
    const ca = this.#caPem;
    if (this.chain === undefined || this.#key === undefined) return { ca };
    const cert = [this.chain.leaf, ...this.chain.presentedCertificates].join('');
    return { ca, cert, key: this.#key.export({ type: 'pkcs8', format: 'pem' }).toString() };
  }
}

/**
 * Encodes an intermediate CA as a trust anchor. OpenSSL ends a chain at an intermediate only if the
 * intermediate has trust settings (`openssl x509 -addtrust`), and Node's TLS server ignores
 * `allowPartialTrustChain`. Trust settings override the CA's extended key usage, so they must list the same
 * purposes.
 */
function encodeTrustAnchor(ca: X509Certificate): string {
  const allowed = (['server', 'client'] as const).filter((purpose) => allowsPurpose(ca, purpose));
  if (allowed.length === 0) return '';
  const settings = encodeSequence(encodeSequence(...allowed.map((purpose) => encodeObjectId(purposeOids[purpose]))));
  return encodePem('TRUSTED CERTIFICATE', Buffer.concat([ca.raw, settings]));
}

function isWithinValidity(certificate: X509Certificate, { nowMs, clockSkewMs }: ValidationTime): boolean {
  return Date.parse(certificate.validFrom) <= nowMs + clockSkewMs && nowMs <= parseExpiryMs(certificate);
}

/**
 * Sorts currently valid certificates first, and then by latest expiry. A file may hold both a renewed
 * certificate and its predecessor.
 */
function sortByValidity(certificates: readonly X509Certificate[], time: ValidationTime): X509Certificate[] {
  const rank = (one: X509Certificate): number => Number(isWithinValidity(one, time));
  return [...certificates].sort((a, b) => rank(b) - rank(a) || parseExpiryMs(b) - parseExpiryMs(a));
}

function findLeaf(
  certificates: readonly X509Certificate[],
  key: KeyObject,
  source: string,
  keySource: string,
): X509Certificate {
  const leaf = certificates.find((one) => one.checkPrivateKey(key));
  if (leaf !== undefined) return leaf;
  if (certificates.every(({ ca }) => ca)) {
    throw new KvorumError('CONFIG', `${source} has only CA certificates, and none for the key ${keySource}`);
  }
  throw new KvorumError('CONFIG', `the key ${keySource} does not belong to ${source}`);
}

/**
 * Builds the chain, preferring a path of currently valid CAs. If there is none, another path is returned so
 * that the error can name the invalid CA.
 */
function chooseChain(
  leaf: X509Certificate,
  inFile: readonly X509Certificate[],
  cas: readonly X509Certificate[],
  time: ValidationTime,
): CertificateChain {
  const isValid = (one: X509Certificate): boolean => isWithinValidity(one, time);
  const any = buildChain(leaf, inFile, cas);
  const { path, isTrusted } = buildChain(leaf, inFile.filter(isValid), cas.filter(isValid));
  // Leaving out an expired root must not turn the intermediate below it into a trust anchor.
  return isTrusted && isTrustAnchor(path.at(-1) ?? leaf, cas) ? { ...any, path } : any;
}

/**
 * Returns the CA certificates to send in a handshake: the intermediates of the path in order, then other CAs
 * above the leaf, for peers that trust another root. If there are no intermediates, it returns the root,
 * which OpenSSL would add anyway.
 */
function certificatesToPresent({ path, issuers }: CertificateChain, nowMs: number): X509Certificate[] {
  const all = [...path.slice(1), ...issuers.filter((one) => nowMs <= parseExpiryMs(one))];
  const distinct = new Map(all.map((one) => [one.fingerprint256, one]));
  const intermediates = [...distinct.values()].filter((one) => !isSelfIssued(one));
  return intermediates.length > 0 ? intermediates : path.slice(1);
}

/**
 * Validates the CA file. An expired CA is an error only if the file has no valid CA, so that one expired CA
 * does not block the others.
 */
function checkCas(cas: readonly X509Certificate[], source: string, time: ValidationTime): void {
  const nonCa = cas.find((one) => !isCaCertificate(one));
  if (nonCa !== undefined) {
    throw new KvorumError(
      'CONFIG',
      `${source} has a certificate that may not sign others (${formatDistinguishedName(nonCa.subject)}): a CA needs basicConstraints CA:TRUE and the key usage keyCertSign`,
    );
  }
  if (cas.some((one) => isWithinValidity(one, time))) return;
  for (const ca of cas) checkValidityPeriod(ca, source, time);
}

function checkValidityPeriod(certificate: X509Certificate, source: string, time: ValidationTime): void {
  if (isWithinValidity(certificate, time)) return;
  const { subject, validFrom, validTo } = certificate;
  const label = `${source} (${formatDistinguishedName(subject)})`;
  if (parseExpiryMs(certificate) < time.nowMs) {
    const advice = isCaCertificate(certificate)
      ? ': replace the CA and the certificates that it signed'
      : ': renew it (kvorum cert renew)';
    throw new KvorumError('CONFIG', `${label} has expired (it was valid until ${validTo})${advice}`);
  }
  throw new KvorumError(
    'CONFIG',
    `${label} is not valid until ${validFrom}, and this machine's clock reads ${new Date(time.nowMs).toUTCString()}`,
  );
}

/** Explains where the chain breaks off. */
function untrustedError(
  { leaf, path, presentedCertificates }: CertificateChain,
  cas: readonly X509Certificate[],
  source: string,
  caSource: string,
): KvorumError {
  const top = path.at(-1) ?? leaf;
  const sameSubject = [...cas, ...presentedCertificates].filter(
    (one) => one.subject === top.issuer && !path.includes(one),
  );
  const signer = sameSubject.find((one) => top.verify(one.publicKey));
  let cause = `: add that CA to ${caSource} or, if it is an intermediate, to ${source}`;
  if (signer !== undefined && !isCaCertificate(signer)) {
    cause = ', which may not sign others: a CA needs basicConstraints CA:TRUE and the key usage keyCertSign';
  } else if (signer !== undefined) {
    cause = ', and its authority key identifier names another certificate of that CA: reissue it';
  } else if (sameSubject.length > 0) {
    // `kvorum cert init` and `kvorum cert rotate` give every CA of a cluster the same name.
    cause = ', a different CA with the same name: compare them with kvorum cert show';
  } else if (isSelfIssued(top)) {
    cause = top === leaf ? ': it is self-signed' : `: add that root to ${caSource} to trust it`;
  }
  return new KvorumError(
    'CONFIG',
    `${source} was not issued by a CA in ${caSource}, but by ${formatDistinguishedName(top.issuer)}${cause}`,
  );
}

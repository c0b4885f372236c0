// Describes certificates for `kvorum cert show`, from files or from a running node.

import { statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { connect } from 'node:tls';
import { describeSocketError } from '../../base/socket-errors.js';
import { KvorumError } from '../../client/index.js';
import { buildChain, buildPeerChain, type CertificateChain, type PeerCertificates } from '../../certificates/chain.js';
import { readPeerCertificates } from '../../certificates/peer-certificates.js';
import { readCertificates } from '../../certificates/pem.js';
import { parseIdentityUri } from '../../certificates/identity.js';
import { certificateFingerprint, computeKeyFingerprint } from '../../certificates/verify.js';
import { formatDistinguishedName, parseSubjectNames } from '../../certificates/x509.js';
import { findAddressProblem, splitAddress } from '../../server/config/address.js';
import { UsageError } from '../terminal/exit-codes.js';
import { daysLeft, readTrustedCas } from './ca.js';
import { listFiles, readText } from './files.js';

/** The `--json` output for one certificate. */
export interface CertificateReport {
  /** The path, or the address of the node that presented the certificate. */
  readonly file: string;
  /** `null` for a CA, or for a certificate created by another tool. */
  readonly identity: string | null;
  readonly subject: string;
  readonly issuer: string;
  /**
   * The SHA-256 fingerprint of the signing CA, which distinguishes the old and new CA during a rotation, when
   * both have the same name. `null` if the chain does not lead to a CA that the directory trusts.
   */
  readonly signedBy: string | null;
  readonly isAuthority: boolean;
  readonly validFrom: string;
  readonly validUntil: string;
  /** Negative once the certificate has expired. */
  readonly daysLeft: number;
  /** SHA-256. */
  readonly fingerprint: string;
  /** The public key's fingerprint. Denying it revokes every certificate for that key. */
  readonly keyFingerprint: string;
  readonly hosts: readonly string[];
}

/** Describes a file, or every `.crt` file in a directory. Throws `UsageError` or `CONFIG`. */
export function describeCertificates(path: string, nowMs: number): CertificateReport[] {
  const isDirectory = statSync(path, { throwIfNoEntry: false })?.isDirectory() === true;
  if (!isDirectory) {
    const cas = readTrustedCas(dirname(path));
    const all = readCertificates(readText(path));
    return all.map((one) => buildReport(path, buildChain(one, all, cas), nowMs));
  }
  const files = listFiles(path).filter((name) => name.endsWith('.crt'));
  if (files.length === 0) throw new UsageError(`${path} has no certificate (*.crt)`);
  return files.flatMap((name) => describeCertificates(join(path, name), nowMs));
}

/** Whether the text is a valid node address and not an existing path. */
export function isAddress(text: string): boolean {
  return statSync(text, { throwIfNoEntry: false }) === undefined && findAddressProblem(text) === undefined;
}

/** Timeout of the TLS handshake. */
const handshakeTimeoutMs = 10_000;

/**
 * Describes the certificate that a node presents, trusted or not. Its CA is looked up in `directory`. Rejects
 * with `UNAVAILABLE` if no certificate can be obtained.
 */
export async function fetchCertificate(address: string, directory: string, nowMs: number): Promise<CertificateReport> {
  const peer = await new Promise<PeerCertificates>((resolve, reject) => {
    const { host, port } = splitAddress(address);
    // Skipping verification is safe: no data is sent, and the certificate is only displayed.
    const socket = connect({ host, port, rejectUnauthorized: false, timeout: handshakeTimeoutMs });
    const fail = (reason: string): void => {
      socket.destroy();
      reject(new KvorumError('UNAVAILABLE', `cannot get a certificate from ${address}: ${reason}`));
    };
    socket.once('secureConnect', () => {
      const shown = readPeerCertificates(socket);
      if (shown === undefined) return fail('the TLS server presented none');
      socket.destroy();
      resolve(shown);
    });
    socket.once('timeout', () => fail('the connection timed out'));
    socket.on('error', (error: Error) => fail(describeSocketError(error)));
  });
  return buildReport(address, buildPeerChain(peer, readTrustedCas(directory)), nowMs);
}

function buildReport(
  file: string,
  { leaf: certificate, path, isTrusted }: CertificateChain,
  nowMs: number,
): CertificateReport {
  const signer = isTrusted ? path[1] : undefined;
  const { uris, hosts, addresses } = parseSubjectNames(certificate);
  return {
    file,
    identity: uris.find((uri) => parseIdentityUri(uri) !== undefined) ?? null,
    subject: formatDistinguishedName(certificate.subject),
    issuer: formatDistinguishedName(certificate.issuer),
    signedBy: signer === undefined ? null : certificateFingerprint(signer),
    isAuthority: certificate.ca,
    validFrom: new Date(certificate.validFrom).toISOString(),
    validUntil: new Date(certificate.validTo).toISOString(),
    daysLeft: daysLeft(certificate, nowMs),
    fingerprint: certificateFingerprint(certificate),
    keyFingerprint: computeKeyFingerprint(certificate.publicKey),
    hosts: [...hosts, ...addresses],
  };
}

// What certificates say, for people and programs: those of files, and the one that a running node shows.

import type { X509Certificate } from 'node:crypto';
import { statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { connect } from 'node:tls';
import { KvorumError } from '../../client/index.js';
import { buildChain, buildPeerChain, type Chain } from '../../certificates/chain.js';
import { readCertificates } from '../../certificates/pem.js';
import { identityOfUri } from '../../certificates/identity.js';
import { fingerprintOf, keyFingerprintOf } from '../../certificates/judge.js';
import { oneLine, subjectNamesOf } from '../../certificates/x509.js';
import { addressFault, splitAddress } from '../../server/config/address.js';
import { UsageError } from '../terminal/exit-codes.js';
import { daysLeft, trustedIn } from './authority.js';
import { filesIn, readText } from './files.js';

/** As `--json` prints it. */
export interface CertificateReport {
  /** Or the address of the node that shows it. */
  readonly file: string;
  /** `null`: it is an authority's, or was made by other tools. */
  readonly identity: string | null;
  readonly subject: string;
  readonly issuer: string;
  /**
   * SHA-256 of the CA that has signed it: while one is replaced the old and the new one have the same name.
   * `null`: its chain leads to no CA that its directory trusts.
   */
  readonly signedBy: string | null;
  readonly isAuthority: boolean;
  readonly validFrom: string;
  readonly validUntil: string;
  /** Below 0 once it has ended. */
  readonly daysLeft: number;
  /** SHA-256. */
  readonly fingerprint: string;
  /** Of the key: denied, no certificate of it is trusted any more. */
  readonly keyFingerprint: string;
  readonly hosts: readonly string[];
}

/** Of a file, or of all files of a folder that end in `.crt`. Throws `UsageError` or `CONFIG`. */
export function certificatesAt(path: string, nowMs: number): CertificateReport[] {
  const isFolder = statSync(path, { throwIfNoEntry: false })?.isDirectory() === true;
  if (!isFolder) {
    const authorities = trustedIn(dirname(path));
    const all = readCertificates(readText(path));
    return all.map((one) => reportOf(path, buildChain(one, all, authorities), nowMs));
  }
  const files = filesIn(path).filter((name) => name.endsWith('.crt'));
  if (files.length === 0) throw new UsageError(`${path} has no certificate (*.crt)`);
  return files.flatMap((name) => certificatesAt(join(path, name), nowMs));
}

/** Whether it is no file, and could be the address of a node. */
export function isAddress(text: string): boolean {
  return statSync(text, { throwIfNoEntry: false }) === undefined && addressFault(text) === undefined;
}

/** How long a node may take to show its certificate. */
const shownWithinMs = 10_000;

/**
 * What the node at an address shows whoever comes, believed or not. Its authority is looked for in
 * `folder`. Rejects with `UNAVAILABLE` when there is none.
 */
export async function certificateShownAt(
  address: string,
  folder: string,
  nowMs: number,
): Promise<CertificateReport> {
  const certificate = await new Promise<X509Certificate>((resolve, reject) => {
    const { host, port } = splitAddress(address);
    // Nothing is sent that anybody could misuse: it is only looked at.
    const socket = connect({ host, port, rejectUnauthorized: false, timeout: shownWithinMs });
    const fail = (reason: string): void => {
      socket.destroy();
      reject(new KvorumError('UNAVAILABLE', `cannot get a certificate from ${address}: ${reason}`));
    };
    socket.once('secureConnect', () => {
      const shown = socket.getPeerX509Certificate();
      if (shown === undefined) return fail('the TLS server presented none');
      socket.destroy();
      resolve(shown);
    });
    socket.once('timeout', () => fail('the connection timed out'));
    socket.on('error', ({ message }) => fail(message));
  });
  return reportOf(address, buildPeerChain(certificate, trustedIn(folder)), nowMs);
}

function reportOf(
  file: string,
  { leaf: certificate, path, isTrusted }: Chain,
  nowMs: number,
): CertificateReport {
  const signer = isTrusted ? path[1] : undefined;
  const { uris, hosts, addresses } = subjectNamesOf(certificate);
  return {
    file,
    identity: uris.find((uri) => identityOfUri(uri) !== undefined) ?? null,
    subject: oneLine(certificate.subject),
    issuer: oneLine(certificate.issuer),
    signedBy: signer === undefined ? null : fingerprintOf(signer),
    isAuthority: certificate.ca,
    validFrom: new Date(certificate.validFrom).toISOString(),
    validUntil: new Date(certificate.validTo).toISOString(),
    daysLeft: daysLeft(certificate, nowMs),
    fingerprint: fingerprintOf(certificate),
    keyFingerprint: keyFingerprintOf(certificate.publicKey),
    hosts: [...hosts, ...addresses],
  };
}

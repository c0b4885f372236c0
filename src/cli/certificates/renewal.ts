// Renews certificates with the same keys, identities and hosts. Only certificates that this directory's CA
// signed are signed again, because the mere presence of a file proves nothing.

import type { X509Certificate } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { readCertificates } from '../../certificates/pem.js';
import { identityFilePaths } from '../../certificates/file-names.js';
import { parseIdentityUri } from '../../certificates/identity.js';
import type { Subject } from '../../certificates/issue.js';
import { createSigningRequest } from '../../certificates/request.js';
import { isSignedBy, parseSubjectNames } from '../../certificates/x509.js';
import { UsageError } from '../terminal/exit-codes.js';
import { formatDay, daysLeft, hasCa, Signer, renewedValidity } from './ca.js';
import { renewWithinDays } from './defaults.js';
import { listFiles, readKeyFile, readText, replaceFile } from './files.js';
import { checkHostsAndAddLoopback, toIssuedFile, type IssuedFile } from './issue.js';

/** A node or user certificate in a directory. */
export interface LeafCertificateFile {
  readonly name: string;
  readonly file: string;
  readonly certificate: X509Certificate;
  /** `undefined` if the identity does not match the file name, or another tool created the certificate. */
  readonly subject: Subject | undefined;
}

/** The result for one certificate: renewed, a signing request created, or kept with a reason. */
export type RenewalResult =
  | { readonly kind: 'renewed' | 'requested'; readonly issued: IssuedFile }
  | { readonly kind: 'kept'; readonly file: string; readonly reason: string };

export interface RenewalSelection {
  /** Node and user names. If empty, the certificates that expire soon are chosen. */
  readonly names: readonly string[];
  readonly renewsAll: boolean;
  /** New hosts for the named nodes, in addition to localhost. `undefined` keeps the current hosts. */
  readonly hosts?: readonly string[] | undefined;
}

/**
 * Renews certificates, or creates signing requests if the directory has no CA key. Throws `UsageError` or
 * `CONFIG` before writing anything if a file is invalid, or a named certificate is missing or cannot be
 * renewed.
 */
export function renewCertificates(
  directory: string,
  { names, renewsAll, hosts }: RenewalSelection,
  nowMs: number,
): RenewalResult[] {
  const signer = hasCa(directory) ? new Signer(directory, nowMs) : undefined;
  const leaves = readLeafCertificates(directory);
  const missing = names.find((name) => !leaves.some((leaf) => leaf.name === name));
  if (missing !== undefined) {
    const all = [...new Set(leaves.map(({ name }) => name))].join(', ');
    throw new UsageError(
      `${directory} has no certificate for ${missing}; it has ${all === '' ? 'none' : `certificates for ${all}`}`,
    );
  }
  const isNamed = names.length > 0;
  const chosen = isNamed ? leaves.filter(({ name }) => names.includes(name)) : leaves;
  // Validate all certificates before changing any.
  const steps = chosen.map((leaf): (() => RenewalResult) => {
    const { file, certificate } = leaf;
    const keep = (reason: string) => (): RenewalResult => ({ kind: 'kept', file, reason });
    if (!isNamed && !renewsAll && daysLeft(certificate, nowMs) > renewWithinDays) {
      return keep(`it is valid until ${formatDay(certificate.validTo)}`);
    }
    const found = signer === undefined ? subjectForSigningRequest(directory, leaf) : subjectForSigning(signer, leaf);
    if (typeof found === 'string') {
      if (isNamed) throw new UsageError(`${file} cannot be renewed: ${found}`);
      return keep(found);
    }
    const subject = hosts === undefined ? found : withHosts(hosts, found);
    if (signer === undefined) return () => ({ kind: 'requested', issued: requestRenewal(directory, subject) });
    return () => ({ kind: 'renewed', issued: reissue(signer, leaf, subject, nowMs) });
  });
  return steps.map((step) => step());
}

function withHosts(hosts: readonly string[], subject: Subject): Subject {
  const { kind, name } = subject.identity;
  if (kind === 'node') return { ...subject, hosts: checkHostsAndAddLoopback(name, hosts) };
  throw new UsageError(`--host is for nodes, and ${name} is a user`);
}

/**
 * The node and user certificates, sorted by file name. Throws `UsageError` or `CONFIG` if one is unreadable.
 */
export function readLeafCertificates(directory: string): LeafCertificateFile[] {
  return listFiles(directory).flatMap((fileName) => {
    const name = /^(?:node|user)-(.+)\.crt$/.exec(fileName)?.[1];
    if (name === undefined) return [];
    const file = join(directory, fileName);
    return readCertificates(readText(file))
      .sort((a, b) => Number(a.ca) - Number(b.ca))
      .slice(0, 1)
      .map((certificate) => ({ name, file, certificate, subject: readSubject(directory, file, certificate) }));
  });
}

function readSubject(directory: string, file: string, certificate: X509Certificate): Subject | undefined {
  const { uris, hosts, addresses } = parseSubjectNames(certificate);
  const [identity] = uris.map(parseIdentityUri);
  if (identity === undefined || identityFilePaths(directory, identity).certificate !== file) return undefined;
  return { identity, hosts: [...hosts, ...addresses], publicKey: certificate.publicKey };
}

const identityMismatchMessage = 'its identity does not match its file name, or it was created by another tool';

/** The subject to sign again, or the reason why it cannot be signed. */
export function subjectForSigning(signer: Signer, { certificate, subject }: LeafCertificateFile): Subject | string {
  if (subject === undefined) return identityMismatchMessage;
  if (!signer.clusterCas.some((ca) => isSignedBy(certificate, ca))) {
    return 'it was not signed by the CA in this directory';
  }
  return signer.findSubjectProblem(subject, certificate) ?? subject;
}

function subjectForSigningRequest(directory: string, { certificate, subject }: LeafCertificateFile): Subject | string {
  if (subject === undefined) return identityMismatchMessage;
  const { key } = identityFilePaths(directory, subject.identity);
  if (!existsSync(key)) return `${key} does not exist`;
  return certificate.checkPrivateKey(readKeyFile(key)) ? subject : `${key} does not match the certificate`;
}

export function reissue(
  signer: Signer,
  { file, certificate }: LeafCertificateFile,
  subject: Subject,
  nowMs: number,
): IssuedFile {
  const validity = renewedValidity(certificate, nowMs);
  replaceFile(file, signer.sign(subject, validity), 'open');
  return toIssuedFile(subject, file, validity.toMs);
}

function requestRenewal(directory: string, subject: Subject): IssuedFile {
  const { key, request } = identityFilePaths(directory, subject.identity);
  replaceFile(request, createSigningRequest(subject, readKeyFile(key)), 'open');
  return toIssuedFile(subject, request, undefined);
}

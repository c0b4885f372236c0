// Creates a cluster's certificate authority (CA) in a directory, and loads it to sign certificates.

import type { KeyObject, X509Certificate } from 'node:crypto';
import { existsSync } from 'node:fs';
import { decodeLeniently } from '../../base/file-text.js';
import { readCertificates } from '../../certificates/pem.js';
import { checkDenyList } from '../../certificates/deny-list.js';
import { caFilePaths } from '../../certificates/file-names.js';
import { isValidIdentityName, nameRuleText, identityUri } from '../../certificates/identity.js';
import {
  caClusterName,
  issueCertificate,
  createCa,
  generateKey,
  type SigningCa,
  type Subject,
  type Validity,
} from '../../certificates/issue.js';
import { certificateFingerprint, computeKeyFingerprint, findKeyWeakness } from '../../certificates/verify.js';
import { UsageError } from '../terminal/exit-codes.js';
import { newCaCommand } from './defaults.js';
import { suggestedCommand, createFile, prepareKeyDirectory, readKeyFile, readText } from './files.js';

const dayMs = 86_400_000;

/** Certificates are backdated by this much to tolerate slow clocks. */
const backdateMs = 3_600_000;

export function validityForDays(days: number, nowMs: number): Validity {
  return { fromMs: nowMs - backdateMs, toMs: nowMs + days * dayMs };
}

/** A validity period that starts now and has the same length as the certificate's. */
export function renewedValidity({ validFrom, validTo }: X509Certificate, nowMs: number): Validity {
  const fromMs = nowMs - backdateMs;
  return { fromMs, toMs: fromMs + Date.parse(validTo) - Date.parse(validFrom) };
}

/** Days until expiry, rounded up. Negative once the certificate has expired. */
export function daysLeft({ validTo }: X509Certificate, nowMs: number): number {
  const days = (Date.parse(validTo) - nowMs) / dayMs;
  return days < 0 ? Math.floor(days) : Math.ceil(days);
}

/** Formats a date in UTC. */
export function formatDay(time: string | number): string {
  return new Date(time).toISOString().slice(0, 10);
}

/**
 * Creates a cluster's CA. Throws `UsageError` if one exists. A key without a certificate was left by a crash
 * and is not trusted anywhere yet, so it is reused.
 */
export function initCa(directory: string, cluster: string, days: number, nowMs: number): void {
  const { caFile: cas, caKeyFile } = caFilePaths(directory);
  if (!isValidIdentityName(cluster)) {
    throw new UsageError(`${JSON.stringify(cluster)} is not a valid cluster name: it must be ${nameRuleText}`);
  }
  if (existsSync(cas)) {
    const rotation = hasOnlyExpiredCas(directory, nowMs)
      ? ''
      : `${suggestedCommand('rotate', directory)} replaces the CA, and `;
    throw new UsageError(`${cas} already exists: ${rotation}--folder selects a different directory for a new CA`);
  }
  prepareKeyDirectory(directory);
  if (!existsSync(caKeyFile)) createFile(caKeyFile, encodePrivateKey(generateKey()), 'secret');
  const pem = createCa(cluster, readKeyFile(caKeyFile), validityForDays(days, nowMs));
  createFile(cas, pem, 'open');
}

function hasOnlyExpiredCas(directory: string, nowMs: number): boolean {
  return readTrustedCas(directory).every((ca) => daysLeft(ca, nowMs) < 0);
}

export function encodePrivateKey(key: KeyObject): string {
  return key.export({ type: 'pkcs8', format: 'pem' }).toString();
}

/** The CAs in the directory's `ca.crt`, or none if that file is missing. */
export function readTrustedCas(directory: string): X509Certificate[] {
  const { caFile: cas } = caFilePaths(directory);
  return existsSync(cas) ? readCertificates(readText(cas)) : [];
}

export function hasCa(directory: string): boolean {
  return existsSync(caFilePaths(directory).caKeyFile);
}

/** The CA that signs in a directory, and the checks that it applies. */
export class Signer {
  readonly ca: SigningCa;
  /** All trusted CAs, including the signing one. */
  readonly trustedCas: readonly X509Certificate[];
  /** The signing CA and, during a rotation, the other CA of the same cluster. */
  readonly clusterCas: readonly X509Certificate[];
  /** `undefined` if the CA was created by another tool. */
  readonly clusterName: string | undefined;
  private readonly denyList: ReadonlySet<string>;
  private readonly denyListFile: string;

  /** Throws `UsageError` or `CONFIG`, with the file name, if the directory has no usable CA. */
  constructor(directory: string, nowMs: number) {
    const { caFile: cas, caKeyFile, denyListFile } = caFilePaths(directory);
    if (!existsSync(caKeyFile)) {
      throw new UsageError(
        `${caKeyFile} does not exist: run this where kvorum cert init was run, or give the CA's directory with --folder`,
      );
    }
    if (!existsSync(cas)) {
      throw new UsageError(
        `${cas} does not exist: ${suggestedCommand('init', directory)} creates it from ${caKeyFile}`,
      );
    }
    const key = readKeyFile(caKeyFile);
    this.trustedCas = readCertificates(readText(cas));
    const certificate = this.trustedCas.find((one) => one.checkPrivateKey(key));
    if (certificate === undefined) {
      throw new UsageError(`${caKeyFile} does not match any CA in ${cas}: restore the correct key`);
    }
    if (Date.parse(certificate.validTo) < nowMs) {
      throw new UsageError(
        `the CA in ${cas} has expired (${certificate.validTo}): create a new one with ${newCaCommand}`,
      );
    }
    this.ca = { certificate, key };
    const clusterName = caClusterName(certificate);
    const isOwn = (one: X509Certificate): boolean =>
      one === certificate || (clusterName !== undefined && caClusterName(one) === clusterName);
    this.clusterCas = this.trustedCas.filter(isOwn);
    this.clusterName = clusterName;
    this.denyListFile = denyListFile;
    this.denyList = existsSync(denyListFile) ? checkDenyList(readText(denyListFile, decodeLeniently)) : new Set();
  }

  /** Why a certificate for this subject would be rejected, or `undefined` if it can be signed. */
  findSubjectProblem({ identity, publicKey }: Subject, earlier?: X509Certificate): string | undefined {
    const uri = identityUri(identity);
    if (this.denyList.has(uri)) return `${uri} is denied in ${this.denyListFile}`;
    if (this.denyList.has(computeKeyFingerprint(publicKey)))
      return `the key of ${uri} is denied in ${this.denyListFile}`;
    if (earlier !== undefined && this.denyList.has(certificateFingerprint(earlier))) {
      return `the certificate of ${uri} is denied in ${this.denyListFile}`;
    }
    const weakness = findKeyWeakness(publicKey);
    if (weakness !== undefined) return `the key of ${uri} is not accepted: ${weakness}`;
    if (this.clusterName === undefined || this.clusterName === identity.cluster) return undefined;
    return `${uri} belongs to a different cluster than the CA, which belongs to ${this.clusterName}`;
  }

  /** Returns the certificate as PEM. */
  sign(subject: Subject, validity: Validity): string {
    return issueCertificate(this.ca, { ...subject, validity });
  }
}

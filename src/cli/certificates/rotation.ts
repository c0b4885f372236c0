// Rotates a cluster's CA without downtime. All parties trust the new CA before any of them presents a
// certificate from it, and none still presents an old certificate when the old CA is removed.
//
// There is no state file: the current step is derived from the keys and certificates. After every write the
// certificate directory is usable, and the same command can resume from it.

import type { X509Certificate } from 'node:crypto';
import { existsSync } from 'node:fs';
import { assertNever } from '../../base/assert.js';
import { caFilePaths } from '../../certificates/file-names.js';
import { createCa, generateKey, type Subject } from '../../certificates/issue.js';
import { certificateFingerprint } from '../../certificates/verify.js';
import { isSignedBy } from '../../certificates/x509.js';
import { UsageError } from '../terminal/exit-codes.js';
import { encodePrivateKey, Signer, readTrustedCas, renewedValidity } from './ca.js';
import { createFile, moveFile, readKeyFile, readText, replaceFile } from './files.js';
import type { IssuedFile } from './issue.js';
import { readLeafCertificates, reissue, subjectForSigning, type LeafCertificateFile } from './renewal.js';

/**
 * 1: trust the new CA alongside the old CA. The old CA still signs, because other machines do not trust the
 * new CA yet. 2: sign with the new CA, and reissue the old CA's certificates. 3: stop trusting the old CA.
 */
export type RotationStep = 1 | 2 | 3;

/** The step to run or finish next. Throws `UsageError` or `CONFIG` with the file name. */
export function findNextRotationStep(directory: string, nowMs: number): RotationStep {
  if (isNextCaTrusted(directory)) return 2;
  const signer = new Signer(directory, nowMs);
  if (signer.clusterCas.length === 1) return 1;
  checkSigningCaIsNewest(directory, signer);
  return findLeavesSignedByOldCa(directory, signer).length === 0 ? 3 : 2;
}

/** Returns the reissued certificates. Throws `UsageError` or `CONFIG` with the file name. */
export function runRotationStep(directory: string, step: RotationStep, nowMs: number): IssuedFile[] {
  const { caFile: cas, caKeyFile, nextCaKeyFile } = caFilePaths(directory);
  if (step === 2 && isNextCaTrusted(directory)) moveFile(nextCaKeyFile, caKeyFile);
  const signer = new Signer(directory, nowMs);
  switch (step) {
    case 1:
      addCa(directory, signer, nowMs);
      return [];
    case 2:
      return findLeavesSignedByOldCa(directory, signer).map(([leaf, subject]) => reissue(signer, leaf, subject, nowMs));
    case 3: {
      const isOld = (one: X509Certificate): boolean => one !== signer.ca.certificate && signer.clusterCas.includes(one);
      const rest = signer.trustedCas.filter((one) => !isOld(one));
      replaceFile(cas, rest.map(String).join(''), 'open');
      return [];
    }
    default:
      return assertNever(step);
  }
}

function isNextCaTrusted(directory: string): boolean {
  const { nextCaKeyFile } = caFilePaths(directory);
  if (!existsSync(nextCaKeyFile)) return false;
  const key = readKeyFile(nextCaKeyFile);
  return readTrustedCas(directory).some((one) => one.checkPrivateKey(key));
}

/** Checks that the signing CA is the newest. Otherwise step 3 would keep the old CA and drop the new one. */
function checkSigningCaIsNewest(directory: string, { clusterCas, ca }: Signer): void {
  const sinceMs = Date.parse(ca.certificate.validFrom);
  const newer = clusterCas.find(({ validFrom }) => Date.parse(validFrom) > sinceMs);
  if (newer === undefined) return;
  const { caFile: cas, caKeyFile, nextCaKeyFile } = caFilePaths(directory);
  throw new UsageError(
    `${caKeyFile} is the key of the old CA, and the key of the new CA is missing: restore it as ${nextCaKeyFile}; if it is lost and has signed nothing, remove ${certificateFingerprint(newer)} from ${cas}`,
  );
}

function addCa(directory: string, { clusterName, ca }: Signer, nowMs: number): void {
  const { caFile: cas, nextCaKeyFile } = caFilePaths(directory);
  if (clusterName === undefined) {
    throw new UsageError(
      `the CA in ${cas} was not created by kvorum cert init: rotate it with the tool that created it`,
    );
  }
  // An interrupted attempt may have created the key already.
  if (!existsSync(nextCaKeyFile)) createFile(nextCaKeyFile, encodePrivateKey(generateKey()), 'secret');
  const pem = createCa(clusterName, readKeyFile(nextCaKeyFile), renewedValidity(ca.certificate, nowMs));
  replaceFile(cas, `${readText(cas).text.trimEnd()}\n${pem}`, 'open');
}

/** The renewable certificates that the current CA did not sign. */
function findLeavesSignedByOldCa(directory: string, signer: Signer): (readonly [LeafCertificateFile, Subject])[] {
  return readLeafCertificates(directory).flatMap((leaf) => {
    if (isSignedBy(leaf.certificate, signer.ca.certificate)) return [];
    const subject = subjectForSigning(signer, leaf);
    return typeof subject === 'string' ? [] : [[leaf, subject] as const];
  });
}

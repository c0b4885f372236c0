// Rotates a cluster's CA without downtime. All parties trust the new CA before any presents a certificate
// from it, and none presents an old certificate by the time the old CA is removed.
//
// There is no state file: the current step is derived from the keys and certificates. Every write leaves a
// working directory from which the same command can resume.

import type { X509Certificate } from 'node:crypto';
import { existsSync } from 'node:fs';
import { assertNever } from '../../base/assert.js';
import { commonFiles } from '../../certificates/folder.js';
import { makeAuthority, makeKey, type Subject } from '../../certificates/issue.js';
import { fingerprintOf } from '../../certificates/judge.js';
import { isSignedBy } from '../../certificates/x509.js';
import { UsageError } from '../terminal/exit-codes.js';
import { pemOf, Signer, trustedIn, validAgain } from './authority.js';
import { createFile, moveFile, readKeyFile, readText, replaceFile } from './files.js';
import type { Made } from './making.js';
import { leavesIn, signAgain, subjectToSign, type Leaf } from './renewal.js';

/**
 * 1: trust the new CA alongside the old one, which still signs, because others do not trust the new one yet.
 * 2: sign with the new CA, and reissue the old CA's certificates.
 * 3: stop trusting the old CA.
 */
export type RotationStep = 1 | 2 | 3;

/** The step to run or finish next. Throws `UsageError` or `CONFIG` with the file name. */
export function nextStep(folder: string, nowMs: number): RotationStep {
  if (isNextTrusted(folder)) return 2;
  const signer = new Signer(folder, nowMs);
  if (signer.own.length === 1) return 1;
  expectNewest(folder, signer);
  return oldLeavesIn(folder, signer).length === 0 ? 3 : 2;
}

/** Returns the reissued certificates. Throws `UsageError` or `CONFIG` with the file name. */
export function takeStep(folder: string, step: RotationStep, nowMs: number): Made[] {
  const { authorities, authorityKey, nextKey } = commonFiles(folder);
  if (step === 2 && isNextTrusted(folder)) moveFile(nextKey, authorityKey);
  const signer = new Signer(folder, nowMs);
  switch (step) {
    case 1:
      addAuthority(folder, signer, nowMs);
      return [];
    case 2:
      return oldLeavesIn(folder, signer).map(([leaf, subject]) => signAgain(signer, leaf, subject, nowMs));
    case 3: {
      const isOld = (one: X509Certificate): boolean =>
        one !== signer.authority.certificate && signer.own.includes(one);
      const rest = signer.trusted.filter((one) => !isOld(one));
      replaceFile(authorities, rest.map(String).join(''), 'open');
      return [];
    }
    default:
      return assertNever(step);
  }
}

function isNextTrusted(folder: string): boolean {
  const { nextKey } = commonFiles(folder);
  if (!existsSync(nextKey)) return false;
  const key = readKeyFile(nextKey);
  return trustedIn(folder).some((one) => one.checkPrivateKey(key));
}

/** Checks that the signing CA is the newest. Otherwise step 3 would keep the old CA and drop the new one. */
function expectNewest(folder: string, { own, authority }: Signer): void {
  const sinceMs = Date.parse(authority.certificate.validFrom);
  const newer = own.find(({ validFrom }) => Date.parse(validFrom) > sinceMs);
  if (newer === undefined) return;
  const { authorities, authorityKey, nextKey } = commonFiles(folder);
  throw new UsageError(
    `${authorityKey} is the key of the old CA, and the key of the new CA is missing: restore it as ${nextKey}; if it is lost and has signed nothing, remove ${fingerprintOf(newer)} from ${authorities}`,
  );
}

function addAuthority(folder: string, { cluster, authority }: Signer, nowMs: number): void {
  const { authorities, nextKey } = commonFiles(folder);
  if (cluster === undefined) {
    throw new UsageError(
      `the CA in ${authorities} was not created by kvorum cert init: rotate it with the tool that created it`,
    );
  }
  // An interrupted attempt may have created the key already.
  if (!existsSync(nextKey)) createFile(nextKey, pemOf(makeKey()), 'secret');
  const pem = makeAuthority(cluster, readKeyFile(nextKey), validAgain(authority.certificate, nowMs));
  replaceFile(authorities, `${readText(authorities).text.trimEnd()}\n${pem}`, 'open');
}

/** The renewable certificates that the current CA did not sign. */
function oldLeavesIn(folder: string, signer: Signer): (readonly [Leaf, Subject])[] {
  return leavesIn(folder).flatMap((leaf) => {
    if (isSignedBy(leaf.certificate, signer.authority.certificate)) return [];
    const subject = subjectToSign(signer, leaf);
    return typeof subject === 'string' ? [] : [[leaf, subject] as const];
  });
}

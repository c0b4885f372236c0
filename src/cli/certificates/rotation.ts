// Replaces the authority of a cluster while everything runs: everybody trusts the new one before anybody
// shows a certificate of it, and nobody shows one of the old one any more when it stops being trusted. How
// far that has come stands in no file of its own: the keys and certificates of the folder say it. Each write
// leaves a folder that works, and from which the same command goes on.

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
 * 1: a new authority is trusted beside the old one, which still signs: nobody may show a certificate that
 * others do not trust yet. 2: the new one signs, and has renewed what the old one had signed. 3: the old one
 * is trusted no more.
 */
export type RotationStep = 1 | 2 | 3;

/** The one that is to be done, or to be finished. Throws `UsageError` or `CONFIG`, naming the file. */
export function nextStep(folder: string, nowMs: number): RotationStep {
  if (isNextTrusted(folder)) return 2;
  const signer = new Signer(folder, nowMs);
  if (signer.own.length === 1) return 1;
  expectNewest(folder, signer);
  return oldLeavesIn(folder, signer).length === 0 ? 3 : 2;
}

/** Returns what was renewed. Throws `UsageError` or `CONFIG`, naming the file. */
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

/** Else the last step would keep the old authority and drop the new one. */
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
  // An earlier try may have come so far.
  if (!existsSync(nextKey)) createFile(nextKey, pemOf(makeKey()), 'secret');
  const pem = makeAuthority(cluster, readKeyFile(nextKey), validAgain(authority.certificate, nowMs));
  replaceFile(authorities, `${readText(authorities).text.trimEnd()}\n${pem}`, 'open');
}

/** What another authority than the one that signs has signed, and can be signed again. */
function oldLeavesIn(folder: string, signer: Signer): (readonly [Leaf, Subject])[] {
  return leavesIn(folder).flatMap((leaf) => {
    if (isSignedBy(leaf.certificate, signer.authority.certificate)) return [];
    const subject = subjectToSign(signer, leaf);
    return typeof subject === 'string' ? [] : [[leaf, subject] as const];
  });
}

// Implements the `kvorum cert` subcommands and their output. Private keys are never printed.

import { basename, dirname } from 'node:path';
import { pathArgument, shellCommand } from '../../base/printed-command.js';
import { assertNever } from '../../base/assert.js';
import { caFilePaths } from '../../certificates/file-names.js';
import { caClusterName } from '../../certificates/issue.js';
import { formatCount } from '../../chaos/format.js';
import { UsageError } from '../terminal/exit-codes.js';
import { alignColumns, colorize, printMessage, writeJson, writeLine } from '../terminal/output.js';
import { promptLine } from '../terminal/prompt.js';
import { formatDay, initCa, readTrustedCas } from './ca.js';
import { newCaCommand, warnWithinDays } from './defaults.js';
import { suggestedCommand } from './files.js';
import { describeCertificates, fetchCertificate, isAddress, type CertificateReport } from './listing.js';
import { issueCertificates, signRequests, readClusterFile, type IssuedFile } from './issue.js';
import { renewCertificates, type RenewalResult } from './renewal.js';
import { findNextRotationStep, runRotationStep, type RotationStep } from './rotation.js';

export interface CertFlags {
  readonly folder: string;
  readonly json?: boolean;
}

export interface SigningFlags extends CertFlags {
  readonly days: number;
}

export interface IssueFlags extends SigningFlags {
  readonly host?: readonly string[];
  readonly cluster?: string;
}

export interface RenewalFlags extends CertFlags {
  readonly all?: boolean;
  readonly host?: readonly string[];
}

export async function runInit(cluster: string, { folder: directory, days, json }: SigningFlags): Promise<void> {
  initCa(directory, cluster, days, Date.now());
  const { caFile: cas, caKeyFile } = caFilePaths(directory);
  if (json) {
    await printReportsAsJson(describeCertificates(cas, Date.now()));
    return;
  }
  await writeLine(`${cas}: the CA certificate of ${cluster}; copy it to every node and client`);
  await writeLine(`${caKeyFile}: the CA's private key; do not distribute it, and keep a backup in a safe place`);
}

export async function runIssue(
  kind: 'node' | 'user',
  names: readonly string[],
  { folder: directory, days, host: hosts = [], cluster, json }: IssueFlags,
): Promise<void> {
  const clusterFile = cluster === undefined ? undefined : readClusterFile(cluster);
  const made = issueCertificates(directory, { kind, names, hosts, days, cluster: clusterFile }, Date.now());
  await printIssuedFiles(directory, made, json);
}

export async function runSign(requests: readonly string[], flags: SigningFlags): Promise<void> {
  const { folder: directory, days, json } = flags;
  await printIssuedFiles(directory, signRequests(directory, requests, days, Date.now()), json);
}

export async function runRenew(
  names: readonly string[],
  { folder: directory, all: renewsAll = false, host: hosts, json }: RenewalFlags,
): Promise<void> {
  if (renewsAll && names.length > 0) throw new UsageError('give names or --all, not both');
  if (hosts !== undefined && names.length === 0) throw new UsageError('--host requires node names as arguments');
  const renewals = renewCertificates(directory, { names, renewsAll, hosts }, Date.now());
  if (renewals.length === 0) printMessage(`${directory} has no node or user certificates`);
  for (const renewal of renewals) {
    if (json) await writeJson(renewalToJson(renewal));
    else await writeLine(describeRenewal(renewal));
  }
  const made = renewals.flatMap((renewal) => (renewal.kind === 'kept' ? [] : renewal.issued));
  if (!json) await printNextSteps(directory, made);
}

export async function runRotate({
  folder: directory,
  yes,
  json,
}: CertFlags & { readonly yes?: boolean }): Promise<void> {
  const step = findNextRotationStep(directory, Date.now());
  const { precondition, doneMessage, nextStepHint } = rotationMessages(directory, step);
  if (precondition !== undefined && yes !== true && !(await confirmRotationStep(step, precondition, json))) {
    printMessage('nothing was changed');
    return;
  }
  const renewed = runRotationStep(directory, step, Date.now());
  const trusted = describeCertificates(caFilePaths(directory).caFile, Date.now());
  if (json) {
    const cas = trusted.map(({ fingerprint, validUntil }) => ({ fingerprint, validUntil }));
    await writeJson({
      step,
      done: doneMessage,
      next: nextStepHint,
      authorities: cas,
      renewed: renewed.map(issuedToJson),
    });
    return;
  }
  await writeLine(`step ${step} of 3 is done: ${doneMessage}`);
  for (const made of renewed) await writeLine(`  ${describeIssued(made)}`);
  for (const { fingerprint, validFrom, validUntil } of trusted) {
    await writeLine(`  CA ${fingerprint}, valid from ${formatDay(validFrom)} to ${formatDay(validUntil)}`);
  }
  await writeLine(nextStepHint);
}

/**
 * Asks the user to confirm the precondition of a rotation step. This machine cannot see which certificates
 * other machines use, and a user who missed the end of one step could start the next by repeating the
 * command.
 */
async function confirmRotationStep(step: RotationStep, before: string, json = false): Promise<boolean> {
  if (json || !process.stdin.isTTY) {
    throw new UsageError(`before step ${step} of 3, ${before}: add --yes to confirm`);
  }
  return (await promptLine(`Before step ${step} of 3, ${before}. Type yes to confirm: `)).toLowerCase() === 'yes';
}

export async function runShow(given: string | undefined, { folder: directory, json }: CertFlags): Promise<void> {
  const path = given ?? directory;
  const isNode = isAddress(path);
  const nowMs = Date.now();
  const reports = isNode ? [await fetchCertificate(path, directory, nowMs)] : describeCertificates(path, nowMs);
  if (json) {
    await printReportsAsJson(reports);
    return;
  }
  for (const report of reports) for (const line of reportLines(report)) await writeLine(line);
  for (const report of reports) {
    const { file, daysLeft, validUntil } = report;
    if (daysLeft > warnWithinDays) continue;
    const advice = expiryAdvice(report, reports, isNode ? directory : dirname(file));
    printMessage(
      `${colorize('yellow', 'warning')}: ${file} ${daysLeft < 0 ? 'expired' : 'expires'} on ${formatDay(validUntil)}: ${advice}`,
    );
  }
}

/** An expired CA signs nothing, so it can neither renew a certificate nor begin a rotation. It can still finish one. */
function expiryAdvice(report: CertificateReport, reports: readonly CertificateReport[], directory: string): string {
  const caName = report.isAuthority ? report.subject : report.issuer;
  const cas = reports.filter(({ isAuthority, subject }) => isAuthority && subject === caName);
  const hasCaExpired = cas.length > 0 && cas.every(({ daysLeft }) => daysLeft < 0);
  if (!report.isAuthority) {
    return hasCaExpired
      ? 'its CA has expired, so replace the CA first'
      : `${suggestedCommand('renew', directory)} renews it`;
  }
  return hasCaExpired
    ? `remove it from the file if it is no longer used. Otherwise create a new CA with ${newCaCommand}, or with the tool that created this one`
    : `${suggestedCommand('rotate', directory)} replaces it`;
}

async function printReportsAsJson(reports: readonly CertificateReport[]): Promise<void> {
  for (const report of reports) await writeJson(report);
}

function reportLines(report: CertificateReport): string[] {
  const { file, identity, subject, issuer, signedBy, isAuthority } = report;
  const { fingerprint, keyFingerprint, hosts, daysLeft } = report;
  const left = daysLeft < 0 ? 'expired' : `${formatCount(daysLeft, 'day')} left`;
  const rows = [
    ['identity', identity ?? subject],
    ['issuer', issuer],
    ...(isAuthority ? [] : [['signed by', signedBy ?? 'an untrusted CA']]),
    ['valid', `${formatDay(report.validFrom)} to ${formatDay(report.validUntil)}, ${left}`],
    ['SHA-256', fingerprint],
    ['key SHA-256', keyFingerprint],
    ...(hosts.length === 0 ? [] : [['hosts', hosts.join(', ')]]),
  ];
  return [file, ...alignColumns(rows).map((line) => `  ${line}`)];
}

async function printIssuedFiles(directory: string, all: readonly IssuedFile[], json = false): Promise<void> {
  for (const made of all) {
    if (json) await writeJson(issuedToJson(made));
    else await writeLine(describeIssued(made));
  }
  if (!json) await printNextSteps(directory, all);
}

function issuedToJson({ identity, hosts, file, expiresAtMs }: IssuedFile): Record<string, unknown> {
  if (expiresAtMs === undefined) return { identity, hosts, request: file };
  return { identity, hosts, certificate: file, validUntil: new Date(expiresAtMs).toISOString() };
}

function describeIssued({ identity, hosts, file, expiresAtMs }: IssuedFile): string {
  const where = hosts.length === 0 ? '' : ` at ${hosts.join(', ')}`;
  const state = expiresAtMs === undefined ? 'to be signed' : `valid until ${formatDay(expiresAtMs)}`;
  return `${file}: ${identity}${where}, ${state}`;
}

/**
 * Prints instructions for signing requests, and warns if the CA expires before a certificate that it signed.
 */
async function printNextSteps(directory: string, all: readonly IssuedFile[]): Promise<void> {
  const requests = all.filter(({ expiresAtMs }) => expiresAtMs === undefined).map(({ file }) => basename(file));
  if (requests.length > 0) {
    const certificateFiles = requests.map((name) => name.replace(/request$/, 'crt')).join(', ');
    await writeLine('copy the signing requests to the machine that has the CA key, and run there:');
    await writeLine(shellCommand`  kvorum cert sign ${requests.map(pathArgument)}`);
    await writeLine(`then copy ${certificateFiles} and ca.crt back into ${directory}`);
  }
  const lastMs = Math.max(...all.map(({ expiresAtMs }) => expiresAtMs ?? 0));
  const ending = readTrustedCas(directory).find(
    (one) => caClusterName(one) !== undefined && Date.parse(one.validTo) < lastMs,
  );
  if (ending === undefined) return;
  printMessage(
    `${colorize('yellow', 'warning')}: the CA expires before this certificate, on ${formatDay(ending.validTo)}: ${suggestedCommand('rotate', directory)} replaces it`,
  );
}

function renewalToJson(renewal: RenewalResult): Record<string, unknown> {
  const { kind } = renewal;
  if (kind === 'kept') return { kind, certificate: renewal.file, reason: renewal.reason };
  return { kind, ...issuedToJson(renewal.issued) };
}

function describeRenewal(renewal: RenewalResult): string {
  switch (renewal.kind) {
    case 'kept':
      return `kept       ${renewal.file}: ${renewal.reason}`;
    case 'renewed':
    case 'requested':
      return `${renewal.kind.padEnd(9)}  ${describeIssued(renewal.issued)}`;
    default:
      return assertNever(renewal);
  }
}

interface RotationMessages {
  /** The precondition of the step, if any. */
  readonly precondition?: string;
  readonly doneMessage: string;
  readonly nextStepHint: string;
}

function rotationMessages(directory: string, step: RotationStep): RotationMessages {
  const { caFile: cas } = caFilePaths(directory);
  const again = `Then run ${suggestedCommand('rotate', directory)} again`;
  switch (step) {
    case 1:
      return {
        doneMessage: `${cas} contains the new CA and the old CA, which still signs`,
        nextStepHint: `Copy ${cas} to every node and client, and check that they use it: each node's metric kvorum_certificate_left_seconds then lists both CAs. ${again}.`,
      };
    case 2:
      return {
        precondition: `every node and client must use the current ${cas}`,
        doneMessage: "the new CA signs, and has reissued the old CA's certificates in this directory",
        nextStepHint: `Deploy each certificate, and check that it is in use: kvorum cert show <host:port> shows which CA signed the certificate of a running node. On machines that keep their own keys, run kvorum cert renew --all. ${again}.`,
      };
    case 3:
      return {
        precondition: 'no node or client may still use a certificate from the old CA',
        doneMessage: `${cas} contains only the new CA`,
        nextStepHint: `Copy ${cas} to every node and client, so that they stop trusting the old CA.`,
      };
    default:
      return assertNever(step);
  }
}

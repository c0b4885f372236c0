// Issues certificates for nodes and users. If the directory has the CA key, they are signed immediately.
// Otherwise a key and a signing request are created, so that the key never leaves its machine.

import { createPublicKey } from 'node:crypto';
import { existsSync } from 'node:fs';
import { basename, dirname } from 'node:path';
import { readCertificates } from '../../certificates/pem.js';
import { caFilePaths, identityFilePaths, type IdentityFiles } from '../../certificates/file-names.js';
import { normalizeHost, hostRuleText, hostsMax } from '../../certificates/hosts.js';
import { isValidIdentityName, nameRuleText, identityUri } from '../../certificates/identity.js';
import { caClusterName, generateKey, type Subject } from '../../certificates/issue.js';
import { parseSigningRequest, createSigningRequest } from '../../certificates/request.js';
import { UsageError } from '../terminal/exit-codes.js';
import { hasCa, encodePrivateKey, Signer, readTrustedCas, validityForDays } from './ca.js';
import { suggestedCommand, createFile, prepareKeyDirectory, readKeyFile, readText, replaceFile } from './files.js';
import { splitAddress } from '../../server/config/address.js';
import { loadClusterFile } from '../../server/config/cluster-file.js';

export interface IssueOptions {
  readonly kind: 'node' | 'user';
  readonly names: readonly string[];
  /** Hosts for each node, in addition to its address in the cluster file and localhost. */
  readonly hosts: readonly string[];
  readonly cluster: ClusterFile | undefined;
  readonly days: number;
}

/** A certificate or signing request that was written. */
export interface IssuedFile {
  readonly identity: string;
  readonly hosts: readonly string[];
  /** The path of the certificate or signing request. */
  readonly file: string;
  /** Expiry as Unix time in milliseconds, or `undefined` for a signing request. */
  readonly expiresAtMs: number | undefined;
}

/** Every node certificate includes these loopback hosts. */
const loopbackHosts = ['localhost', '127.0.0.1', '::1'];

/**
 * Creates certificates, or signing requests if the directory has no CA key. Throws `UsageError` or `CONFIG`
 * before writing anything. An existing key without a certificate is reused: it was left by a crash, or its
 * request was never signed.
 */
export function issueCertificates(directory: string, wanted: IssueOptions, nowMs: number): IssuedFile[] {
  const signer = hasCa(directory) ? new Signer(directory, nowMs) : undefined;
  const cluster = resolveClusterName(directory, wanted.cluster, signer);
  const validity = validityForDays(wanted.days, nowMs);
  const plans = [...new Set(wanted.names)].map((name) => {
    if (!isValidIdentityName(name))
      throw new UsageError(`${JSON.stringify(name)} is not a valid name: it must be ${nameRuleText}`);
    const identity = { cluster, kind: wanted.kind, name };
    const files = identityFilePaths(directory, identity);
    checkNotYetIssued(directory, name, files, signer === undefined);
    const hasKey = existsSync(files.key);
    const key = hasKey ? readKeyFile(files.key) : generateKey();
    const hosts = wanted.kind === 'node' ? resolveHosts(name, wanted) : [];
    const subject = { identity, hosts, publicKey: createPublicKey(key) };
    const rejection = signer?.findSubjectProblem(subject);
    if (rejection !== undefined) throw new UsageError(rejection);
    return { files, hasKey, key, subject };
  });
  prepareKeyDirectory(directory);
  return plans.map(({ files, hasKey, key, subject }) => {
    if (!hasKey) createFile(files.key, encodePrivateKey(key), 'secret');
    const file = signer === undefined ? files.request : files.certificate;
    createFile(file, signer?.sign(subject, validity) ?? createSigningRequest(subject, key), 'open');
    return toIssuedFile(subject, file, signer === undefined ? undefined : validity.toMs);
  });
}

/**
 * Signs requests and writes each certificate next to its request. Throws `UsageError` or `CONFIG` before
 * writing anything. An existing certificate is replaced only by one for the same key.
 */
export function signRequests(directory: string, paths: readonly string[], days: number, nowMs: number): IssuedFile[] {
  const signer = new Signer(directory, nowMs);
  const validity = validityForDays(days, nowMs);
  const plans = paths.map((path) => {
    const subject = parseSigningRequest(readText(path));
    const files = identityFilePaths(dirname(path), subject.identity);
    // The operator chooses what to sign by file name, so the name must match the requested identity.
    if (basename(path) !== basename(files.request)) {
      throw new UsageError(
        `${path} requests a certificate for ${identityUri(subject.identity)}: to sign it for that identity, rename it to ${basename(files.request)}`,
      );
    }
    const existing = existsSync(files.certificate) ? readCertificates(readText(files.certificate)) : [];
    const earlier = existing.find(({ ca }) => !ca) ?? existing[0];
    if (earlier !== undefined && !earlier.publicKey.equals(subject.publicKey)) {
      throw new UsageError(
        `${files.certificate} already exists for a different key than that of ${path}: remove it if its key is no longer used`,
      );
    }
    const rejection = signer.findSubjectProblem(subject, earlier);
    if (rejection !== undefined) throw new UsageError(`${path} cannot be signed: ${rejection}`);
    return { subject, file: files.certificate };
  });
  return plans.map(({ subject, file }) => {
    replaceFile(file, signer.sign(subject, validity), 'open');
    return toIssuedFile(subject, file, validity.toMs);
  });
}

export function toIssuedFile({ identity, hosts }: Subject, file: string, expiresAtMs: number | undefined): IssuedFile {
  return { identity: identityUri(identity), hosts, file, expiresAtMs };
}

/** Takes the cluster name from the signing or trusted CA and from the cluster file, which must agree. */
function resolveClusterName(directory: string, file: ClusterFile | undefined, signer: Signer | undefined): string {
  const { caFile: cas } = caFilePaths(directory);
  const trusted = signer === undefined ? readTrustedCas(directory) : [signer.ca.certificate];
  const name = trusted.map(caClusterName).find((one) => one !== undefined);
  if (name !== undefined && file?.name !== undefined && file.name !== name) {
    throw new UsageError(`${file.path} is for cluster ${file.name}, but ${cas} is for cluster ${name}`);
  }
  const cluster = name ?? file?.name;
  if (cluster === undefined) {
    throw new UsageError(
      `cannot determine the cluster name from ${cas}: copy that file from the machine that has the CA, give --cluster a file with a "name", or create a new CA with ${suggestedCommand('init', directory)}`,
    );
  }
  if (isValidIdentityName(cluster)) return cluster;
  throw new UsageError(`${file?.path ?? cas}: the name of the cluster must be ${nameRuleText}`);
}

function checkNotYetIssued(directory: string, name: string, files: IdentityFiles, isElsewhere: boolean): void {
  if (existsSync(files.certificate)) {
    throw new UsageError(
      `${files.certificate} already exists: ${suggestedCommand('renew', directory, name)} issues a new one for the same key`,
    );
  }
  if (!isElsewhere || !existsSync(files.request)) return;
  throw new UsageError(
    `${files.request} already exists: sign it on the machine that has the CA (kvorum cert sign), or remove it to create a new request`,
  );
}

function resolveHosts(name: string, { hosts, cluster }: IssueOptions): string[] {
  const member = cluster?.hostByNodeId.get(name);
  if (cluster !== undefined && member === undefined && hosts.length === 0) {
    const members = [...cluster.hostByNodeId.keys()].join(', ');
    throw new UsageError(
      `${name} is not a member in ${cluster.path}, which lists ${members}: give its --host if it will join later`,
    );
  }
  return checkHostsAndAddLoopback(name, [...hosts, ...(member === undefined ? [] : [member])]);
}

/** Validates the hosts and adds the loopback ones. Throws `UsageError`. */
export function checkHostsAndAddLoopback(name: string, hosts: readonly string[]): string[] {
  const all = [...hosts, ...loopbackHosts].map((text) => {
    const host = normalizeHost(text);
    if (host !== undefined) return host;
    throw new UsageError(`${JSON.stringify(text)} is not a valid host for ${name}: it must be ${hostRuleText}`);
  });
  const distinct = [...new Set(all)];
  if (distinct.length <= hostsMax) return distinct;
  throw new UsageError(`${name} has ${distinct.length} hosts; a certificate can list at most ${hostsMax}`);
}

export interface ClusterFile {
  readonly path: string;
  /** `undefined` if the file has no name. */
  readonly name: string | undefined;
  /** The host of each member's address, by node ID. */
  readonly hostByNodeId: ReadonlyMap<string, string>;
}

/** Throws `CONFIG`, naming the file and the field. */
export function readClusterFile(path: string): ClusterFile {
  const { name, members } = loadClusterFile(path);
  return {
    path,
    name,
    hostByNodeId: new Map(members.map(({ nodeId, address }) => [nodeId, splitAddress(address).host])),
  };
}

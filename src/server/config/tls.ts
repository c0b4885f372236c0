// The TLS section of the cluster file, and the loading of the files it names: the node's certificate and key,
// the trusted CAs and the deny list.

import { lstatSync, readFileSync, statSync } from 'node:fs';
import { isAbsolute, join } from 'node:path';
import { createSecureContext } from 'node:tls';
import { shellCommand } from '../../base/printed-command.js';
import type { Identity, NodeId } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { decodeLeniently } from '../../base/file-text.js';
import type { CertificateChain } from '../../certificates/chain.js';
import { Credentials } from '../../certificates/credentials.js';
import { checkDenyList, parseDenyList } from '../../certificates/deny-list.js';
import { caFilePaths, identityFilePaths } from '../../certificates/file-names.js';
import { identityUri } from '../../certificates/identity.js';
import { verifyCertificate, type IdentityRules } from '../../certificates/verify.js';
import { decodePemText, type TextWithSource } from '../../certificates/pem.js';
import type { TlsPolicy } from '../../transport/tls-policy.js';

/**
 * The paths of the TLS files. Each path is absolute or relative to the `folder` of `TlsConfig`, and `{id}` in
 * a path stands for the node's id.
 */
export interface TlsFiles {
  /** The trusted CAs. Default: `ca.crt`. */
  readonly ca?: string | undefined;
  /** The node's certificate and its intermediate CAs. Default: `node-{id}.crt`. */
  readonly cert?: string | undefined;
  /** The node's private key. Default: `node-{id}.key`. */
  readonly key?: string | undefined;
  /** The deny list. Default: `denied`, which may be missing. A file that is named here must exist. */
  readonly denied?: string | undefined;
}

export interface TlsConfig {
  /** The cluster name used in its certificates. */
  readonly cluster: string;
  /** The directory that holds the files. */
  readonly folder: string;
  /** File names that differ from those of `kvorum cert`. */
  readonly files?: TlsFiles;
  /** `none` lets clients connect without a certificate. */
  readonly clients: 'required' | 'none';
  /**
   * Maps DNS names in certificates from external CAs to identities: `node/<id>` or `user/<name>`. A key
   * `CN=<common name>` maps to a user.
   */
  readonly names: ReadonlyMap<string, string>;
}

/**
 * A string that changes whenever a file that `loadTlsPolicy` reads changes or becomes inaccessible. Never
 * throws.
 */
export function tlsFilesVersion(tls: TlsConfig, nodeId: NodeId): string {
  return Object.values(tlsFilePaths(tls, nodeId)).map(fileVersion).join();
}

/** A string that changes whenever the file changes or becomes inaccessible. Never throws. */
export function fileVersion(path: string): string {
  try {
    const { ino, size, mtimeMs, ctimeMs } = statSync(path);
    return `${ino} ${size} ${mtimeMs} ${ctimeMs}`;
  } catch (error) {
    return String((error as NodeJS.ErrnoException).code);
  }
}

/**
 * Reads all files and checks them as a whole. `earlyMs`: accepts certificates that become valid within this
 * time. Throws `CONFIG`, naming the file and what is wrong with it.
 */
export function loadTlsPolicy(
  tls: TlsConfig,
  nodeId: NodeId,
  nowMs: number,
  passphrase: string | undefined,
  earlyMs = 0,
): TlsPolicy {
  const files = tlsFilePaths(tls, nodeId);
  const { cert: certificate } = files;
  const text = (field: TlsFileKind): TextWithSource => readTlsFile(files[field], field);
  const texts = { ca: text('ca'), certificate: text('cert'), key: text('key'), passphrase };
  const credentials = new Credentials(texts, nowMs, earlyMs);
  checkOpenSslAccepts(credentials, certificate);
  const rules: IdentityRules = {
    cluster: tls.cluster,
    identityByDnsName: tls.names,
    denyList: checkDenyList(readDenyList(tls, nodeId), tls.cluster),
  };
  if (credentials.chain !== undefined) {
    const identity = checkOwnIdentity(credentials.chain, rules, certificate);
    if (identity.kind !== 'node' || identity.name !== nodeId) {
      throw new KvorumError(
        'CONFIG',
        `${certificate} belongs to ${identityUri(identity)}, but this is node ${nodeId}: install this node's certificate, or remove the file and its key and run ${shellCommand`kvorum cert node ${nodeId}`}`,
      );
    }
  }
  // A node accepts connections and dials its peers with the same certificate.
  credentials.checkUsableAs(['server', 'client'], certificate);
  return { credentials, rules, clients: tls.clients };
}

/**
 * Returns the valid lines of the deny list, even if other lines or other TLS files are invalid. Throws
 * `CONFIG`.
 */
export function loadDenyList(tls: TlsConfig, nodeId: NodeId): ReadonlySet<string> {
  return parseDenyList(readDenyList(tls, nodeId), tls.cluster).entries;
}

function readDenyList(tls: TlsConfig, nodeId: NodeId): TextWithSource {
  const path = tlsFilePaths(tls, nodeId).denied;
  // A mistyped name or a dangling link must not count as an empty list, or denied peers would be admitted.
  const isAbsent = tls.files?.denied === undefined && !lstatSync(path, { throwIfNoEntry: false });
  return isAbsent ? { source: path, text: '' } : readTlsFile(path, 'denied');
}

type TlsFileKind = keyof TlsFiles;

function tlsFilePaths(tls: TlsConfig, nodeId: NodeId): Record<TlsFileKind, string> {
  const { caFile, denyListFile } = caFilePaths(tls.folder);
  const { certificate, key } = identityFilePaths(tls.folder, { kind: 'node', name: nodeId });
  const pathOf = (field: TlsFileKind): string | undefined => {
    const name = tls.files?.[field]?.replaceAll('{id}', nodeId);
    return name === undefined || isAbsolute(name) ? name : join(tls.folder, name);
  };
  return {
    ca: pathOf('ca') ?? caFile,
    cert: pathOf('cert') ?? certificate,
    key: pathOf('key') ?? key,
    denied: pathOf('denied') ?? denyListFile,
  };
}

/**
 * Checks that OpenSSL accepts the credentials. It has rules of its own, such as which signature digests are
 * too weak.
 */
function checkOpenSslAccepts(credentials: Credentials, path: string): void {
  try {
    createSecureContext(credentials.toTlsMaterial());
  } catch (cause) {
    throw new KvorumError('CONFIG', `${path} was rejected by OpenSSL: ${(cause as Error).message}`, {
      cause,
    });
  }
}

/** The identity that peers will derive from this node's certificate. */
function checkOwnIdentity(chain: CertificateChain, rules: IdentityRules, path: string): Identity {
  try {
    return verifyCertificate(chain.leaf, rules, chain);
  } catch (cause) {
    throw new KvorumError('CONFIG', `${path}: ${(cause as Error).message}`, { cause });
  }
}

function readTlsFile(path: string, field: TlsFileKind): TextWithSource {
  try {
    return { source: path, text: (field === 'denied' ? decodeLeniently : decodePemText)(readFileSync(path)) };
  } catch (cause) {
    const { code, message } = cause as NodeJS.ErrnoException;
    const advice = field === 'denied' ? 'create it, even if empty' : 'create it with kvorum cert';
    const missing = `there is no such file; ${advice}, or set tls.${field} in the cluster file to another name`;
    const reason = code === 'ENOENT' ? missing : message;
    throw new KvorumError('CONFIG', `cannot read ${path}: ${reason}`, { cause });
  }
}

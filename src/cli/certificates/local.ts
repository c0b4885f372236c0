// Generates the certificates of a local cluster that the CLI starts. They are created once and stored with
// its data.

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { commonFiles, defaultFolder, ownFiles } from '../../certificates/folder.js';
import { initAuthority } from './authority.js';
import { makeCertificates } from './making.js';

const cluster = 'local';
/** The name of the client user. */
const user = 'me';
const days = 365;

export interface LocalCertificates {
  /** The TLS settings for the cluster file. */
  readonly config: Readonly<Record<string, unknown>>;
  /** The files with which a client connects. */
  readonly client: { readonly ca: string; readonly cert: string; readonly key: string };
  /** The same files as environment variables, for commands and joining nodes. */
  readonly environment: Readonly<Record<string, string>>;
}

/**
 * Returns the certificates in a cluster's directory. Creates any that are missing, since the first start may
 * have been interrupted.
 */
export function localCertificates(directory: string, nodeIds: readonly string[]): LocalCertificates {
  const folder = join(directory, defaultFolder);
  const ca = commonFiles(folder).authorities;
  const nowMs = Date.now();
  if (!existsSync(ca)) initAuthority(folder, cluster, days, nowMs);
  const makeMissing = (kind: 'node' | 'user', all: readonly string[]): void => {
    const names = all.filter((name) => !existsSync(ownFiles(folder, { kind, name }).certificate));
    if (names.length === 0) return;
    makeCertificates(folder, { kind, names, hosts: [], cluster: undefined, days }, nowMs);
  };
  makeMissing('node', nodeIds);
  makeMissing('user', [user]);
  const { certificate: cert, key } = ownFiles(folder, { kind: 'user', name: user });
  return {
    config: { name: cluster, tls: { folder: defaultFolder } },
    client: { ca, cert, key },
    environment: { KVORUM_CA: ca, KVORUM_CERT: cert, KVORUM_CERT_KEY: key },
  };
}

// Certificates of a cluster that the command line makes for itself on this machine: made once, and kept with
// its data.

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { commonFiles, defaultFolder, ownFiles } from '../../certificates/folder.js';
import { initAuthority } from './authority.js';
import { makeCertificates } from './making.js';

const cluster = 'local';
/** Who connects. */
const user = 'me';
const days = 365;

export interface LocalCertificates {
  /** What the cluster file says of them. */
  readonly config: Readonly<Record<string, unknown>>;
  /** The files with which a client connects. */
  readonly client: { readonly ca: string; readonly cert: string; readonly key: string };
  /** The same for commands, and for a node that joins. */
  readonly environment: Readonly<Record<string, string>>;
}

/** Those in the folder of a cluster, made where they are missing: a first start may have been cut off. */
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

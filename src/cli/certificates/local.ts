// Generates the certificates of a local cluster that the CLI starts. They are created once and stored with
// its data.

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { caFilePaths, defaultCertDirectory, identityFilePaths } from '../../certificates/file-names.js';
import type { LocalCertificates } from '../../local/local-cluster.js';
import { initCa } from './ca.js';
import { issueCertificates } from './issue.js';

const clusterName = 'local';
/** The name of the client user. */
const userName = 'me';
const validityDays = 365;

/**
 * Returns the certificates in a cluster's directory. Creates any that are missing, since the first start may
 * have been interrupted.
 */
export function ensureLocalCertificates(directory: string, nodeIds: readonly string[]): LocalCertificates {
  const certificateDirectory = join(directory, defaultCertDirectory);
  const ca = caFilePaths(certificateDirectory).caFile;
  const nowMs = Date.now();
  if (!existsSync(ca)) initCa(certificateDirectory, clusterName, validityDays, nowMs);
  const makeMissing = (kind: 'node' | 'user', all: readonly string[]): void => {
    const names = all.filter(
      (name) => !existsSync(identityFilePaths(certificateDirectory, { kind, name }).certificate),
    );
    if (names.length === 0) return;
    issueCertificates(certificateDirectory, { kind, names, hosts: [], cluster: undefined, days: validityDays }, nowMs);
  };
  makeMissing('node', nodeIds);
  makeMissing('user', [userName]);
  const { certificate: cert, key } = identityFilePaths(certificateDirectory, { kind: 'user', name: userName });
  return {
    config: { name: clusterName, tls: { folder: defaultCertDirectory } },
    client: { ca, cert, key },
    environment: { KVORUM_CA: ca, KVORUM_CERT: cert, KVORUM_CERT_KEY: key },
  };
}

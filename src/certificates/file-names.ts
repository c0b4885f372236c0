// File names in a certificate directory. `kvorum cert` writes these files, and nodes read them.

import { join } from 'node:path';
import type { Identity } from '../base/env.js';

/**
 * The default certificate directory, relative to the cluster file. The cluster file or a flag can name
 * another directory.
 */
export const defaultCertDirectory = 'certs';

/** The files shared by all nodes and users. */
export interface CaFiles {
  /** The trusted CA certificates. */
  readonly caFile: string;
  /** The private key of the signing CA. */
  readonly caKeyFile: string;
  /** The private key of the next CA during a rotation. */
  readonly nextCaKeyFile: string;
  /** The deny list (deny-list.ts). */
  readonly denyListFile: string;
}

export function caFilePaths(directory: string): CaFiles {
  return {
    caFile: join(directory, 'ca.crt'),
    caKeyFile: join(directory, 'ca.key'),
    nextCaKeyFile: join(directory, 'ca-next.key'),
    denyListFile: join(directory, 'denied'),
  };
}

/** The files of one node or user. */
export interface IdentityFiles {
  readonly key: string;
  readonly certificate: string;
  readonly request: string;
}

export function identityFilePaths(directory: string, { kind, name }: Pick<Identity, 'kind' | 'name'>): IdentityFiles {
  const path = join(directory, `${kind}-${name}`);
  return { key: `${path}.key`, certificate: `${path}.crt`, request: `${path}.request` };
}

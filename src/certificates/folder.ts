// File names in a certificate directory. `kvorum cert` writes these files, and nodes read them.

import { join } from 'node:path';
import type { Identity } from '../base/env.js';

/** Relative to the cluster file, unless that file or a flag names another directory. */
export const defaultFolder = 'certs';

/** The files shared by all nodes and users. */
export interface CommonFiles {
  /** The trusted CA certificates. */
  readonly authorities: string;
  /** The private key of the signing CA. */
  readonly authorityKey: string;
  /** The private key of the next CA during a rotation. */
  readonly nextKey: string;
  /** The deny list (denied.ts). */
  readonly denied: string;
}

export function commonFiles(folder: string): CommonFiles {
  return {
    authorities: join(folder, 'ca.crt'),
    authorityKey: join(folder, 'ca.key'),
    nextKey: join(folder, 'ca-next.key'),
    denied: join(folder, 'denied'),
  };
}

/** The files of one node or user. */
export interface OwnFiles {
  readonly key: string;
  readonly certificate: string;
  readonly request: string;
}

export function ownFiles(folder: string, { kind, name }: Pick<Identity, 'kind' | 'name'>): OwnFiles {
  const path = join(folder, `${kind}-${name}`);
  return { key: `${path}.key`, certificate: `${path}.crt`, request: `${path}.request` };
}

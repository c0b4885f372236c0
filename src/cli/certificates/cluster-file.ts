// Reads what certificates need from a cluster file: the cluster name and the members' hosts.

import { splitAddress } from '../../server/config/address.js';
import { loadClusterFile } from '../../server/config/cluster-file.js';

export interface ClusterFile {
  readonly path: string;
  /** `undefined` if the file has no name. */
  readonly name: string | undefined;
  /** The host of each member's address, by node ID. */
  readonly hosts: ReadonlyMap<string, string>;
}

/** Throws `CONFIG`, naming the file and the field. */
export function readClusterFile(path: string): ClusterFile {
  const { name, members } = loadClusterFile(path);
  return {
    path,
    name,
    hosts: new Map(members.map(({ nodeId, address }) => [nodeId, splitAddress(address).host])),
  };
}

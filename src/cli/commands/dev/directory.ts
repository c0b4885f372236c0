// Reads the settings of an earlier `kvorum dev` from its directory.

import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { caFilePaths, defaultCertDirectory } from '../../../certificates/file-names.js';
import { UsageError } from '../../terminal/exit-codes.js';

/** Whether the cluster in the directory has certificates. */
export function hasSavedCertificates(directory: string): boolean {
  return existsSync(caFilePaths(join(directory, defaultCertDirectory)).caFile);
}

/**
 * The ports of the cluster whose data `directory` holds, or `undefined` when it holds none. Throws
 * `UsageError` when the file there is not one that `LocalCluster` wrote.
 */
export function readSavedPorts(directory: string): number[] | undefined {
  const path = join(directory, 'cluster.json');
  if (!existsSync(path)) return undefined;
  const broken = new UsageError(`${path} was not written by kvorum dev: use another --data-dir, or remove the file`);
  let members: unknown;
  try {
    members = (JSON.parse(readFileSync(path, 'utf8')) as { members?: unknown } | null)?.members;
  } catch {
    throw broken;
  }
  if (!Array.isArray(members) || members.length === 0) throw broken;
  return members.map((member: unknown, index) => {
    const { id, address } = (member ?? {}) as { id?: unknown; address?: unknown };
    const port = /^127\.0\.0\.1:(\d{1,5})$/.exec(String(address))?.[1];
    if (id !== `n${index + 1}` || port === undefined) throw broken;
    return Number(port);
  });
}

// The option `--initial-access` of `kvorum start` and `kvorum backup restore`.

import { Option } from 'commander';
import type { InitialAccess } from '../../../client/access/initial.js';
import { parseNonEmpty } from '../../terminal/options.js';

export function initialAccessOption(): Option {
  const text =
    'start closed: when the cluster is founded or restored, enable access control with the users, roles and token hashes in this file';
  return new Option('--initial-access <file>', text).env('KVORUM_INITIAL_ACCESS').argParser(parseNonEmpty);
}

/** Throws `UsageError`. */
export async function readInitialAccess(path: string): Promise<InitialAccess> {
  const { roles, users } = await (await import('../access/apply.js')).readAccessFile(path);
  return { roles, users };
}

/** A member does not read the file, so it still restarts after the file is gone. */
export async function loadInitialAccess(
  path: string | undefined,
  dataDirectory: string,
): Promise<InitialAccess | undefined> {
  if (path === undefined) return undefined;
  const { readLocalMemberAt } = await import('../../../server/local-data-dir.js');
  return readLocalMemberAt(dataDirectory) === undefined ? readInitialAccess(path) : undefined;
}

// The option `--initial-access` of `kvorum start` and `kvorum backup restore`.

import { Option } from 'commander';
import type { InitialAccess } from '../../../client/access/initial.js';
import { parseNonEmpty } from '../../terminal/options.js';
import { printMessage } from '../../terminal/output.js';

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
  const { readLocalMemberAt: localMemberAt, checkRestoredWithAccessAt } =
    await import('../../../server/local-data-dir.js');
  if (localMemberAt(dataDirectory) === undefined) return readInitialAccess(path);
  checkRestoredWithAccessAt(dataDirectory);
  printMessage(
    '--initial-access is ignored: this node is already a member, and keeps the access settings of its cluster',
  );
  return undefined;
}

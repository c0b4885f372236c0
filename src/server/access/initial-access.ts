// Prepares a node of a cluster that starts closed. The founder puts the users, roles and tokens into the bootstrap
// entry, and a restore puts them into the store, so the cluster has no state in which access control is off.

import { KvorumError } from '../../base/errors.js';
import { Hash64 } from '../../base/hash.js';
import { accessLimits, rootRole, type AccessChange } from '../../kv/access/model.js';
import { initializeAccess } from '../../kv/operations/access/initialize.js';
import { AccessTable } from '../../kv/tables/access.js';
import { encodeInitialAccess } from '../../wire/commands/access.js';
import { entryLimits } from '../../wire/limits.js';
import type { ClusterConfig } from '../config/cluster-file.js';

/** Throws `CONFIG` if the changes are rejected, or leave no root user a way to authenticate. */
export function checkInitialAccess(
  changes: readonly AccessChange[],
  { tls, jwt }: Pick<ClusterConfig, 'tls' | 'jwt'>,
): void {
  if (changes.length > accessLimits.changesMax)
    throwInvalidAccess(`has more than ${accessLimits.changesMax} users, roles and tokens`);
  const table = new AccessTable();
  const rejection = initializeAccess(table, changes, new Hash64(0, 0));
  if (rejection === 'senderNotRoot') throwInvalidAccess(`has no user with the role "${rootRole}"`);
  if (rejection === 'tokenExists') throwInvalidAccess('lists a token twice');
  if (rejection !== undefined) throwInvalidAccess(`exceeds a limit of the access table (${rejection})`);
  const jwtUsers = new Set(Object.values(jwt?.subjects ?? {}));
  const hasCredentials = (name: string): boolean =>
    tls !== undefined || jwtUsers.has(name) || table.listTokens(name).length > 0;
  if ([...table.users.values()].some(({ name, roles }) => roles.includes(rootRole) && hasCredentials(name))) return;
  throwInvalidAccess(
    'gives no root user a way to authenticate: add a hash from kvorum access token generate to its tokenHashes',
  );
}

/** Throws `CONFIG` if `nodeId` founds the cluster and the changes do not fit its bootstrap entry. */
export function checkFitsBootstrap(
  changes: readonly AccessChange[],
  nodeId: string,
  { members }: Pick<ClusterConfig, 'members'>,
): void {
  const { initialAccessBytesMax } = entryLimits;
  const bytes = Buffer.byteLength(encodeInitialAccess(changes), 'base64');
  if (bytes <= initialAccessBytesMax || members.some((member) => member.nodeId < nodeId)) return;
  throwInvalidAccess(
    `takes ${bytes} bytes when encoded, and the limit is ${initialAccessBytesMax}: list fewer users, and add the others with kvorum access apply`,
  );
}

function throwInvalidAccess(reason: string): never {
  throw new KvorumError('CONFIG', `the initial access ${reason}`);
}

// Implements `--recover-access`, for an operator who is locked out by access control. The node creates a
// short-lived token for a root user and writes it into its data directory. Members accept the caller
// identities that other members claim, so control over one member's process and files is the proof of
// authority. No request from outside can start a recovery.

import { rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { KvorumError } from '../base/errors.js';
import { tokenUri } from '../certificates/identity.js';
import { anonymousUser, rootRole, type AccessView } from '../kv/access/model.js';
import { anonymousPrincipal } from '../server/api/caller.js';
import type { NodeParts } from '../server/server.js';
import type { MountedAdapter } from './adapters.js';
import type { Backend } from './backend.js';

const tokenFileName = 'recovery.token';
const tokenTtlMs = 3_600_000;
const retryMs = 200;
/** Created if the only root user is `anonymous`, which cannot hold a token. */
const fallbackUser = 'recovery';

/** Recovers once, as soon as the cluster has a quorum. The outcome is logged. */
export function startAccessRecovery(backend: Backend, parts: NodeParts): MountedAdapter {
  const stopping = new AbortController();
  const done = recoverWithRetries(backend, parts, stopping.signal).catch((error: unknown) => {
    const message = error instanceof Error ? error.message : String(error);
    if (!stopping.signal.aborted) parts.report({ kind: 'accessNotRecovered', error: message });
  });
  return {
    stop: () => {
      stopping.abort();
      return done;
    },
  };
}

async function recoverWithRetries(backend: Backend, parts: NodeParts, signal: AbortSignal): Promise<void> {
  const path = join(parts.options.dataDirectory, tokenFileName);
  // A script that waits for the file must not read the token of an earlier recovery.
  await rm(path, { force: true });
  while (!signal.aborted) {
    try {
      // A ready node has applied every committed change of the access table.
      const table = (await backend.findUnreadyReason()) === undefined ? parts.node.stateMachine?.access : undefined;
      if (table !== undefined) return await recoverRootAccess(backend, parts, table, path);
    } catch (error) {
      // Retry even after an unknown outcome. If that attempt did create a token, nobody receives it, and it
      // expires.
      if (!KvorumError.is(error) || !(error.retryable || error.outcome === 'unknown')) throw error;
    }
    await new Promise<void>((resolve) => parts.env.timers.set(retryMs, resolve));
  }
}

async function recoverRootAccess(backend: Backend, parts: NodeParts, table: AccessView, path: string): Promise<void> {
  if (!table.state.isEnabled) throw new Error('access control is off, so clients need no token');
  const user = findRootUser(table) ?? (await addFallbackUser(backend));
  const name = tokenUri(parts.options.cluster.tls?.cluster, user);
  const options = { ttlMs: tokenTtlMs, note: `--recover-access on ${parts.options.nodeId}` };
  const { token, id } = await backend.withClient({ name }, (kv) => kv.access.createToken(user, options));
  parts.node.access.reportLockoutRecovery({ name, tokenId: id });
  const partial = `${path}.partial`;
  await rm(partial, { force: true });
  await writeFile(partial, `${token}\n`, { mode: 0o600, flag: 'wx' });
  await rename(partial, path);
  parts.report({ kind: 'accessRecovered', user, tokenId: id, path });
}

/** The first root user by name that can hold a token. */
function findRootUser({ users }: AccessView): string | undefined {
  const roots = [...users.values()].filter(({ name, roles }) => name !== anonymousUser && roles.includes(rootRole));
  return roots.map(({ name }) => name).sort()[0];
}

/** Adds a root user. The name must be new, or an existing user's credentials would gain the root role. */
async function addFallbackUser(backend: Backend): Promise<string> {
  return backend.withClient(anonymousPrincipal, async ({ access }) => {
    const { users, version } = await access.table();
    const taken = new Set(users.map(({ name }) => name));
    let name = fallbackUser;
    for (let number = 2; taken.has(name); number++) name = `${fallbackUser}-${number}`;
    await access.putUser({ name, roles: [rootRole] }, { ifVersion: version });
    return name;
  });
}

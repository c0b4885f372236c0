// Handles `kvorum start --join-token-file`, which gives all nodes one command line for bootstrap, restart and
// replacement. The operator's only step to admit an empty node is to put a token in its file.

import { readFileSync } from 'node:fs';
import { KvorumError } from '../../../client/index.js';
import type { ClusterConfig } from '../../../server/config/cluster-file.js';
import { UsageError } from '../../terminal/exit-codes.js';

/** The equivalent of `--join`, `--token` and `--replace`. */
export interface JoinFlagsFromTokenFile {
  readonly join: string;
  readonly token: string;
  readonly replace: string;
}

/**
 * Returns how the empty node `name` joins the other members of `cluster`, or `undefined` if the file is
 * missing or blank. Any other problem throws `UsageError`, so that a node meant to join never bootstraps.
 */
export async function joinFromTokenFile(
  path: string,
  name: string,
  { members }: ClusterConfig,
): Promise<JoinFlagsFromTokenFile | undefined> {
  const token = readTokenFile(path);
  if (token === '') return undefined;
  const { parseJoinToken: readToken } = await import('../../../server/members/token.js');
  try {
    readToken(token);
  } catch (error) {
    if (!KvorumError.is(error)) throw error;
    throw new UsageError(`--join-token-file ${path}: ${error.message}`);
  }
  const others = members.filter(({ nodeId }) => nodeId !== name).map(({ address }) => address);
  if (others.length === 0) {
    throw new UsageError(
      `--join-token-file ${path} has a token, but the cluster file lists no other member to join: list them, or delete the token to bootstrap a new cluster`,
    );
  }
  return { join: others.join(','), token, replace: name };
}

function readTokenFile(path: string): string {
  try {
    return readFileSync(path, 'utf8').trim();
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === 'ENOENT') return '';
    throw new UsageError(`cannot read --join-token-file ${path}: ${message}`);
  }
}

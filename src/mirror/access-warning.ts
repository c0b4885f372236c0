// Warns when a mirror copies protected keys into a cluster that anyone may read.

import { KvorumError, type Kvorum } from '../client/index.js';

/**
 * Returns a warning if the source has access control on and the target does not, and otherwise `undefined`.
 */
export async function findAccessWarning(source: Kvorum, target: Kvorum): Promise<string | undefined> {
  if ((await isAccessEnabled(source)) !== true || (await isAccessEnabled(target)) !== false) return undefined;
  return 'warning: the source has access control on and the target does not, so every client of the target can read the mirrored keys; users and roles are not mirrored';
}

/** `undefined` if the cluster does not respond, which the mirror reports itself. */
async function isAccessEnabled({ access }: Kvorum): Promise<boolean | undefined> {
  try {
    return (await access.whoami()).isEnabled;
  } catch (error) {
    if (!KvorumError.is(error)) throw error;
    // The cluster's format level predates access control.
    return error.code === 'UNSUPPORTED' ? false : undefined;
  }
}

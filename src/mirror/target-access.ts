// Keeps a mirror from copying protected keys into a cluster that any client may read.

import { KvorumError } from '../client/index.js';
import type { MirroredKeysOptions } from './mirrored-keys.js';
import type { MirrorSide } from './outages.js';

/** Throws `CONFIG` if the source has access control on and the target does not. */
export async function checkTargetAccess(options: MirroredKeysOptions): Promise<void> {
  const { retrier, signal } = options;
  const isEnabled = async (side: MirrorSide): Promise<boolean> =>
    (await retrier.retry(side, () => options[side].access.whoami({ signal }))).isEnabled;
  if (!(await isEnabled('source')) || (await isEnabled('target'))) return;
  throw new KvorumError(
    'CONFIG',
    'the source has access control on and the target does not, so any client of the target could read the mirrored keys: create the users in the target, run "kvorum access enable" there, and repeat this command with a token of the target in KVORUM_TO_TOKEN',
  );
}

// Raises the revision of a cluster that receives another cluster's keys, for `import` and `mirror`.

import { KvorumError, type Kvorum, type WriteOptions } from '../../client/index.js';

/**
 * Returns a warning if the cluster's format level does not support the raise. The caller carries on, because
 * the keys matter more in an emergency, and the operator can raise the revision afterwards.
 */
export async function raiseOrWarn(
  client: Pick<Kvorum, 'raiseRevision'>,
  revision: number,
  options: WriteOptions,
): Promise<string | undefined> {
  try {
    await client.raiseRevision(revision, options);
    return undefined;
  } catch (error) {
    if (!KvorumError.is(error, 'UNSUPPORTED')) throw error;
    return `warning: the target is below format level 7, so its revisions and fencing tokens may be lower than the source's. Before clients write to it, run "kvorum upgrade" and "kvorum raise-revision ${revision}" there`;
  }
}

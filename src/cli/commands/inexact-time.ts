// Warns if keys changed so close to a given time that the cluster cannot say on which side of it they lie.

import type { KvorumClient } from '../../client/index.js';
import type { PrepareOptions } from '../../revert/revert.js';
import { RevertStore } from '../../revert/store.js';
import { findRevisionBeforeDoubt } from '../../revert/time-bounds.js';
import { startAdvisoryRead } from '../advisory-read.js';
import type { Moment } from '../terminal/moment.js';
import { printMessage } from '../terminal/output.js';

export interface Bound {
  readonly option: '--from' | '--to';
  readonly moment: Moment | undefined;
  /** The revision that was found for `moment`. */
  readonly revision: number;
  /** Whether puts are of no interest. */
  readonly deletesOnly?: boolean;
}

/** Starts the check, and returns the function that prints its warning. */
export function startInexactTimeCheck(
  client: KvorumClient,
  spans: PrepareOptions['spans'],
  { option, moment, revision, deletesOnly = false }: Bound,
): () => Promise<void> {
  if (!(moment instanceof Date)) return () => Promise.resolve();
  const bound = { timeMs: moment.getTime(), revision, deletesOnly };
  const description = {
    subject: `the check for changes around the time of ${option}`,
    advice: 'a time is exact only to about a second, and kvorum history shows exact revisions',
  };
  const tryResult = startAdvisoryRead(client, description, (signal) =>
    findRevisionBeforeDoubt(new RevertStore(client, signal), spans, bound, Date.now()),
  );
  return async () => {
    const earlier = await tryResult();
    if (earlier === undefined) return;
    const effect = option === '--from' ? 'are not taken back; to include them' : 'are taken back too; to keep them';
    printMessage(
      `warning: keys changed so close to the time of ${option} that they may have changed after it; these changes, up to revision ${revision}, ${effect}, use ${option} ${earlier}`,
    );
  };
}

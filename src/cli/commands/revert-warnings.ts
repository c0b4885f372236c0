// The warnings of `kvorum revert`: about its arguments, about the keys that it keeps, and about the command that takes it back.

import { fromByteString, type ByteString } from '../../base/bytes.js';
import { escapeKey } from '../../base/escapes.js';
import { countOf } from '../../base/plural.js';
import type { KvorumClient } from '../../client/index.js';
import type { Period } from '../../revert/decision.js';
import { hasKeys, spansOfPrefixes } from '../../revert/plan.js';
import type { Tally } from '../../revert/revert.js';
import { RevertStore } from '../../revert/store.js';
import { startAdvisoryRead } from '../advisory-read.js';
import { ZonelessDate, type Moment } from '../terminal/moment.js';
import { printMessage } from '../terminal/output.js';
import { warnOfAssumedZone } from '../terminal/times.js';
import { startInexactTimeCheck } from './inexact-time.js';

interface GivenPeriod {
  readonly prefix: readonly ByteString[];
  readonly from: Moment;
  readonly to?: Moment;
}

/** Starts the checks of the arguments, and returns the function that prints their warnings. */
export function startArgumentChecks(
  client: KvorumClient,
  given: GivenPeriod,
  period: Period,
): (plan: Tally) => Promise<void> {
  const { from, to } = period;
  const spans = spansOfPrefixes(given.prefix);
  const checks = [startInexactTimeCheck(client, spans, { option: '--from', moment: given.from, revision: from })];
  if (from < to) {
    checks.push(
      startInexactTimeCheck(client, spans, { option: '--to', moment: given.to, revision: to }),
      startPrefixCheck(client, given.prefix, period),
    );
  }
  return async (plan) => {
    if (from === to) printMessage(`warning: the period is empty, because it begins and ends at revision ${to}`);
    else if (from === 0 && given.from instanceof Date)
      printMessage("warning: --from precedes the cluster's first write, so the revert deletes keys and restores none");
    if (from === 0 || plan.total === 0) {
      if (given.from instanceof ZonelessDate) warnOfAssumedZone('--from', given.from.getTime());
      else if (given.to instanceof ZonelessDate) warnOfAssumedZone('--to', given.to.getTime());
    }
    await Promise.all(checks.map((warn) => warn()));
  };
}

/** Beside a correct prefix, a mistyped one would not show in the plan. */
function startPrefixCheck(client: KvorumClient, prefixes: readonly ByteString[], period: Period): () => Promise<void> {
  const tryUnused = startAdvisoryRead(client, { subject: 'the check for mistyped prefixes' }, async (signal) => {
    const store = new RevertStore(client, signal);
    const unused: ByteString[] = [];
    for (const prefix of new Set(prefixes)) {
      const spans = spansOfPrefixes([prefix]);
      if (spans.length > 0 && !(await hasKeys(store, spans, period))) unused.push(prefix);
    }
    return unused;
  });
  return async () => {
    for (const prefix of (await tryUnused()) ?? []) {
      const name = escapeKey(fromByteString(prefix));
      printMessage(
        `warning: --prefix ${name} has no keys at revision ${period.from} or ${period.to}; check its spelling`,
      );
    }
  };
}

/** `longerPlan` is the command that shows the plan for the period up to now. */
export function warnIfAllChangedLater(tally: Tally, longerPlan: string): void {
  if (tally.hasWrites || tally.counts.done > 0 || tally.countOf('changedLater') === 0) return;
  printMessage(
    `warning: nothing can be reverted, because the keys changed again after the period; to take back all later writes to these prefixes too, start with: ${longerPlan}`,
  );
}

export function warnOfExpiredKeys({ expired }: Tally): void {
  if (expired.missing > 0) {
    printMessage(
      `warning: the period gave a TTL or a lease to ${countOf(expired.missing, 'key')} that later expired or were deleted; to restore them, add --restore-expired`,
    );
  }
  if (expired.restored > 0) {
    printMessage(
      `warning: history cannot tell an expiry from a delete, so --restore-expired also restores what a client has deleted; this concerns ${countOf(expired.restored, 'key')}`,
    );
  }
}

/** Called after the writes. `isAsPlanned`: the command had `--planned-ttls`. */
export function warnOfEndedTtls({ counts }: Tally, isAsPlanned: boolean): void {
  if (counts.ttlEnded > 0) {
    printMessage(
      `warning: the old TTL of ${countOf(counts.ttlEnded, 'key')} has run out or was evicted since the plan, so they were not reverted; kvorum history shows their old values`,
    );
  }
  if (counts.notRestored > 0 && !isAsPlanned) {
    printMessage(
      `warning: the old lease or TTL of ${countOf(counts.notRestored, 'key')} could not be restored, so they are now absent; a TTL also ends early if its lease is evicted, and the command that a plan prints keeps such keys with --planned-ttls`,
    );
  }
}

/** `otherWrites` is `undefined` if they could not be counted. */
export function warnOfOtherWrites(otherWrites: number | undefined): void {
  if (otherWrites === 0) return;
  const count = otherWrites === undefined ? 'any writes' : countOf(otherWrites, 'write');
  printMessage(
    `warning: the command that takes this revert back also takes back ${count} that other clients made to these prefixes while it ran; check its plan, and narrow --prefix`,
  );
}

export function warnOfEarlierRun({ revertedEarlier: { count, firstRevision } }: Tally): void {
  if (count === 0) return;
  printMessage(
    `warning: ${countOf(count, 'key')} had been reverted before, from revision ${firstRevision} on; if an earlier, interrupted run did that, its writes lie outside the period that takes this run back`,
  );
}

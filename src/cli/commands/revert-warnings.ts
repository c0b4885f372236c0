// The warnings of `kvorum revert`: why a plan may hold less than its operator expects.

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
import { describeAssumedZone } from '../terminal/times.js';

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
  const warnOfPrefixes = from < to ? startPrefixCheck(client, given.prefix, period) : undefined;
  return async (plan) => {
    if (from === to) printMessage(`warning: the period is empty, because it begins and ends at revision ${to}`);
    const [option, time] = given.from instanceof ZonelessDate ? ['--from', given.from] : ['--to', given.to];
    if (plan.total === 0 && time instanceof ZonelessDate)
      printMessage(`warning: ${describeAssumedZone(option, time.getTime())}`);
    await warnOfPrefixes?.();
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
  if (expired === 0) return;
  printMessage(
    `warning: the period gave a TTL or a lease to ${countOf(expired, 'key')} that later expired or were deleted; to restore them, add --restore-expired`,
  );
}

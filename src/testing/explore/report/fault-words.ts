// Names each fault in its line of a story.

import { clockSkewMs, type RunPlan } from '../plan.js';
import { nodeFaultMs } from '../run/faults.js';
import { partnerDelayMs } from '../run/partner.js';
import { webhookDelayMs } from '../run/service.js';
import type { ExploreFault, FaultKind } from '../types.js';

type WordsByVariant = { readonly usual: string } & {
  readonly [Variant in NonNullable<ExploreFault['variant']>]?: string;
};

/** `%` stands for the length of the outage. */
const wordsByKind: Readonly<Record<FaultKind, WordsByVariant>> = {
  crashBefore: { usual: 'CRASHES before' },
  crashAfter: { usual: 'CRASHES after' },
  freeze: { usual: 'FREEZES for % before', after: 'FREEZES for % after' },
  noResponse: { usual: 'gets NO RESPONSE for %, from', brief: 'gets NO RESPONSE to' },
  cutOff: {
    usual: 'is CUT OFF for % before',
    brief: 'is CUT OFF during',
    watchers: 'the other watchers are CUT OFF for % before',
  },
  compaction: {
    usual: 'CRASHES, and a COMPACTION follows, before',
    watchers: 'the other watchers are CUT OFF until after a COMPACTION, before',
    ownWatch: 'gets NO RESPONSE until after a COMPACTION, from',
  },
  lag: { usual: `a follower LAGS for ${nodeFaultMs / 1_000} s, from` },
  failover: { usual: 'the LEADING NODE FAILS before' },
  slow: { usual: 'gets a SLOW RESPONSE to' },
  deploy: {
    usual: 'gets SIGTERM during',
    after: 'gets SIGTERM after',
    otherInstance: 'ANOTHER INSTANCE gets SIGTERM during',
  },
  partnerError: { usual: 'the PARTNER FAILS before', long: 'the PARTNER GOES DOWN before' },
  partnerNoResponse: { usual: 'LOSES THE RESPONSE to' },
  partnerDelay: { usual: `WAITS ${partnerDelayMs / 1_000} s for the response to`, long: 'the PARTNER TAKES % to get' },
  webhookDelay: { usual: `its WEBHOOK IS ${webhookDelayMs / 1_000} s LATE`, long: 'its WEBHOOK IS % LATE' },
  webhookRepeat: { usual: 'its WEBHOOK IS SENT TWICE at once', long: 'its WEBHOOK IS SENT TWICE, % apart' },
  clockSkew: {
    usual: `its CLOCK IS ${clockSkewMs / 1_000} s BEHIND`,
    ahead: `its CLOCK IS ${clockSkewMs / 1_000} s AHEAD`,
  },
  stickyCaller: { usual: '' },
};

export function describeFault({ kind, variant }: ExploreFault, { outageMs }: RunPlan): string {
  const words = wordsByKind[kind];
  return (words[variant ?? 'usual'] ?? words.usual).replace('%', `${outageMs / 1_000} s`);
}

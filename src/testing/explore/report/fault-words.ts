// Says what each fault does, and what a service must expect of it.

import { clockSkewMs, type RunPlan } from '../plan.js';
import { nodeFaultMs } from '../run/faults.js';
import { graceMs } from '../run/lifecycle.js';
import { partnerDelayMs } from '../run/partner.js';
import type { ExploreFault, FaultKind } from '../types.js';

type Words = readonly [action: string, explanation: string];
type WordsByVariant = { readonly usual: Words } & {
  readonly [Variant in NonNullable<ExploreFault['variant']>]?: Words;
};

const frozen = 'While it was frozen, the others went on, and any lock that it held expired.';
const unknownOutcome = 'A write that fails with the outcome "unknown" may have been applied.';
const resync =
  'A watch that resumes after a compaction gets a "resync" batch with the current keys, and not the changes.';
const lag: Words = [
  `a follower LAGS for ${nodeFaultMs / 1_000} s, from`,
  'The watches, live views and weak reads that this follower served showed old data.',
];

const shutdown = `As in a deployment, it ran its listeners for SIGTERM, took no new calls, and had ${graceMs / 1_000} s to exit.`;
const overtaken = 'Other work overtook it while it waited. Nothing failed, and no lock expired.';
const unequalClocks = 'The times that it read from its clock disagreed with those of the other instances.';

/** `%` stands for the length of the outage. */
const wordsByKind: Readonly<Record<FaultKind, WordsByVariant>> = {
  crashBefore: {
    usual: ['CRASHES before', 'The instance did all that comes before this request, but the request was never sent.'],
  },
  crashAfter: {
    usual: ['CRASHES after', 'The cluster executed this request, but the code after it never ran.'],
  },
  freeze: {
    usual: ['FREEZES for % before', `${frozen} Then it sent the request, which rested on what it had read before.`],
    after: ['FREEZES for % after', `${frozen} Then it acted on this old result.`],
  },
  noResponse: {
    usual: [
      'gets NO RESPONSE for %, from',
      `${unknownOutcome} The instance kept running, and any lock that it held could expire.`,
    ],
    brief: ['gets NO RESPONSE to', unknownOutcome],
  },
  cutOff: {
    usual: [
      'is CUT OFF for % before',
      'It kept running, while its requests failed or waited, and any lock that it held expired.',
    ],
    brief: ['is CUT OFF during', 'The request never reached the cluster, and failed.'],
    watchers: [
      'the other watchers are CUT OFF for % before',
      'They kept running, and their watches and live views showed old data.',
    ],
  },
  compaction: {
    usual: ['CRASHES, and a COMPACTION follows, before', `${resync} Reads of old revisions fail with COMPACTED.`],
    watchers: ['the other watchers are CUT OFF until after a COMPACTION, before', resync],
    ownWatch: ['gets NO RESPONSE until after a COMPACTION, from', resync],
  },
  lag: { usual: lag },
  failover: {
    usual: ['the LEADING NODE FAILS before', 'Requests waited until the cluster had elected a new leader.'],
  },
  slow: { usual: ['gets a SLOW RESPONSE to', overtaken] },
  deploy: {
    usual: ['gets SIGTERM during', shutdown],
    after: ['gets SIGTERM after', shutdown],
    otherInstance: ['ANOTHER INSTANCE gets SIGTERM during', shutdown],
  },
  partnerError: { usual: ['the PARTNER FAILS before', 'The call failed, and the partner did nothing.'] },
  partnerNoResponse: {
    usual: ['LOSES THE RESPONSE to', 'The partner executed the call, but its caller saw a failure.'],
  },
  partnerDelay: {
    usual: [`WAITS ${partnerDelayMs / 1_000} s for the response to`, overtaken],
    long: [
      'the PARTNER TAKES % to get',
      'The partner executed the call late, even if its caller had given up by then.',
    ],
  },
  clockSkew: {
    usual: [`its CLOCK IS ${clockSkewMs / 1_000} s BEHIND`, unequalClocks],
    ahead: [`its CLOCK IS ${clockSkewMs / 1_000} s AHEAD`, unequalClocks],
  },
  stickyCaller: { usual: ['', 'After an error, the caller kept retrying at the same instance.'] },
};

function findWords({ kind, variant }: ExploreFault): Words {
  const words = wordsByKind[kind];
  return words[variant ?? 'usual'] ?? words.usual;
}

export function describeFault(fault: ExploreFault, { outageMs }: RunPlan): string {
  return findWords(fault)[0].replace('%', `${outageMs / 1_000} s`);
}

export function explainFaults(faults: readonly ExploreFault[], { stickyCaller }: RunPlan): string[] {
  const explanations = faults.map((fault) =>
    fault.kind === 'crashAfter' && /^[^:]*: call /.test(fault.at)
      ? 'The partner executed this call, but the code after it never ran.'
      : findWords(fault)[1],
  );
  return [...new Set(explanations), ...(stickyCaller === true ? [wordsByKind.stickyCaller.usual[1]] : [])];
}

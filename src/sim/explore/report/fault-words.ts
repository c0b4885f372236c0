// Says what each fault does, and what a service must expect of it.

import type { RunPlan } from '../plan.js';
import { nodeFaultMs } from '../run/faults.js';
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
};

function findWords({ kind, variant }: ExploreFault): Words {
  const words = wordsByKind[kind];
  return words[variant ?? 'usual'] ?? words.usual;
}

export function describeFault(fault: ExploreFault, { outageMs }: RunPlan): string {
  return findWords(fault)[0].replace('%', `${outageMs / 1_000} s`);
}

export function explainFault(fault: ExploreFault): string {
  return findWords(fault)[1];
}

// A leader's queue of writes, for tests that run without a replica.

import { commandLevels } from '../../../src/kv/format-level.js';
import { Proposals, type ProposalsOptions } from '../../../src/server/api/proposals.js';
import { WriteWaits } from '../../../src/server/api/write-waits.js';
import { defaultNodeConfig } from '../../../src/server/config/node-config.js';

export function createProposals(options: Partial<ProposalsOptions> = {}): Proposals {
  return new Proposals({
    limits: defaultNodeConfig.limits,
    uncommittedBytesMax: defaultNodeConfig.raft.uncommittedBytesMax,
    principalFormatLevel: commandLevels.principal,
    clock: { nowMs: () => 0 },
    waits: new WriteWaits('leader', () => undefined),
    refuse: (_write, message) => {
      throw new Error(message);
    },
    ...options,
  });
}

// Decides which contenders of a whole wait queue hold the lock, for the tools that list them.

import type { LeaseId, Revision } from '../../kv/commands.js';
import { modesConflict, permitCount, type ContenderMode } from './modes.js';
import type { Contender } from './wait-queue.js';

export interface MarkedContender {
  readonly key: string;
  readonly lease: LeaseId;
  readonly token: Revision;
  readonly mode: ContenderMode;
  readonly isHolder: boolean;
}

/** `contenders` are oldest first. */
export function markHolders(contenders: readonly Contender[]): MarkedContender[] {
  const earlier = new Map<ContenderMode, number>();
  return contenders.map((one) => {
    const mode = parseLockMode(one);
    let blockers = 0;
    for (const [other, times] of earlier) if (modesConflict(mode, other)) blockers += times;
    earlier.set(mode, (earlier.get(mode) ?? 0) + 1);
    const isHolder = blockers < permitCount(mode);
    return { key: one.key, lease: one.entry.leaseId, token: one.token, mode, isHolder };
  });
}

/** The key of a candidate in an election, or of a lock of etcd's clients, can hold any value. */
function parseLockMode({ entry }: Contender): ContenderMode {
  const text = entry.value.length > 32 ? '' : new TextDecoder().decode(entry.value);
  return /^(shared|places \d+)$/.test(text) ? (text as ContenderMode) : 'exclusive';
}

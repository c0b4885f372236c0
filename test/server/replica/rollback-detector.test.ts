// Detecting a disk rollback, of this member or of the others. A single bit flip or a stale leader never
// triggers it.

import { expect, it } from 'vitest';
import type { Heartbeat } from '../../../src/raft/messages.js';
import { RollbackDetector } from '../../../src/server/replica/rollback-detector.js';

const log = { currentTerm: 3, lastIndex: 28 };
const heartbeat = (leaderCommit: number, term = 3): Heartbeat => {
  return { kind: 'heartbeat', from: 'n2', to: 'n1', term, leaderCommit, round: 1 };
};

it('two consecutive heartbeats with a commit index beyond the log prove a rollback', () => {
  const disk = new RollbackDetector();
  expect(disk.provesRollback(heartbeat(29), log)).toBe(false);
  expect(disk.provesRollback(heartbeat(29), log)).toBe(true);
});

it('a single bad heartbeat, or one from a stale leader, proves nothing', () => {
  const disk = new RollbackDetector();
  for (const leaderCommit of [28, 4_124, 28, 4_124, 0]) {
    expect(disk.provesRollback(heartbeat(leaderCommit), log)).toBe(false);
  }
  for (let i = 0; i < 3; i++) expect(disk.provesRollback(heartbeat(40, 2), log)).toBe(false);
});

it('a different history is believed if it is reported again with nothing committed in between', () => {
  const disk = new RollbackDetector();
  for (const commitIndex of [20, 21, 24]) expect(disk.isDivergenceConfirmed({ commitIndex })).toBe(false);
  expect(disk.isDivergenceConfirmed({ commitIndex: 24 })).toBe(true);
});

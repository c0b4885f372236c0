// The lock check of a chaos run.

import { describe, expect, it } from 'vitest';
import { checkLockRecords, lockRevisionBounds, type LockRecord } from '../../src/chaos/lock-check.js';

const held = (clientId: string, token: number, from: number, until: number, released = true): LockRecord => {
  return {
    kind: 'held',
    clientId,
    token,
    fromNs: from * 1e6,
    untilNs: until * 1e6,
    attemptCount: 1,
    released,
    isElected: false,
  };
};
const write = (clientId: string, token: number, revision: number): LockRecord => {
  return { kind: 'write', clientId, token, outcome: 'ok', revision };
};
const sound: readonly LockRecord[] = [
  held('a', 10, 100, 200),
  write('a', 10, 11),
  { kind: 'missed', clientId: 'c', attemptCount: 2 },
  held('b', 13, 210, 300, false),
  write('b', 13, 14),
  { kind: 'write', clientId: 'a', token: 10, outcome: 'fail' },
  { kind: 'write', clientId: 'b', token: 13, outcome: 'unknown' },
];

describe('the lock check', () => {
  it('accepts holders that do not overlap and write only while they hold the lock', () => {
    expect(checkLockRecords(sound)).toEqual({
      problems: [],
      acquisitionCount: 2,
      electionCount: 0,
      writeCount: 2,
      rejectedWriteCount: 1,
    });
    expect(lockRevisionBounds(sound)).toEqual({ min: 5, max: 11 });
  });

  it('checks elected leaders together with lock holders', () => {
    const term = { ...held('c', 15, 250, 400), isElected: true };
    expect(checkLockRecords([...sound, term])).toMatchObject({
      electionCount: 1,
      problems: [expect.stringMatching(/^c acquired/)],
    });
  });

  it('reports overlapping holders and writes with a stale token', () => {
    const { problems } = checkLockRecords([...sound, held('c', 12, 150, 160), write('a', 10, 15)]);
    expect(problems).toEqual([
      'c acquired the lock with token 12 while a held it for another 50 ms',
      'a wrote revision 15 with stale token 10, after a write with token 13',
    ]);
  });
});

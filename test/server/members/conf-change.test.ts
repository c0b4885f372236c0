// The membership that results from each change, and when a change is rejected.

import { describe, expect, test } from 'vitest';
import { KvorumError } from '../../../src/base/errors.js';
import { CatchUpRounds } from '../../../src/server/members/catch-up-rounds.js';
import { applyMemberChange, type MemberChange, type LeaderView } from '../../../src/server/members/conf-change.js';
import {
  decodeMembers,
  encodeMembers,
  toRaftConfiguration,
  type ClusterMember,
  type ClusterMembers,
} from '../../../src/wire/commands/members.js';
import { fieldLimits } from '../../../src/wire/limits.js';

const member = (nodeId: string, role: ClusterMember['role'] = 'voter'): ClusterMember => ({
  nodeId,
  instanceId: nodeId.slice(1, 2).repeat(32),
  address: `${nodeId}:1`,
  isMoved: false,
  role,
  replaces: undefined,
});

const of = (...members: readonly ClusterMember[]): ClusterMembers => ({
  members,
  usedTokens: [],
  removedIds: [],
});
const three = of(member('n1'), member('n2'), member('n3'));

const around = (...silent: readonly string[]): LeaderView => ({
  wallMs: 1_000,
  isReachable: (nodeId) => !silent.includes(nodeId),
  isCatchingUp: () => false,
  faultOf: () => undefined,
  addressOf: (nodeId) => (/^n[1-3]$/.test(nodeId) ? `${nodeId}:1` : undefined),
});

const joining = (name: string, more: Partial<Extract<MemberChange, { kind: 'join' }>> = {}): MemberChange => ({
  kind: 'join',
  name,
  instanceId: 'abcdef01'.repeat(4),
  address: `${name}:2`,
  isLearner: false,
  replaces: undefined,
  token: { tokenId: '0'.repeat(16), expiresMs: 2_000 },
  ...more,
});

const rolesIn = (members: ClusterMembers | undefined): string =>
  members?.members.map(({ nodeId, role }) => `${nodeId} ${role}`).join(', ') ?? 'no change';

/** The membership after a change has completed. */
function settled(members: ClusterMembers | undefined): ClusterMembers {
  if (members === undefined) return expect.unreachable('nothing changes');
  const { nextConfigurationPayload } = toRaftConfiguration(members);
  return nextConfigurationPayload === undefined ? members : decodeMembers(nextConfigurationPayload);
}

function refusalOf(now: ClusterMembers, change: MemberChange, surroundings = around()): string {
  try {
    return rolesIn(applyMemberChange(now, change, surroundings));
  } catch (error) {
    if (KvorumError.is(error)) return `${error.code}: ${error.message}`;
    throw error;
  }
}

describe('a node that joins', () => {
  test('starts as a learner under its name, and its token is consumed', () => {
    const next = applyMemberChange(three, joining('n4'), around());
    expect(rolesIn(next)).toBe('n1 voter, n2 voter, n3 voter, n4 newcomer');
    expect(next?.usedTokens).toEqual([{ tokenId: '0'.repeat(16), nodeId: 'n4', expiresMs: 2_000 }]);
    const other = joining('n5', { instanceId: '1'.repeat(32) });
    expect(refusalOf(next as ClusterMembers, other)).toMatch(/^DENIED: the token was used by node n4/);
  });

  test('cannot reuse a token, even if the clock of the leader goes back', () => {
    const first = applyMemberChange(three, joining('n4'), around());
    // The next leader's clock is ahead, and that of the one after it is not.
    const later = { ...around(), wallMs: 3_600_000 };
    const second = applyMemberChange(first as ClusterMembers, { kind: 'remove', nodeId: 'n4' }, later);
    expect(refusalOf(second as ClusterMembers, joining('n5'))).toMatch(/^DENIED: the token was used by node n4/);
  });

  test('is rejected when the table of used tokens is full', () => {
    const usedTokens = Array.from({ length: fieldLimits.usedTokensMax }, (_, i) => {
      return { tokenId: (i + 1).toString(16).padStart(16, '0'), nodeId: 'n9', expiresMs: 2_000 };
    });
    expect(refusalOf({ ...three, usedTokens }, joining('n4'))).toMatch(/^OVERLOADED: 256 join tokens were used/);
  });

  test('never gets the id of a removed member', () => {
    let now = three;
    const ids = new Set<string>();
    const again = (): string => refusalOf(now, joining('n4', { token: undefined }));
    for (let i = 0; i < 2; i++) {
      now = applyMemberChange(now, joining('n4', { token: undefined }), around()) as ClusterMembers;
      const nodeId = now.members.at(-1)?.nodeId ?? '';
      ids.add(nodeId);
      now = applyMemberChange(now, { kind: 'remove', nodeId }, around()) as ClusterMembers;
    }
    expect(ids.size).toBe(2);
    expect(again()).toMatch(/^CONFLICT: .* was removed .*: remove its data directory/);
  });

  test('is not mistaken for an earlier member of the same name', () => {
    const lost = applyMemberChange(three, joining('n2', { replaces: 'n2', address: 'n2:1' }), around('n2'));
    expect(lost?.members.at(-1)).toMatchObject({ nodeId: 'n2.abcdef01', replaces: 'n2', address: 'n2:1' });
    const removed = { ...of(member('n1')), removedIds: ['n2'] };
    expect(applyMemberChange(removed, joining('n2'), around())?.members.at(-1)?.nodeId).toBe('n2.abcdef01');
    const long = 'n'.repeat(fieldLimits.nodeIdLengthMax);
    const again = applyMemberChange({ ...three, removedIds: [long] }, joining(long), around())?.members.at(-1)?.nodeId;
    expect(again).toHaveLength(fieldLimits.nodeIdLengthMax);
    expect(again).toMatch(/n\.abcdef01$/);
  });

  test('is rejected if it retries with different options', () => {
    const joined = applyMemberChange(three, joining('n4', { replaces: 'n2' }), around()) as ClusterMembers;
    expect(refusalOf(joined, joining('n4', { replaces: 'n2' }))).toBe('no change');
    for (const other of [{}, { replaces: 'n3' }, { isLearner: true }]) {
      expect(refusalOf(joined, joining('n4', other))).toMatch(/^CONFLICT: .* has already joined with --replace n2:/);
    }
    const learns = applyMemberChange(three, joining('n4', { isLearner: true }), around()) as ClusterMembers;
    expect(refusalOf(learns, joining('n4'))).toMatch(/^CONFLICT: .* has already joined with --learner:/);
    // A later promotion does not make its retry a mismatch.
    const votes = settled(applyMemberChange(joined, { kind: 'promote', nodeIds: ['n4'] }, around()));
    expect(refusalOf(votes, joining('n4', { replaces: 'n2' }))).toBe('no change');
  });

  test('needs an unused name and address', () => {
    expect(refusalOf(three, joining('n2'))).toMatch(/^CONFLICT: there is a node n2 at n2:1: choose another name/);
    expect(refusalOf(three, joining('n4', { address: 'n3:1' }))).toMatch(/n3:1 is the address of node n3/);
    expect(refusalOf(three, joining('n4', { replaces: 'n9' }))).toMatch(/no member n9; the members are n1, n2, n3/);
  });
});

describe('a replacement under the same name', () => {
  const second = { ...member('n3'), nodeId: 'n3.33333333' };
  const replaced = { ...of(member('n1'), member('n2'), second), removedIds: ['n3'] };
  const again = joining('n3', { replaces: 'n3', address: 'n3:1', token: undefined });

  test('replaces the current instance, and can be retried', () => {
    const next = applyMemberChange(replaced, again, around()) as ClusterMembers;
    expect(next.members.at(-1)).toMatchObject({ nodeId: 'n3.abcdef01', replaces: 'n3.33333333' });
    expect(refusalOf(next, again)).toBe('no change');
  });

  test('needs --replace', () => {
    expect(refusalOf(replaced, joining('n3'))).toMatch(/^CONFLICT: there is a node n3.33333333 at n3:1/);
  });

  test('supersedes an attempt that lost its data directory', () => {
    const first = applyMemberChange(replaced, again, around()) as ClusterMembers;
    const next = applyMemberChange(first, { ...again, instanceId: '5'.repeat(32) } as MemberChange, around());
    expect(rolesIn(next)).toBe('n1 voter, n2 voter, n3.33333333 voter, n3.55555555 newcomer');
    expect(next?.removedIds).toEqual(['n3', 'n3.abcdef01']);
  });

  test('may correct its address to that of the member it replaces', () => {
    const wrong = applyMemberChange(three, { ...again, address: 'typo:1' } as MemberChange, around('n3'));
    const move = { kind: 'move', nodeId: 'n3.abcdef01', address: 'n3:1' } as const;
    expect(applyMemberChange(wrong as ClusterMembers, move, around('n3'))?.members.at(-1)?.address).toBe('n3:1');
  });

  test('does not take the address of a running voter that the majority needs', () => {
    expect(refusalOf(three, again, around('n2'))).toMatch(/^CONFLICT: node n3 would lose its current address/);
  });
});

describe('a voter', () => {
  test('is added or removed through a joint configuration', () => {
    const now = of(...three.members, member('n4', 'newcomer'), member('n5', 'newcomer'));
    const next = applyMemberChange(now, { kind: 'promote', nodeIds: ['n4', 'n5'] }, around());
    const { voters, outgoingVoters } = toRaftConfiguration(next as ClusterMembers);
    expect([voters, outgoingVoters]).toEqual([
      ['n1', 'n2', 'n3', 'n4', 'n5'],
      ['n1', 'n2', 'n3'],
    ]);
    expect(rolesIn(settled(next))).toBe('n1 voter, n2 voter, n3 voter, n4 voter, n5 voter');
  });

  test('is replaced in one step, and never comes back', () => {
    const newcomer = { ...member('n4', 'newcomer'), replaces: 'n2' };
    const next = applyMemberChange(of(...three.members, newcomer), { kind: 'promote', nodeIds: ['n4'] }, around('n2'));
    expect(rolesIn(next)).toBe('n1 voter, n2 leaving, n3 voter, n4 joining');
    expect(settled(next)).toMatchObject({ removedIds: ['n2'] });
    expect(rolesIn(settled(next))).toBe('n1 voter, n3 voter, n4 voter');
  });

  test('can be replaced by a learner, idempotently', () => {
    const replace = { kind: 'replace', nodeId: 'n2', replacementId: 'n4' } as const;
    const next = settled(applyMemberChange(of(...three.members, member('n4', 'learner')), replace, around()));
    expect(rolesIn(next)).toBe('n1 voter, n3 voter, n4 voter');
    expect(refusalOf(next, replace)).toBe('no change');
    expect(refusalOf(next, { ...replace, nodeId: 'n4' })).toMatch(/^INVALID_ARGUMENT: node n4 cannot replace itself/);
    expect(refusalOf(three, { ...replace, replacementId: 'n3' })).toMatch(
      /^INVALID_ARGUMENT: node n3 is already a voter: .*kvorum member remove/,
    );
  });

  test('can be removed, idempotently', () => {
    const next = settled(applyMemberChange(three, { kind: 'remove', nodeId: 'n3' }, around('n3')));
    expect(rolesIn(next)).toBe('n1 voter, n2 voter');
    expect(applyMemberChange(next, { kind: 'remove', nodeId: 'n3' }, around())).toBeUndefined();
    const learner = of(...three.members, member('n4', 'learner'));
    expect(rolesIn(applyMemberChange(learner, { kind: 'remove', nodeId: 'n4' }, around()))).toBe(rolesIn(three));
  });

  test('is not changed if no majority would remain', () => {
    const message =
      /^CONFLICT: no majority of the 2 voters after the change .*n2 is not responding.*first remove those that are lost/;
    expect(refusalOf(three, { kind: 'remove', nodeId: 'n3' }, around('n2'))).toMatch(message);
    const damaged = { ...around(), isCatchingUp: (nodeId: string) => nodeId === 'n2' };
    expect(refusalOf(three, { kind: 'remove', nodeId: 'n3' }, damaged)).toMatch(
      /no majority .*n2 is recovering from disk corruption/,
    );
    expect(rolesIn(settled(applyMemberChange(three, { kind: 'remove', nodeId: 'n2' }, damaged)))).toBe(
      'n1 voter, n3 voter',
    );
    expect(refusalOf(of(member('n1')), { kind: 'remove', nodeId: 'n1' })).toMatch(/n1 is the only voter/);
    const seven = of(...'1234567'.split('').map((i) => member(`n${i}`)), member('n8', 'newcomer'));
    expect(refusalOf(seven, { kind: 'promote', nodeIds: ['n8'] })).toMatch(/would have 8 voters and the limit is 7/);
  });
});

test('a member moves to an address that is free', () => {
  const next = applyMemberChange(three, { kind: 'move', nodeId: 'n3', address: 'far:1' }, around());
  expect(next?.members[2]).toMatchObject({ nodeId: 'n3', address: 'far:1', isMoved: true });
  expect(
    applyMemberChange(next as ClusterMembers, { kind: 'move', nodeId: 'n3', address: 'far:1' }, around()),
  ).toBeUndefined();
  for (const address of ['', 'far', 'far:0']) {
    const message = /^INVALID_ARGUMENT: the address ".*" must /;
    expect(refusalOf(three, { kind: 'move', nodeId: 'n3', address })).toMatch(message);
    expect(refusalOf(three, joining('n4', { address }))).toMatch(message);
  }
  expect(refusalOf(three, { kind: 'move', nodeId: 'n3', address: 'n1:1' })).toMatch(/is the address of node n1/);
});

describe('the membership entry', () => {
  test('preserves all fields when encoded and decoded', () => {
    const all = {
      ...three,
      usedTokens: [{ tokenId: 'f'.repeat(16), nodeId: 'n2', expiresMs: 7 }],
      removedIds: ['n7'],
    };
    expect(decodeMembers(encodeMembers(all))).toEqual(all);
  });

  test('is rejected if any byte is corrupt', () => {
    const payload = encodeMembers(three);
    for (let length = 0; length < payload.length; length++) {
      expect(() => decodeMembers(payload.subarray(0, length))).toThrow(KvorumError);
    }
    expect(() => decodeMembers(encodeMembers(of()))).toThrow(/it has no voters/);
    expect(() => decodeMembers(encodeMembers(of(member('n1'), member('n1'))))).toThrow(/listed twice/);
  });
});

describe('a joining learner', () => {
  test('has caught up when a round takes less than an election timeout', () => {
    const rounds = new CatchUpRounds(1_000);
    rounds.recordProgress('n4', 0, 5_000, 0);
    rounds.recordProgress('n4', 4_000, 6_000, 2_000);
    expect(rounds.hasCaughtUp('n4')).toBe(false);
    // The first round was long …
    rounds.recordProgress('n4', 5_000, 7_000, 3_000);
    expect(rounds.hasCaughtUp('n4')).toBe(false);
    // … and the second one is not.
    rounds.recordProgress('n4', 7_000, 7_500, 3_500);
    expect(rounds.hasCaughtUp('n4')).toBe(true);
    rounds.recordProgress('n4', 7_100, 9_000, 6_000);
    expect(rounds.hasCaughtUp('n4'), 'it fell behind again').toBe(false);
    rounds.retainOnly([]);
    rounds.recordProgress('n4', 9_000, 9_000, 7_000);
    expect(rounds.hasCaughtUp('n4')).toBe(false);
  });
});

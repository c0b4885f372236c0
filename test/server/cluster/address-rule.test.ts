// Which address wins: the one in the cluster file, or the logged one.

import { describe, expect, test } from 'vitest';
import {
  applyClusterFile,
  applyLoggedMembers,
  noAddressState,
  resolveAddress,
  type AddressChoice,
  type AddressState,
} from '../../../src/server/cluster/address-rule.js';
import { ClusterView } from '../../../src/server/cluster/cluster-view.js';
import { encodeMembers, type ClusterMember } from '../../../src/wire/commands/members.js';

/** Parses `n1=a n2=b!`, where `!` marks an address that an entry has set. */
function parse(text: string): ClusterMember[] {
  return [...text.matchAll(/(\S+)=(\w+)(!?)/g)].map(([, nodeId = '', address = '', mark]) => {
    return { nodeId, address, isMoved: mark === '!', instanceId: '0'.repeat(32), role: 'voter', replaces: undefined };
  });
}

const founded = 'n1=a n2=b n3=c';
const replaced = 'n1=a n2=b n3.0123abcd=c!';
const restored = 'n1=a n2=b! n3=c!';
const moved = 'n1=a n2=m! n3=c';
const renamed = 'n1=a n2=b n4=d!';
const elsewhere = 'n1=x n2=y n3=z';

/** `earlier` is the file of the last start; `undefined` for data of 0.2.0. */
function adopt(log: string, earlier: string | undefined, file: string, choice?: AddressChoice): AddressState {
  const logged = { index: 5, members: parse(log), bootstrapMembers: parse(log === restored ? 'n1=a' : founded) };
  return applyClusterFile({ ...noAddressState, listed: parse(earlier ?? '') }, parse(file), logged, choice);
}

function resolve(state: AddressState, log: string): string {
  const members = parse(log);
  return members.map((member) => resolveAddress(state, members, member) ?? '-').join(' ');
}

describe('the addresses at a start', () => {
  test.each<[string, string, string | undefined, string, AddressChoice | undefined, string]>([
    ['an unchanged file after a move', moved, founded, founded, undefined, 'a m c'],
    ['a file that follows a move', moved, founded, 'n1=a n2=m n3=c', undefined, 'a m c'],
    ['no file', moved, founded, '', undefined, 'a m c'],
    ['an unchanged file that omits a member', renamed, founded, founded, undefined, 'a b d'],
    ['a flag without a doubt', moved, founded, founded, 'file', 'a m c'],
    ['one edit after a move', moved, founded, 'n1=a n2=y n3=c', undefined, 'a y c'],
    ['one edit after a replacement', replaced, founded, 'n1=a n2=b n3=z', undefined, 'a b z'],
    ['one edit after a restore', restored, founded, 'n1=a n2=b n3=z', undefined, 'a b z'],
    ['one edit of a file that omits a member', renamed, founded, 'n1=x n2=b n3=c', undefined, 'x b d'],
    ['a copy after a move', moved, founded, elsewhere, undefined, 'x y z'],
    ['a copy after a replacement', replaced, founded, elsewhere, undefined, 'x y z'],
    ['a copy after a restore', restored, founded, elsewhere, undefined, 'x y z'],
    ['an omitted member that has stayed', renamed, founded, elsewhere, 'logged', 'x y d'],
    ['0.2.0, unchanged after a move', moved, undefined, founded, undefined, 'a m c'],
    ['0.2.0, unchanged, omitting a member', renamed, undefined, founded, undefined, 'a b d'],
    ['0.2.0, unchanged after a restore and a move', restored, undefined, 'n1=a n2=old n3=c', undefined, 'a b c'],
    ['0.2.0, unchanged after an edit and a move', moved, undefined, 'n1=a n2=old n3=c', undefined, 'a m c'],
    ['0.2.0, one edit after a move, with the flag', moved, undefined, 'n1=a n2=y n3=c', 'file', 'a y c'],
    ['0.2.0, one edit after a restore, with the flag', restored, undefined, 'n1=a n2=y n3=c', 'file', 'a y c'],
    ['0.2.0, one edit after a replacement', replaced, undefined, 'n1=a n2=b n3=z', undefined, 'a b z'],
    ['0.2.0, a copy after a replacement', replaced, undefined, elsewhere, undefined, 'x y z'],
    [
      '0.2.0, a copy after a replacement elsewhere',
      'n1=a n2=b n3.0123abcd=d!',
      undefined,
      elsewhere,
      undefined,
      'x y z',
    ],
    ['0.2.0, a copy after a restore', restored, undefined, elsewhere, undefined, 'x y z'],
    ['0.2.0, a doubt decided for the file', moved, undefined, elsewhere, 'file', 'x y z'],
    ['0.2.0, a doubt decided for the log', moved, undefined, elsewhere, 'logged', 'x m z'],
  ])('%s', (_name, log, earlier, file, choice, expected) => {
    const state = adopt(log, earlier, file, choice);
    expect(resolve(state, log)).toBe(expected);
    // The next start needs no flag, and may have no file.
    const logged = { index: 5, members: parse(log), bootstrapMembers: parse(founded) };
    for (const next of [file, ''])
      expect(resolve(applyClusterFile(state, parse(next), logged, undefined), log)).toBe(expected);
  });

  test.each<[string, string, string | undefined, string, AddressChoice | undefined]>([
    ['a copy whose file omits a member', renamed, founded, elsewhere, undefined],
    ['a copy whose file omits a member, even with the flag', renamed, founded, elsewhere, 'file'],
    ['a copy whose file omits founders', founded, founded, 'n1=x', undefined],
    ['a copy whose file lists only former members', 'n4=d! n5=e!', founded, elsewhere, undefined],
    ['0.2.0, a copy whose file omits a member', renamed, undefined, elsewhere, undefined],
    ['0.2.0, a copy after a move', moved, undefined, elsewhere, undefined],
  ])('are in doubt for %s', (_name, log, earlier, file, choice) => {
    expect(() => adopt(log, earlier, file, choice)).toThrow(/--addresses logged/);
  });

  test.each([
    [moved, 'm'],
    [restored, 'b'],
  ])('of 0.2.0 stay undecided until a flag or an edit decides: %s', (log, address) => {
    const file = 'n1=a n2=y n3=c';
    const start = (state: AddressState, next: string, choice?: AddressChoice): AddressState =>
      applyClusterFile(state, parse(next), { index: 5, members: parse(log), bootstrapMembers: [] }, choice);
    const state = start(adopt(log, undefined, file), file);
    expect(state.undecided).toMatchObject([{ nodeId: 'n2', address: 'y' }]);
    const decided = [start(state, file, 'file'), start(state, file, 'logged'), start(state, 'n1=a n2=z n3=c')];
    expect(decided.map((one) => resolve(one, log))).toEqual(['a y c', `a ${address} c`, 'a z c']);
    expect(decided.flatMap(({ undecided }) => undecided)).toEqual([]);
  });
});

describe('memberships after an edit', () => {
  test('a copy ignores the addresses in entries of the original that it had missed', () => {
    const state = applyLoggedMembers(adopt(founded, founded, elsewhere), 6, parse(moved));
    expect([resolve(state, moved), resolve(state, renamed)]).toEqual(['x y z', 'x y -']);
  });

  test('a move wins again once the edit is logged, even to the old address', () => {
    const state = adopt(restored, founded, elsewhere);
    expect(resolve(state, 'n1=x n2=m! n3=z!')).toBe('x m z');
    expect(resolve(applyLoggedMembers(state, 6, parse('n1=x n2=y! n3=z!')), restored)).toBe('a b c');
  });

  test('an entry that is replayed at a start does not undo an edit', () => {
    const state = adopt(moved, founded, 'n1=a n2=y n3=c');
    expect(resolve(applyLoggedMembers(state, 4, parse('n1=a n2=k! n3=c')), moved)).toBe('a y c');
  });

  test('the view dials, advertises and logs the edited addresses, and saves what it forgets', () => {
    const saved: AddressState[] = [];
    const edits = { state: adopt(replaced, founded, elsewhere), save: (state: AddressState) => void saved.push(state) };
    const view = new ClusterView('n1', parse(elsewhere), 'n1', undefined, edits);
    const payload = encodeMembers({ members: parse(replaced), usedTokens: [], removedIds: ['n3'] });
    view.setConfiguration(view.readConfiguration(payload), 5);
    const addresses = [view.otherMembers, view.servingMembers, view.membersWithAddressEdits.members];
    expect(addresses.map((list) => list.map(({ address }) => address).join(' '))).toEqual(['y z', 'x y z', 'x y z']);
    expect(view.idsWithAddressEdits).toHaveLength(3);
    view.applyMembers({ index: 6, payload: encodeMembers(view.membersWithAddressEdits) });
    expect(saved).toMatchObject([{ retired: [], isRelocated: false }]);
  });

  describe('a file that moves this node and keeps an address', () => {
    const half = 'n1=x n2=y n3=c';
    const ids = (members: readonly { nodeId: string }[]): string => members.map(({ nodeId }) => nodeId).join(' ');
    function edit(before: AddressState, file: string, choice?: 'logged', startAddress?: string): AddressState {
      const logged = { index: 5, members: parse(founded), bootstrapMembers: parse(founded), ownId: 'n1' };
      return applyClusterFile(before, parse(file), logged, choice, startAddress);
    }
    const original = { ...noAddressState, listed: parse(founded) };
    function start(state: AddressState, saved: AddressState[] = []): ClusterView {
      return new ClusterView('n1', state.listed, 'n1', undefined, { state, save: (next) => void saved.push(next) });
    }

    test('withholds that address until its member connects', () => {
      const view = start(edit(edit(original, half), half));
      expect([ids(view.servingMembers), ids(view.dialedMembers)]).toEqual(['n1 n2', 'n2']);
      expect(view.clusterCloneWarning).toContain('n3 at c is not advertised');
      expect(view.confirmNotInClone('n3')).toBe(true);
      expect([ids(view.servingMembers), view.clusterCloneWarning]).toEqual(['n1 n2 n3', '']);
      expect(ids(view.dialedMembers)).toBe('n2 n3');
    });

    function apply(view: ClusterView, index: number, members: string): void {
      const payload = encodeMembers({ members: parse(members), usedTokens: [], removedIds: [] });
      view.setConfiguration(view.readConfiguration(payload), index);
      view.applyMembers({ index, payload });
    }

    test('dials no member of the original from entries that it had missed', () => {
      const view = start(edit(original, half));
      apply(view, 6, 'n1=a n2=b');
      apply(view, 7, 'n1=a n2=b n4=d');
      apply(view, 8, 'n1=x n2=y n4=d');
      expect([ids(view.dialedMembers), ids(view.possibleOriginalMembers)]).toEqual(['n2', 'n4']);
    });

    test.each([
      ['moved', 'n1=x n2=y n3=z', 'n2 n3'],
      ['removed', 'n1=x n2=y', 'n2'],
    ])('has no doubt once its own cluster has %s that member', (_name, members, dialed) => {
      const view = start(edit(original, half));
      apply(view, 6, half);
      expect(ids(view.possibleOriginalMembers)).toBe('n3');
      apply(view, 7, members);
      expect([ids(view.dialedMembers), view.possibleOriginalMembers]).toEqual([dialed, []]);
    });

    test('is known to be a move once one member connects from a kept address', () => {
      const view = start(edit(original, 'n1=x n2=b n3=c'));
      apply(view, 5, founded);
      expect([ids(view.dialedMembers), ids(view.possibleOriginalMembers)]).toEqual(['n2 n3', 'n2 n3']);
      view.confirmNotInClone('n2');
      expect([ids(view.dialedMembers), view.possibleOriginalMembers]).toEqual(['n2', []]);
    });

    test('dials a member that has moved at the same time, once a member that has stayed connects', () => {
      const moveAlone = (): ClusterView => start(edit(original, '', undefined, 'x'));
      const [connectedFirst, appliedFirst] = [moveAlone(), moveAlone()];
      for (const view of [connectedFirst, appliedFirst]) apply(view, 5, founded);
      connectedFirst.confirmNotInClone('n3');
      for (const view of [connectedFirst, appliedFirst]) apply(view, 7, 'n1=x! n2=y! n3=c');
      appliedFirst.confirmNotInClone('n3');
      expect([connectedFirst, appliedFirst].map((view) => ids(view.dialedMembers))).toEqual(['n2 n3', 'n2 n3']);
    });

    test('does not dial a member that the original has moved, when only members of the copy connect', () => {
      const view = start(edit(original, '', undefined, 'x'));
      apply(view, 5, founded);
      view.confirmNotInClone('n2');
      apply(view, 7, 'n1=x! n2=y! n3=m!');
      expect(ids(view.dialedMembers)).toBe('n2');
    });

    test('dials the others after moving alone, but not once a second address is new', () => {
      const alone = edit(original, 'n1=x n2=b n3=c');
      const movedAgain = edit(edit(original, half), 'n1=w n2=y n3=c');
      const views = [alone, edit(alone, half), movedAgain].map((state) => start(state));
      for (const view of views) apply(view, 5, founded);
      expect(views.map((view) => view.mayDial('n3'))).toEqual([true, false, false]);
    });

    test('stays in doubt if the file was edited in two steps', () => {
      const view = start(edit(edit(original, 'n1=a n2=y n3=c'), half));
      apply(view, 5, founded);
      view.confirmNotInClone('n2');
      expect([ids(view.dialedMembers), ids(view.possibleOriginalMembers)]).toEqual(['n2', 'n3']);
    });

    test('dials every member if the operator confirms the logged addresses', () => {
      expect(ids(start(edit(edit(edit(original, half), half, 'logged'), half)).dialedMembers)).toBe('n2 n3');
    });

    test('is treated like a new address on the command line, which counts only once', () => {
      expect(edit(original, '', undefined, 'a').unconfirmed).toBeUndefined();
      const moved = edit(original, '', undefined, 'x');
      expect(moved.unconfirmed).toEqual(['n2', 'n3']);
      expect(edit({ ...moved, unconfirmed: [] }, '', undefined, 'x').unconfirmed).toEqual([]);
    });

    test('stops dialing a member of another copy until it connects or its address is edited', () => {
      const saved: AddressState[] = [];
      start(edit(original, half), saved).recordDuplicateRejection('n3');
      const [state = noAddressState] = saved;
      const restarted = start(edit(state, half));
      expect(ids(restarted.dialedMembers)).toBe('n2');
      expect(restarted.clusterCloneWarning).toContain('another running copy');
      restarted.confirmNotInClone('n3');
      for (const view of [restarted, start(edit(state, elsewhere))]) {
        expect([ids(view.servingMembers), ids(view.dialedMembers)]).toEqual(['n1 n2 n3', 'n2 n3']);
      }
    });

    test('differs from one that moves other nodes, where only a rejection withholds a member', () => {
      const view = start(edit(original, 'n1=a n2=y n3=c'));
      expect(ids(view.servingMembers)).toBe('n1 n2 n3');
      view.recordDuplicateRejection('n3');
      expect([ids(view.servingMembers), ids(view.dialedMembers)]).toEqual(['n1 n2', 'n2 n3']);
    });
  });

  test('a node that replays the log does not dial a member that was removed before it joined', () => {
    const view = new ClusterView('n4', parse('n4=d'));
    const members = encodeMembers({ members: parse(renamed), usedTokens: [], removedIds: ['n3'] });
    view.recordReportedMembers('n4', { members, membersIndex: 9, areMembersDecided: true });
    view.setConfiguration(
      view.firstConfiguration({ clusterId: 'c', formatLevel: 1, members: parse(founded) }, undefined),
      0,
    );
    expect(view.otherMembers.map(({ nodeId }) => nodeId)).toEqual(['n1', 'n2']);
  });
});

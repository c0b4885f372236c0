// Address validation, member addresses in the cluster view, and a listen host name that resolves late.

import { describe, expect, test } from 'vitest';
import { KvorumError } from '../../src/base/errors.js';
import { findAddressProblem, splitAddress } from '../../src/server/config/address.js';
import { ClusterView } from '../../src/server/cluster/cluster-view.js';
import { listenWhenResolvable } from '../../src/server/listen-address.js';
import type { NodeEvent } from '../../src/server/events.js';
import {
  encodeMembers,
  initialMembers,
  type ClusterMember,
  type ClusterMembers,
} from '../../src/wire/commands/members.js';

const claimOf = (members: ClusterMembers, membersIndex: number, areMembersDecided = true) => {
  return { members: encodeMembers(members), membersIndex, areMembersDecided };
};

describe('an address', () => {
  test.each([
    ['localhost:7401', 'localhost', 7401],
    ['10.0.0.1:1', '10.0.0.1', 1],
    ['[::1]:65535', '::1', 65535],
  ])('accepts %s', (text, host, port) => {
    expect(findAddressProblem(text)).toBeUndefined();
    expect(splitAddress(text)).toEqual({ host, port });
  });

  test.each(['', 'localhost', ':1', 'a b:1', 'http://a:1', '::1:7', '[::1]', 'a:1:2', '[x]:1', 'a:123456'])(
    'rejects %j',
    (text) => expect(findAddressProblem(text)).toBe('must be host:port'),
  );

  test.each(['a:0', 'a:65536'])('rejects %j for its port', (text) => {
    expect(findAddressProblem(text)).toMatch(/^must have a port of 1 to 65535, not \d+$/);
  });
});

describe('member addresses', () => {
  const at = (port: number): { nodeId: string; address: string }[] =>
    ['n2', 'n1'].map((nodeId) => ({ nodeId, address: `${nodeId}:${port}` }));

  test('each address change is reported once', () => {
    const view = new ClusterView('n1', at(1));
    expect(view.memberIds).toEqual(['n1', 'n2']);
    expect(view.otherMembers).toEqual([{ nodeId: 'n2', address: 'n2:1' }]);
    expect(view.updateAddresses(at(2))).toEqual([
      { nodeId: 'n2', from: 'n2:1', to: 'n2:2' },
      { nodeId: 'n1', from: 'n1:1', to: 'n1:2' },
    ]);
    expect(view.updateAddresses(at(2))).toEqual([]);
    expect(view.addressOf('n2')).toBe('n2:2');
  });

  test('a list with different members changes no address', () => {
    const view = new ClusterView('n1', at(1));
    const others = [...at(2), { nodeId: 'n3', address: 'n3:2' }];
    expect(() => view.updateAddresses(others)).toThrow(/n1, n2, n3, but this node was started with n1, n2/);
    expect(() => view.updateAddresses(at(2).slice(1))).toThrow(KvorumError);
    expect(view.addressOf('n1')).toBe('n1:1');
  });

  test('a joining node dials the replacement, not the member it replaced', () => {
    const bootstrap = {
      clusterId: 'c',
      formatLevel: 1,
      members: ['n1', 'n2'].map((id) => ({
        nodeId: id,
        instanceId: `0${id.slice(1)}`.repeat(16),
        address: `${id}:1`,
      })),
    };
    const began = initialMembers(bootstrap);
    const view = new ClusterView('n4', [{ nodeId: 'n4', address: 'n4:1' }]);
    view.setConfiguration(view.firstConfiguration(bootstrap, undefined), 0);
    expect(view.otherMembers.map(({ nodeId }) => nodeId)).toEqual(['n1', 'n2']);
    const members = began.members.map((member) =>
      member.nodeId === 'n2' ? { ...member, nodeId: 'n2.0a1b2c3d', instanceId: '0a1b2c3d'.repeat(4) } : member,
    );
    view.recordReportedMembers('n1', claimOf({ ...began, members, removedIds: ['n2'] }, 7));
    expect(view.otherMembers.map(({ nodeId }) => nodeId)).toEqual(['n1', 'n2.0a1b2c3d']);
  });
});

describe('membership', () => {
  const founders = ['n1', 'n2'].map((nodeId) => {
    return { nodeId, instanceId: '0'.repeat(32), address: `${nodeId}:1` };
  });
  const bootstrap = { clusterId: 'c', members: founders, formatLevel: 1 };
  const first = initialMembers(bootstrap);
  const joined = { ...first.members[0], nodeId: 'n3', address: 'n3:1', isMoved: true } as ClusterMember;

  /** The view of n1, whose cluster file has n2 at n2:2. */
  function formed(): ClusterView {
    const view = new ClusterView('n1', [
      { nodeId: 'n1', address: 'n1:1' },
      { nodeId: 'n2', address: 'n2:2' },
    ]);
    view.setConfiguration(view.firstConfiguration(bootstrap, undefined), 0);
    return view;
  }

  const follow = (view: ClusterView, members: ClusterMembers, index: number): void =>
    view.setConfiguration(view.readConfiguration(encodeMembers(members)), index);

  test('comes from the log, with addresses from the file until an entry sets them', () => {
    const view = formed();
    expect(view.handshakeMembership).toBeUndefined();
    expect(view.otherMembers).toEqual([{ nodeId: 'n2', address: 'n2:2' }]);
    follow(view, { ...first, members: [...first.members, joined] }, 7);
    expect(view.otherMembers).toEqual([
      { nodeId: 'n2', address: 'n2:2' },
      { nodeId: 'n3', address: 'n3:1' },
    ]);
    expect(view.handshakeMembership?.membersIndex).toBe(7);
    const moved = first.members.map((member) => ({
      ...member,
      address: `${member.nodeId}:9`,
      isMoved: true,
    }));
    follow(view, { ...first, members: moved }, 8);
    expect(view.otherMembers).toEqual([{ nodeId: 'n2', address: 'n2:9' }]);
  });

  test('a member that may still request votes is dialed until its removal is applied', () => {
    const view = formed();
    const without = { ...first, members: first.members.slice(0, 1), removedIds: ['n2'] };
    view.applyMembers({ index: 5, payload: encodeMembers(first) });
    follow(view, without, 7);
    expect([view.otherMembers.length, view.isRemoved('n2')]).toEqual([1, false]);
    view.applyMembers({ index: 7, payload: encodeMembers(without) });
    expect([view.otherMembers.length, view.isRemoved('n2')]).toEqual([0, true]);
  });

  test('a newer membership reported by a peer is adopted, and decides which members a repair waits for', () => {
    const view = formed();
    const more = { ...first, members: [...first.members, joined] };
    expect(view.voterSets).toEqual([['n1', 'n2']]);
    expect([
      view.recordReportedMembers('n2', claimOf(more, 9)),
      view.recordReportedMembers('n3', claimOf(first, 8)),
    ]).toEqual([true, false]);
    expect(view.voterSets).toEqual([['n1', 'n2', 'n3']]);
    expect(view.addressOf('n3')).toBe('n3:1');
  });

  test('an uncommitted membership hides no member once its sender has retracted it', () => {
    const view = formed();
    const replacement = { ...joined, address: 'n2:2', role: 'newcomer' as const, replaces: 'n2' };
    view.recordReportedMembers('n4', claimOf({ ...first, members: [...first.members, replacement] }, 100, false));
    expect(view.otherMembers).toEqual([{ nodeId: 'n3', address: 'n2:2' }]);
    // Another leader overwrote its entry, and it has repeated the handshake.
    expect(view.recordReportedMembers('n4', claimOf(first, 8, false))).toBe(true);
    expect(view.otherMembers).toEqual([{ nodeId: 'n2', address: 'n2:2' }]);
    expect(view.recordReportedMembers('n4', undefined)).toBe(true);
    expect(view.otherMembers).toEqual([{ nodeId: 'n2', address: 'n2:2' }]);
    expect(view.recordReportedMembers('n4', undefined)).toBe(false);
  });

  test('an uncommitted membership becomes suspect when it makes a connected peer unreachable', () => {
    const view = formed();
    const elsewhere = first.members.map((member) => ({ ...member, address: 'n2:9', isMoved: true }));
    const claim = claimOf({ ...first, members: elsewhere.slice(1) }, 100, false);
    view.recordReportedMembers('n4', claim);
    expect(view.addressOf('n2')).toBe('n2:9');
    expect(view.markUnreachable('n3')).toBe(false);
    expect(view.addressOf('n2')).toBe('n2:9');
    expect([view.markUnreachable('n2'), view.markUnreachable('n2')]).toEqual([true, false]);
    expect(view.addressOf('n2')).toBe('n2:2');
    // A peer that reports it again may be right.
    view.recordReportedMembers('n4', claim);
    expect(view.addressOf('n2')).toBe('n2:9');
    // Equally new, and committed.
    view.recordReportedMembers('n2', claimOf({ ...first, members: [...first.members, joined] }, 100));
    expect([view.addressOf('n2'), view.addressOf('n3')]).toEqual(['n2:2', 'n3:1']);
  });

  test('an uncommitted local entry is alternately suspected and trusted', () => {
    const view = formed();
    const elsewhere = first.members.map((member) => {
      return { ...member, address: `${member.nodeId}:9`, isMoved: true };
    });
    // The leader that moved n2 was lost before any other node had the entry.
    follow(view, { ...first, members: elsewhere }, 7);
    expect(view.addressOf('n2')).toBe('n2:9');
    expect([view.markUnreachable('n2'), view.addressOf('n2')]).toEqual([true, 'n2:2']);
    expect([view.markUnreachable('n2'), view.addressOf('n2')]).toEqual([true, 'n2:9']);
    view.markUnreachable('n2');
    view.applyMembers({ index: 7, payload: encodeMembers({ ...first, members: elsewhere }) });
    expect([view.addressOf('n2'), view.markUnreachable('n2')]).toEqual(['n2:9', false]);
  });

  test('a repair waits for the committed members, whatever a deposed leader has in its log', () => {
    const view = formed();
    const joining = { ...first, members: [...first.members, { ...joined, role: 'joining' as const }] };
    // Many of n1's entries were never committed. One is a change with a higher index than the committed one.
    view.recordReportedMembers('n1', claimOf(joining, 100, false));
    const fourth = { ...joined, nodeId: 'n4', address: 'n4:1' };
    view.recordReportedMembers('n2', claimOf({ ...first, members: [...first.members, fourth] }, 96));
    expect(new Set(view.voterSets.flat())).toEqual(new Set(['n1', 'n2', 'n3', 'n4']));
    // A member whose removal is committed does not count, nor does a report that relies on it.
    view.recordReportedMembers('n2', claimOf({ ...first, members: [fourth], removedIds: ['n1', 'n2'] }, 98));
    expect(view.voterSets).toEqual([['n4']]);
  });
});

describe('the listen host name', () => {
  const failure = (errno: string): KvorumError => new KvorumError('CONFIG', 'cannot listen', { details: { errno } });

  async function listenAfter(errors: readonly KvorumError[]): Promise<{ events: NodeEvent[]; tries: number }> {
    const events: NodeEvent[] = [];
    let tries = 0;
    const listen = async (): Promise<void> => {
      const error = errors[tries++];
      if (error !== undefined) throw error;
    };
    await listenWhenResolvable(
      listen,
      'me:1',
      (event) => events.push(event),
      () => Promise.resolve(),
    );
    return { events, tries };
  }

  test('is retried until it resolves', async () => {
    const { events, tries } = await listenAfter([failure('ENOTFOUND'), failure('EAI_AGAIN')]);
    expect(tries).toBe(3);
    expect(events.map((event) => event.kind)).toEqual(['ownNameUnknown', 'ownNameUnknown']);
  });

  test('is retried for a limited time, and other errors are not retried', async () => {
    const never = Array.from({ length: 1_000 }, () => failure('ENOTFOUND'));
    await expect(listenAfter(never)).rejects.toThrow('cannot listen');
    await expect(listenAfter([failure('EADDRINUSE')])).rejects.toThrow('cannot listen');
  });
});

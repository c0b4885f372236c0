// The client resolves a member's name to the id of its current instance before it asks for a change.

import { expect, test } from 'vitest';
import { MembersClient } from '../../src/client/members/members.js';

/** Listing takes 300 ms of the call's time. */
function clusterOf(...ids: readonly string[]): { members: MembersClient; sent: unknown[] } {
  const sent: unknown[] = [];
  let nowMs = 0;
  const facts = { address: 'a:1', role: 'voter', isLeader: false, entriesBehind: 0, trouble: '' } as const;
  const members = new MembersClient({
    list: async () => {
      nowMs += 300;
      return { kind: 'members', requestId: 1, members: ids.map((nodeId) => ({ nodeId, ...facts })) };
    },
    change: async ({ nodeId, by }, { timeoutMs }) => {
      sent.push({ nodeId, by, timeoutMs });
      return { kind: 'memberChanged', requestId: 2 };
    },
    join: () => expect.fail('no node joins'),
    nowMs: () => nowMs,
    timeoutMs: 1_000,
  });
  return { members, sent };
}

test('a name means the current instance in every change, within one deadline', async () => {
  const { members, sent } = clusterOf('n1', 'n3.0123abcd', 'n30.0123abcd', 'n3.example');
  await members.remove('n3');
  await members.promote('n3');
  await members.transfer('n3');
  await members.move('n3', 'b:1');
  await members.replace('n3', 'n30');
  const change = { nodeId: 'n3.0123abcd', by: undefined, timeoutMs: 700 };
  expect(sent).toEqual([change, change, change, change, { ...change, by: 'n30.0123abcd' }]);
});

test('an id goes before a name', async () => {
  const { members, sent } = clusterOf('n3.0123abcd', 'n3');
  await members.remove('n3');
  expect(sent).toMatchObject([{ nodeId: 'n3' }]);
});

test('a repeated replacement does not replace the new instance by itself', async () => {
  const { members, sent } = clusterOf('n1', 'n3.0123abcd');
  await members.replace('n3', 'n3.0123abcd');
  expect(sent).toMatchObject([{ nodeId: 'n3', by: 'n3.0123abcd' }]);
});

test('a name that two members have is refused', async () => {
  const { members, sent } = clusterOf('n3.0123abcd', 'n3.4567abcd');
  await expect(members.remove('n3')).rejects.toThrow('give one of the ids n3.0123abcd, n3.4567abcd');
  expect(sent).toEqual([]);
});

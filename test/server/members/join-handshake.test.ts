// Mutual authentication of a joining node and the leader.

import { expect, test } from 'vitest';
import { joinCluster, readLocalMember } from '../../../src/server/lifecycle/join.js';
import { JoinHandshake, hasValidProof, encryptMembershipFor } from '../../../src/server/members/join-handshake.js';
import { createJoinToken, parseJoinToken, deriveTokenKey } from '../../../src/server/members/token.js';
import { ClusterSecret } from '../../../src/server/peers/secret.js';
import { encodeMembers, initialMembers } from '../../../src/wire/commands/members.js';
import { StorageBench } from '../lifecycle/storage-world.js';
import { World } from '../../storage/wal-world.js';

let drawn = 0;
const entropy = { bytes: (length: number) => new Uint8Array(length).map((_, i) => (i * 7 + ++drawn) % 251) };
const clock = { nowMs: () => 0, wallMs: () => 1_700_000_000_000 };
const secret = new ClusterSecret(new Uint8Array(32).fill(7));
const instanceId = '0123456789abcdef'.repeat(2);
const bootstrap = {
  clusterId: 'c',
  members: [{ nodeId: 'n1', instanceId, address: 'n1:1' }],
  formatLevel: 5,
};
const members = { index: 9, payload: new Uint8Array(encodeMembers(initialMembers(bootstrap))) };
const membership = { bootstrap, secret, memberId: 'n2', members };
const newcomer = {
  name: 'n2',
  instanceId,
  address: 'n2:1',
  isLearner: false,
  replaces: undefined,
  formatLevelMax: 5,
};

function introduced(): { introduction: JoinHandshake; key: Uint8Array } {
  const token = parseJoinToken(createJoinToken(secret, clock, entropy, 60_000));
  expect(token.expiresMs).toBe(1_700_000_060_000);
  return {
    introduction: new JoinHandshake(newcomer, token, entropy),
    key: deriveTokenKey(secret, token.tokenId, token.expiresMs),
  };
}

test('a node with the token is admitted and receives the cluster record and secret', () => {
  const { introduction, key } = introduced();
  expect(hasValidProof(introduction.request, key)).toBe(true);
  const response = encryptMembershipFor(introduction.request, key, entropy)(membership);
  const got = introduction.decryptMembership(response);
  expect({ ...got, secret: got.secret.toStoredText() }).toEqual({ ...membership, secret: secret.toStoredText() });
  // The secret is never sent in plain text.
  expect(Buffer.from(response.sealed).includes(Buffer.from(secret.toWireBytes()))).toBe(false);
  expect(Buffer.from(response.sealed).includes(Buffer.from('n1:1'))).toBe(false);
});

test('a modified message or a different secret fails authentication', () => {
  const { introduction, key } = introduced();
  const { request } = introduction;
  for (const change of [{ name: 'n3' }, { address: 'x:1' }, { isLearner: true }, { replaces: 'n1' }]) {
    expect(hasValidProof({ ...request, ...change }, key)).toBe(false);
  }
  const other = deriveTokenKey(new ClusterSecret(new Uint8Array(32).fill(8)), request.tokenId, request.expiresMs);
  expect(hasValidProof(request, other)).toBe(false);
  const forged = encryptMembershipFor(request, other, entropy)(membership);
  expect(() => introduction.decryptMembership(forged)).toThrow(
    /could not prove that it belongs to the cluster that issued the token/,
  );
  const response = encryptMembershipFor(request, key, entropy)(membership);
  response.sealed[20] = (response.sealed[20] ?? 0) ^ 1;
  expect(() => introduction.decryptMembership(response)).toThrow(/could not prove/);
  const weak = { ...response, publicKey: new Uint8Array(32) };
  expect(() => introduction.decryptMembership(weak)).toThrow(/unusable public key/);
});

test('a truncated token is distinguished from an unknown one', () => {
  const token = createJoinToken(secret, clock, entropy, 1);
  for (const text of ['', token.slice(0, -1), `${token}x`, token.replace('kvorum', 'quorum')]) {
    expect(() => parseJoinToken(text)).toThrow(/the token is malformed or incomplete/);
  }
  expect(parseJoinToken(` ${token}\n`).key).toHaveLength(32);
});

test('a joined node learns its assigned id, which may differ from its name', async () => {
  const { disk } = new World(1).options();
  const token = parseJoinToken(createJoinToken(secret, clock, entropy, 60_000));
  const key = deriveTokenKey(secret, token.tokenId, token.expiresMs);
  const ids: string[] = [];
  const own = { address: 'n2:1', formatLevelMax: 5 };
  await joinCluster({ disk, entropy, name: 'n2' }, own, {
    token,
    isLearner: false,
    replaces: 'n2',
    ask: async (request) => encryptMembershipFor(request, key, entropy)({ ...membership, memberId: 'n2.01234567' }),
    joined: (nodeId) => void ids.push(nodeId),
  });
  expect(ids).toEqual(['n2.01234567']);
  expect(readLocalMember(disk)).toMatchObject({ name: 'n2', nodeId: 'n2.01234567' });
});

test('a node does not join with a log from an earlier membership', async () => {
  const { disk } = StorageBench.fresh(1).world;
  disk.removeSync('cluster.json');
  const token = parseJoinToken(createJoinToken(secret, clock, entropy, 60_000));
  const joins = joinCluster(
    { disk, entropy, name: 'n1' },
    { address: 'n1:1', formatLevelMax: 5 },
    {
      token,
      isLearner: false,
      replaces: undefined,
      joined: () => undefined,
      ask: () => expect.unreachable('the cluster is asked'),
    },
  );
  await expect(joins).rejects.toMatchObject({
    code: 'CORRUPT',
    message: expect.stringMatching(/has a log but no cluster\.json/) as unknown,
  });
});

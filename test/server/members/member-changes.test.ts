// Membership changes on the leader, with a fake Raft core.

import { createHmac } from 'node:crypto';
import { describe, expect, test } from 'vitest';
import type { PeerProgress } from '../../../src/raft/raft.js';
import type { Configuration } from '../../../src/raft/types.js';
import type { ResponseFrame, Caller } from '../../../src/server/api/caller.js';
import { ClusterView } from '../../../src/server/cluster/cluster-view.js';
import { JoinHandshake } from '../../../src/server/members/join-handshake.js';
import type { MemberChangesContext } from '../../../src/server/members/context.js';
import { MemberChanges, type MemberRequest, type VoterChecks } from '../../../src/server/members/member-changes.js';
import { createJoinToken, parseJoinToken, deriveTokenKey } from '../../../src/server/members/token.js';
import { ClusterSecret } from '../../../src/server/peers/secret.js';
import type { JoinRequest } from '../../../src/wire/clients/requests.js';
import { packValue } from '../../../src/wire/codec.js';

const secret = new ClusterSecret(new Uint8Array(32).fill(7));
const bootstrapFor = (ids: string) => ({
  clusterId: 'c',
  members: [...ids].map((nodeId) => {
    const instanceId = Buffer.from(nodeId.repeat(16)).toString('hex');
    return { nodeId, instanceId, address: `${nodeId}:1` };
  }),
  formatLevel: 5,
});

/** Node `a` leads. Its proposals take effect immediately, and are applied by `apply`. */
class World {
  readonly responses: ResponseFrame[] = [];
  readonly changes: MemberChanges;
  readonly view: ClusterView;
  nowMs = 1_000;
  private drawn = 0;
  private readonly raft = {
    role: 'leader',
    isTransferring: false,
    leaderId: 'a',
    configuration: { voters: [], learners: [] } as Configuration,
    configurationIndex: 0,
    appliedIndex: 2,
    lastIndex: 2,
    termAt: () => 2,
    progress: (): Partial<PeerProgress>[] =>
      this.view.otherMembers.map(({ nodeId: peer }) => ({
        peer,
        matchIndex: this.raft.lastIndex,
        appliedIndex: this.raft.appliedIndex,
        hasResponded: true,
        lastContactMs: this.nowMs,
        ...this.progressOf.get(peer),
      })),
  };

  readonly catchingUp = new Set<string>();
  /** Progress overrides for peers that do not always respond. */
  readonly progressOf = new Map<string, Partial<PeerProgress>>();

  /** Every member that is not being repaired is available, and a probe ends at once. */
  private readonly voterChecks: VoterChecks = {
    availability: {
      assess: () => (member) => {
        const isAvailable = !this.catchingUp.has(member);
        return { isResponding: isAvailable, isAvailable, fault: undefined, isShortOfSpace: false };
      },
    },
    probe: { run: (_timeoutMs, done) => done(), onProgress: () => undefined, tick: () => undefined },
  };

  /** `ids` lists the initial voters, one letter each. */
  constructor(ids = 'abc') {
    const bootstrap = bootstrapFor(ids);
    this.view = new ClusterView('a', bootstrap.members);
    this.raft.configuration = this.view.firstConfiguration(bootstrap, undefined);
    this.view.setConfiguration(this.raft.configuration, 0);
    this.changes = new MemberChanges(
      {
        nodeId: 'a',
        formatLevel: 5,
        raft: this.raft,
        view: this.view,
        loop: { step: (input: { proposals?: readonly { payload: Uint8Array }[] }) => this.propose(input) },
        env: { clock: this.clock, entropy: this.entropy, report: () => undefined },
        config: {
          raft: { electionTimeoutMsMin: 1_000, electionTimeoutMsMax: 2_000, heartbeatIntervalMs: 100 },
        },
        peers: {
          peerFormatLevelMax: () => 5,
          isCatchingUp: (peer: string) => this.catchingUp.has(peer),
          isUp: () => true,
          sendStateHash: () => undefined,
        },
        stateMachine: { appliedIndex: 2, formatLevel: 5, stateHashAt: () => '0'.repeat(16) },
        membership: () => ({ bootstrap, secret }),
        fail: (error: Error) => {
          throw error;
        },
      } as unknown as MemberChangesContext,
      () => false,
      this.voterChecks,
    );
  }

  /** The join request of a node that has its own token. */
  introduce(name: string, more: Partial<JoinRequest> = {}): JoinRequest {
    const token = parseJoinToken(createJoinToken(secret, this.clock, this.entropy, 60_000));
    const newcomer = {
      name,
      instanceId: Buffer.from(this.entropy.bytes(16)).toString('hex'),
      address: `${name}:1`,
      isLearner: false,
      replaces: undefined,
      formatLevelMax: 5,
    };
    const { request } = new JoinHandshake({ ...newcomer, ...more }, token, this.entropy);
    return { kind: 'join', requestId: 1, timeoutMs: 1_000, ...request };
  }

  request(frame: MemberRequest): void {
    const caller = {
      respond: (response: ResponseFrame) => this.responses.push(response),
      isCancelled: () => false,
    };
    this.changes.handleRequest(caller as unknown as Caller, frame);
  }

  /** Changes the leader. */
  lead(leaderId: string | undefined): void {
    const role = leaderId === 'a' ? 'leader' : 'follower';
    Object.assign(this.raft, { role, isTransferring: false, leaderId });
    if (role === 'follower') this.changes.onLeadershipEnded();
    this.changes.tick();
  }

  apply(): void {
    this.applyUnnoticed();
    this.changes.tick();
  }

  applyUnnoticed(): void {
    this.raft.appliedIndex = this.raft.lastIndex;
  }

  get voters(): readonly string[] {
    return this.raft.configuration.voters;
  }

  /** Another node that has the same token. */
  withTokenOf({ tokenId, expiresMs }: JoinRequest, name: string): JoinRequest {
    return reauthenticated(this.introduce(name), { tokenId, expiresMs });
  }

  private get clock(): { nowMs: () => number; wallMs: () => number } {
    return { nowMs: () => this.nowMs, wallMs: () => 1_700_000_000_000 + this.nowMs };
  }

  private get entropy(): { bytes: (length: number) => Uint8Array } {
    return { bytes: (length) => new Uint8Array(length).map((_, i) => (i * 7 + ++this.drawn) % 251) };
  }

  private propose({ proposals }: { proposals?: readonly { payload: Uint8Array }[] }): unknown {
    const { raft, view } = this;
    // A leadership transfer has no proposals.
    for (const { payload } of proposals ?? []) {
      raft.configuration = view.readConfiguration(payload);
      raft.configurationIndex = ++raft.lastIndex;
      view.setConfiguration(raft.configuration, raft.configurationIndex);
      const { nextConfigurationPayload } = raft.configuration;
      if (nextConfigurationPayload !== undefined) this.propose({ proposals: [{ payload: nextConfigurationPayload }] });
    }
    return { proposalResult: { accepted: true, term: 2, firstIndex: raft.lastIndex } };
  }
}

function moveOf(nodeId: string, address: string): MemberRequest {
  return { kind: 'changeMember', change: 'move', nodeId, address, by: undefined, requestId: 1, timeoutMs: 1 };
}

/** A modified request with a valid proof, as an attacker with a token could make. */
function reauthenticated(request: JoinRequest, change: Partial<JoinRequest>): JoinRequest {
  const fullRequest = { ...request, ...change };
  const { name, instanceId, address, isLearner, replaces, formatLevelMax } = fullRequest;
  const { tokenId, expiresMs, publicKey } = fullRequest;
  const of = [name, instanceId, address, isLearner, replaces, formatLevelMax, tokenId, expiresMs, publicKey];
  const hmac = createHmac('sha256', deriveTokenKey(secret, tokenId, expiresMs));
  return { ...fullRequest, proof: new Uint8Array(hmac.update(packValue(['kvorum join', ...of])).digest()) };
}

test('an invalid public key is rejected, and does not stop the leader', () => {
  const world = new World();
  const request = world.introduce('d');
  expect(reauthenticated(request, {})).toEqual(request);
  world.request(reauthenticated(request, { publicKey: new Uint8Array(32) }));
  world.apply();
  expect(world.responses).toMatchObject([{ kind: 'error', code: 'IDENTITY' }]);
  expect(world.view.currentMembership.members).toHaveLength(3);
});

test('a leadership transfer reports when a different node is elected', () => {
  for (const [leaderId, kind] of Object.entries({ b: 'memberChanged', c: 'error' })) {
    const world = new World();
    const requested = { kind: 'changeMember', change: 'transfer', nodeId: 'b', by: undefined } as const;
    world.request({ ...requested, requestId: 1, timeoutMs: 1_000, address: undefined });
    world.changes.onPeerApplied('b', 2);
    world.lead(undefined);
    expect(world.responses).toEqual([]);
    world.lead(leaderId);
    expect(world.responses, `${leaderId} leads`).toMatchObject([{ kind }]);
  }
});

test('leadership is not transferred to a member that recovers from corruption', () => {
  const world = new World();
  world.catchingUp.add('b');
  const requested = { kind: 'changeMember', change: 'transfer', nodeId: 'b', by: undefined } as const;
  world.request({ ...requested, requestId: 1, timeoutMs: 1_000, address: undefined });
  expect(world.responses).toMatchObject([{ kind: 'error', code: 'CONFLICT' }]);
});

describe('a voter change', () => {
  const changeOf = (change: 'remove' | 'promote', nodeId: string): MemberRequest => {
    return {
      kind: 'changeMember',
      change,
      nodeId,
      address: undefined,
      by: undefined,
      requestId: 1,
      timeoutMs: 1,
    };
  };

  test('counts on neither a recovering member nor one that has just died', () => {
    const world = new World('abcde');
    world.catchingUp.add('b');
    world.progressOf.set('c', { lastContactMs: world.nowMs - 500 });
    world.request(changeOf('remove', 'e'));
    expect(world.responses).toMatchObject([{ code: 'OVERLOADED' }]);
    expect(world.voters).toHaveLength(5);
  });

  test('is the only change that needs votes: a node can join while one member recovers and another is lost', () => {
    const world = new World();
    world.catchingUp.add('b');
    world.progressOf.set('c', { lastContactMs: -Infinity });
    world.request(world.introduce('d', { replaces: 'c' }));
    world.apply();
    expect(world.responses).toMatchObject([{ kind: 'joined' }]);
  });

  test.each([
    ['remove', 'c', 'b'],
    ['promote', 'd', 'd'],
  ] as const)('waits a limited time for the first response to a new leader: %s', (change, nodeId, silent) => {
    const world = new World();
    world.request(world.introduce('d', { isLearner: true }));
    world.apply();
    world.progressOf.set(silent, { hasResponded: false, lastContactMs: world.nowMs });
    world.request(changeOf(change, nodeId));
    world.nowMs += 2_001;
    world.request(changeOf(change, nodeId));
    expect(world.responses.slice(1)).toMatchObject([{ code: 'OVERLOADED' }, { code: 'CONFLICT' }]);
    expect(world.voters).toEqual(['a', 'b', 'c']);
  });
});

test('a node that is too old for the cluster is rejected, and can join later with the same token', () => {
  const world = new World();
  const request = world.introduce('d', { formatLevelMax: 4 });
  world.request(request);
  const message = 'node d supports format levels up to 4, but the cluster is at 5: upgrade its software first';
  expect(world.responses).toMatchObject([{ kind: 'error', code: 'FORMAT', message }]);
  expect(world.view.currentMembership.members).toHaveLength(3);
  // Newer than the cluster is fine.
  world.request(reauthenticated(request, { formatLevelMax: 6 }));
  world.apply();
  expect(world.responses.at(-1)?.kind).toBe('joined');
});

test('one of many concurrent changes is made, and the rejected ones have no effect', () => {
  const world = new World();
  for (let i = 0; i < 40; i++) world.request(world.introduce(`d${i}`));
  expect(world.responses).toMatchObject(Array.from({ length: 39 }, () => ({ code: 'OVERLOADED' })));
  world.apply();
  expect(world.responses.slice(39)).toMatchObject([{ kind: 'joined' }]);
  expect(world.view.currentMembership.members.map(({ nodeId }) => nodeId)).toEqual(['a', 'b', 'c', 'd0']);
});

test('a change that is rejected because too many are pending has no effect', () => {
  const world = new World();
  for (let port = 1; port <= 17; port++) {
    world.request(moveOf('b', `far:${port}`));
    world.applyUnnoticed();
  }
  expect(world.responses).toMatchObject([{ kind: 'error', code: 'OVERLOADED' }]);
  expect(world.view.addressOf('b')).toBe('far:16');
});

test('etcd#21736: a learner that moves stays a learner', () => {
  const world = new World('ab');
  world.request(world.introduce('d', { isLearner: true }));
  world.apply();
  world.request(moveOf('d', 'far:1'));
  // Enough time for a joining learner to be promoted to the third voter.
  for (let i = 0; i < 20; i++) {
    world.nowMs += 100;
    world.apply();
  }
  expect(world.view.currentMembership.members.at(-1)).toMatchObject({ nodeId: 'd', address: 'far:1', role: 'learner' });
  expect(world.voters).toEqual(['a', 'b']);
});

describe('an empty node of a restored cluster', () => {
  const node = { name: 'd', instanceId: 'd1'.repeat(16), address: 'd:1' };

  test('is added once this node leads, as long as it is connected', () => {
    const world = new World();
    world.lead('b');
    world.changes.queueTokenlessJoiner(node);
    world.lead('a');
    expect(world.view.addressOf('d')).toBe('d:1');
    world.lead('b');
    world.changes.queueTokenlessJoiner({ name: 'e', instanceId: 'e1'.repeat(16), address: 'e:1' });
    world.nowMs += 3_600_000;
    world.lead('a');
    world.apply();
    expect(world.view.currentMembership.members.map(({ nodeId }) => nodeId)).toEqual(['a', 'b', 'c', 'd']);
  });

  test('keeps its new address if it has joined and moved since', () => {
    const world = new World();
    world.changes.queueTokenlessJoiner(node);
    world.request(world.introduce('d', { instanceId: node.instanceId, address: 'far:1' }));
    world.apply();
    world.apply();
    expect(world.view.addressOf('d')).toBe('far:1');
  });
});

describe('a token', () => {
  test('is consumed by the entry that adds its node, even if the leader then changes', () => {
    const world = new World();
    const first = world.introduce('d');
    world.request(first);
    world.lead('b');
    world.apply();
    world.lead('a');
    world.request(world.withTokenOf(first, 'e'));
    world.apply();
    expect(world.responses).toMatchObject([{ code: 'NOT_LEADER' }, { code: 'DENIED' }]);
  });

  test('that is used or expired reveals nothing to a caller that knows the instance id of a member', () => {
    const world = new World();
    const first = world.introduce('d', { isLearner: true });
    world.request(first);
    world.apply();
    const second = world.introduce('e', { isLearner: true });
    world.request(second);
    world.apply();
    expect(world.responses.map(({ kind }) => kind)).toEqual(['joined', 'joined']);
    // A retry after a lost response.
    world.request(second);
    expect(world.responses.at(-1)?.kind).toBe('joined');
    // An eavesdropper on a join learns the node's instance id, and here it has a token as well.
    world.request(reauthenticated(second, { instanceId: first.instanceId }));
    expect(world.responses.at(-1)).toMatchObject({ kind: 'error', code: 'DENIED' });
    world.nowMs += 60_001;
    world.request(second);
    expect(world.responses.at(-1)).toMatchObject({ kind: 'error', code: 'DENIED' });
  });

  test('that is new is consumed by a node that was already added but lost the response', () => {
    const world = new World();
    const first = world.introduce('d', { isLearner: true });
    world.request(first);
    world.apply();
    const { instanceId } = first;
    const again = world.introduce('d', { isLearner: true, instanceId, address: 'far:1' });
    world.request(again);
    world.apply();
    expect(world.responses.at(-1)?.kind).toBe('joined');
    expect(world.view.addressOf('d')).toBe('far:1');
    world.request(world.withTokenOf(again, 'e'));
    expect(world.responses.at(-1)).toMatchObject({ kind: 'error', code: 'DENIED' });
  });
});

test('a replacement does not wait for learners that exceed the voter limit', () => {
  const world = new World('abcdefg');
  for (const name of ['h', 'i']) {
    world.request(world.introduce(name));
    world.apply();
  }
  world.request(world.introduce('j', { replaces: 'g' }));
  for (let i = 0; i < 20; i++) {
    world.nowMs += 100;
    world.apply();
  }
  expect(world.voters.join('')).toBe('abcdefj');
});

test('two replacements for the same member do not produce an even number of voters', () => {
  const world = new World();
  for (const name of ['d', 'e']) {
    world.request(world.introduce(name, { replaces: 'c' }));
    world.apply();
  }
  for (let i = 0; i < 20; i++) {
    world.nowMs += 100;
    world.apply();
  }
  expect(world.voters).toHaveLength(3);
  expect(world.view.currentMembership.removedIds).toEqual(['c']);
});

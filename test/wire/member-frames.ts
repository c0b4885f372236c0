// Arbitraries for the membership frames.

import * as fc from 'fast-check';

interface Parts {
  readonly uint: fc.Arbitrary<number>;
  readonly nodeId: fc.Arbitrary<string>;
  readonly ascii: fc.Arbitrary<string>;
}

export const memberRequests = ({
  uint,
  timeoutMs,
  nodeId,
  ascii,
}: Parts & { readonly timeoutMs: fc.Arbitrary<number> }) => ({
  members: fc.record({ kind: fc.constant('members' as const), requestId: uint, timeoutMs }),
  changeMember: fc.record({
    kind: fc.constant('changeMember' as const),
    requestId: uint,
    timeoutMs,
    change: fc.constantFrom('promote', 'replace', 'remove', 'move', 'transfer'),
    nodeId,
    by: fc.option(nodeId, { nil: undefined }),
    address: fc.option(ascii, { nil: undefined }),
  }),
  join: fc.record({
    kind: fc.constant('join' as const),
    requestId: uint,
    timeoutMs,
    name: nodeId,
    instanceId: fc.constantFrom('0'.repeat(32), 'f'.repeat(32)),
    address: ascii,
    isLearner: fc.boolean(),
    replaces: fc.option(nodeId, { nil: undefined }),
    formatLevelMax: fc.integer({ min: 1, max: 255 }),
    tokenId: fc.constantFrom('0'.repeat(16), 'f'.repeat(16)),
    expiresMs: uint,
    publicKey: fc.uint8Array({ minLength: 32, maxLength: 32 }),
    proof: fc.uint8Array({ minLength: 32, maxLength: 32 }),
  }),
});

export const memberResponses = ({ uint, nodeId, ascii }: Parts) => ({
  members: fc.record({
    kind: fc.constant('members' as const),
    requestId: uint,
    members: fc.array(
      fc.record({
        nodeId,
        address: ascii,
        role: fc.constantFrom('voter', 'learner', 'newcomer', 'joining', 'leaving'),
        isLeader: fc.boolean(),
        entriesBehind: uint,
        trouble: fc.string({ maxLength: 100 }),
      }),
      { maxLength: 3 },
    ),
  }),
  memberChanged: fc.record({ kind: fc.constant('memberChanged' as const), requestId: uint }),
  joined: fc.record({
    kind: fc.constant('joined' as const),
    requestId: uint,
    publicKey: fc.uint8Array({ minLength: 32, maxLength: 32 }),
    sealed: fc.uint8Array({ minLength: 28, maxLength: 200 }),
  }),
});

// Mutants of the gateway and the relay: exactly-once writes, outcomes and the caller's identity.

import type { Mutant } from './mutant.js';

const sender = 'server/relay/sender.ts';
const receiver = 'server/relay/receiver.ts';
const backendTests = 'test/gateway/backend.test.ts';
const relayTests = 'test/server/relay/relay.test.ts';
const carriesIdentity = {
  file: relayTests,
  name: "a relayed request carries its caller's principal, token and address",
};

export const gatewayMutants: readonly Mutant[] = [
  {
    id: 'GW1',
    name: 'a relayed write without a response is reported as not applied',
    edits: [{ file: sender, find: "mayHaveEffect ? 'unknown' : 'none'", replace: "'none'" }],
    test: { file: backendTests, name: 'a relayed write that gets no response has the outcome unknown' },
  },
  {
    id: 'GW2',
    name: 'the gateway submits a write of unknown outcome again',
    edits: [
      {
        file: 'gateway/gateway.ts',
        find: 'if (result instanceof KvorumError) reject(closedToUnavailable(result));',
        replace: `if (result instanceof KvorumError && result.outcome === 'unknown') resolve(this.execute(command, call));
        else if (result instanceof KvorumError) reject(closedToUnavailable(result));`,
      },
    ],
    test: { file: backendTests, name: 'a relayed write that gets no response has the outcome unknown' },
  },
  {
    id: 'GW3',
    name: 'the request ids of the relay start at zero in every process',
    edits: [
      {
        file: sender,
        find: 'this.options.entropy.bytes(6).reduce((id, byte) => id * 256 + byte, 0) * 16',
        replace: '0',
      },
    ],
    test: {
      file: relayTests,
      name: 'a response to an earlier process of the node is not matched to a request of the current one',
    },
  },
  {
    id: 'GW4',
    name: 'a write is relayed as anonymous',
    edits: [{ file: sender, find: 'principal: principal.name,', replace: "principal: 'anonymous'," }],
    test: { file: backendTests, name: 'a relayed write acts as its own principal' },
  },
  {
    id: 'GW5',
    name: 'a write is relayed without its token',
    edits: [{ file: sender, find: '? principal.tokenId : undefined,', replace: '? undefined : undefined,' }],
    test: carriesIdentity,
  },
  {
    id: 'GW6',
    name: 'all principals share one engine',
    edits: [
      {
        file: 'gateway/engine-pool.ts',
        find: 'this.enginesByPrincipal.get(name)',
        replace: '[...this.enginesByPrincipal.values()][0]',
      },
    ],
    test: { file: backendTests, name: 'a relayed write acts as its own principal' },
  },
  {
    id: 'GW7',
    name: 'a relayed anonymous caller becomes a user named anonymous',
    edits: [
      {
        file: receiver,
        find: 'canonicalPrincipal(tokenId === undefined ? { name } : { name, tokenId })',
        replace: 'tokenId === undefined ? { name } : { name, tokenId }',
      },
    ],
    test: { file: backendTests, name: 'an anonymous lease that was granted through a follower has no owner' },
  },
  {
    id: 'GW8',
    name: "each invalid first write costs one of the principal's sessions",
    edits: [{ file: 'client/engine/retry-policy.ts', find: "code === 'INVALID_ARGUMENT' || ", replace: '' }],
    test: { file: backendTests, name: 'invalid first writes do not use up the sessions of a principal' },
  },
  {
    id: 'GW9',
    name: 'requests that were relayed to a deposed leader wait for its response',
    edits: [
      {
        file: 'server/relay/relay.ts',
        find: 'if (leaderId !== undefined) this.sender.onLeaderChanged(leaderId);',
        replace: '',
      },
    ],
    test: {
      file: 'test/gateway/relayed-client.test.ts',
      name: 'applies each write once across a pause of the leader',
    },
  },
];

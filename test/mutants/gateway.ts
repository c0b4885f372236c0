// Mutants of the gateway and the relay: exactly-once writes, outcomes and the caller's identity.

import type { Mutant } from './mutant.js';

const sender = 'server/relay/sender.ts';
const receiver = 'server/relay/receiver.ts';
const backendTests = 'test/gateway/backend.slow.test.ts';
const relayTests = 'test/server/relay/relay.test.ts';
const carriesIdentity = {
  file: relayTests,
  name: "a relayed request carries its caller's principal, token and address",
};

export const gatewayMutants: readonly Mutant[] = [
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
];

// Mutants of common names, JWTs, token files and the closed start.

import type { Mutant } from './mutant.js';

export const credentialMutants: readonly Mutant[] = [
  {
    id: 'CR2',
    name: 'a login outlives its JWT by the clock tolerance',
    test: {
      file: 'test/access/jwt-verifier.test.ts',
      name: 'a JWT is refused if it is expired within the clock tolerance',
    },
    edits: [
      {
        file: 'server/access/jwt-verifier.ts',
        find: 'expiresMs <= clock.wallMs()',
        replace: 'expiresMs + 60_000 <= clock.wallMs()',
      },
    ],
  },
  {
    id: 'CR3',
    name: 'a login outlives its signing key',
    test: {
      file: 'test/access/jwt-verifier.test.ts',
      name: 'a new key works at once, and removing a key ends its logins',
    },
    edits: [{ file: 'server/api/caller.ts', find: ' || !jwt.isKeyTrusted()', replace: '' }],
  },
  {
    id: 'CR5',
    name: 'a watch gives up when its token file is renewed late',
    test: {
      file: 'test/client/token-renewal.test.ts',
      name: 'a refused stream is retried for a minute if there is a token file: true, 30000 ms',
    },
    edits: [
      {
        file: 'client/engine/connections.ts',
        find: 'const tokenRenewalMs = 60_000;',
        replace: 'const tokenRenewalMs = 0;',
      },
    ],
  },
  {
    id: 'CR6',
    name: 'a node serves requests before it has the initial access',
    test: {
      file: 'test/access/initial-access.e2e.test.ts',
      name: 'a cluster is closed from its first request, and the initial access applies only once',
    },
    edits: [
      {
        file: 'server/access/never-open.ts',
        find: 'writeAccessMarker(disk);',
        replace: '',
      },
    ],
  },
  {
    id: 'CR7',
    name: 'a node with initial access joins an open cluster',
    test: {
      file: 'test/access/initial-access.e2e.test.ts',
      name: 'a node with initial access does not join a cluster that was founded open',
    },
    edits: [
      {
        file: 'server/lifecycle/bootstrap.ts',
        find: 'const isFoundedOpen = payload === undefined',
        replace: 'const isFoundedOpen = payload !== undefined',
      },
    ],
  },
  {
    id: 'CR8',
    name: 'a follower relays the requests of an expired JWT',
    test: {
      file: 'test/access/jwt-relay.test.ts',
      name: 'a follower relays the requests of a JWT only while it is valid',
    },
    edits: [
      {
        file: 'server/relay/relay.ts',
        find: 'isJwtNoLongerValid(caller.principal, this.options.clock.wallMs())',
        replace: 'isJwtNoLongerValid(caller.principal, 0)',
      },
    ],
  },
];

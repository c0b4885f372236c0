// Mutants of the guards of the local console server.

import type { Mutant } from './mutant.js';

const file = 'test/console/local-server.test.ts';
const rules = { file, name: 'the fault controls obey the browser rules' };
const sessions = { file, name: 'credentials are lent only to a session, and a secret opens one session' };
const server = 'gateway/console/local-server.ts';

export const consoleMutants: readonly Mutant[] = [
  {
    id: 'CON1',
    name: 'the fault controls accept any Host',
    test: rules,
    edits: [{ file: server, find: 'this.browserRules.checkHost(request);', replace: '' }],
  },
  {
    id: 'CON2',
    name: 'the fault controls accept any Origin',
    test: rules,
    edits: [{ file: server, find: 'cors = this.browserRules.checkOrigin(request);', replace: 'cors = {};' }],
  },
  {
    id: 'CON3',
    name: 'credentials are lent without a session',
    test: sessions,
    edits: [
      {
        file: server,
        find: "sessions?.check(readHeader(request.headers, 'kvorum-console-session'));",
        replace: '',
      },
    ],
  },
  {
    id: 'CON4',
    name: 'the secret in the URL works twice',
    test: sessions,
    edits: [{ file: 'gateway/console/sessions.ts', find: 'this.secret = randomToken();', replace: '' }],
  },
  {
    id: 'CON5',
    name: 'a forwarded write whose connection broke is reported as not applied',
    test: { file, name: 'a write whose connection breaks is not sent to another node' },
    edits: [{ file: 'gateway/console/upstream.ts', find: "? 'none' : 'unknown'", replace: "? 'none' : 'none'" }],
  },
];

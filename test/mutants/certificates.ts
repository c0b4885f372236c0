// Mutants of TLS: each omits a check in a node's listener, in its dialer or in a client. The simulator has no
// TLS handshakes, so each names a test on real sockets.

import type { KillingTest, Mutant } from './mutant.js';

const security = 'transport/tls-policy.ts';
const client = 'client/links/tls.ts';
const ofNodes = (name: string): KillingTest => ({ file: 'test/transport/tls.e2e.test.ts', name });
const ofClients = (name: string): KillingTest => ({ file: 'test/client/tls.e2e.test.ts', name });

export const certificateMutants: readonly Mutant[] = [
  {
    id: 'TLS1',
    name: "OpenSSL's verification error for an inbound connection is ignored",
    test: ofNodes('is refused with a reason: an expired one'),
    edits: [{ file: security, find: 'if (!socket.authorized)', replace: 'if (false)' }],
  },
  {
    id: 'TLS2',
    name: 'clients need no certificate, regardless of the cluster file',
    test: ofNodes('is refused with a reason: a client without a certificate'),
    edits: [{ file: security, find: " && this.policy.clients === 'none'", replace: '' }],
  },
  {
    id: 'TLS3',
    name: 'members need no certificate when clients need none',
    test: ofNodes('also where clients need none'),
    edits: [{ file: security, find: "kind === 'client' && ", replace: '' }],
  },
  {
    id: 'TLS4',
    name: 'a node certificate is accepted as a client',
    test: ofNodes('is refused with a reason: a node as a client'),
    edits: [{ file: security, find: "if (identity.kind !== 'user')", replace: 'if (false)' }],
  },
  {
    id: 'TLS5',
    name: 'a user certificate is accepted as a member',
    test: ofNodes('is refused with a reason: a user as a member'),
    edits: [{ file: security, find: "if (kind !== 'node')", replace: 'if (false)' }],
  },
  {
    id: 'TLS6',
    name: 'a member may use an old TLS version',
    test: ofNodes('is refused with a reason: an old protocol'),
    edits: [{ file: security, find: 'if (version !== memberTlsVersion)', replace: 'if (false)' }],
  },
  {
    id: 'TLS7',
    name: 'a connection verified for one role is admitted in the other',
    test: ofNodes('is refused with a reason: a user on the peer path'),
    edits: [{ file: 'transport/listener.ts', find: 'verified?.kind !== kind', replace: 'verified === undefined' }],
  },
  {
    id: 'TLS8',
    name: 'the deny list is not applied to inbound connections',
    test: ofNodes('is refused with a reason: a denied one'),
    edits: [
      {
        file: security,
        find: 'return verifyCertificate(leaf, this.policy.rules, ',
        replace: 'return verifyCertificate(leaf, { ...this.policy.rules, denyList: new Set() }, ',
      },
    ],
  },
  {
    id: 'TLS9',
    name: 'a node issues TLS session tickets',
    test: ofNodes('cannot resume a session as a member'),
    edits: [{ file: security, find: 'constants.SSL_OP_NO_TICKET | ', replace: '' }],
  },
  {
    id: 'TLS10',
    name: 'a resumed TLS session is admitted',
    test: ofNodes('is rejected if its session was resumed anyway'),
    edits: [
      {
        file: security,
        find: '(socket);\n    if (socket.isSessionReused())',
        replace: '(socket);\n    if (false)',
      },
    ],
  },
  {
    id: 'TLS11',
    name: 'a CA that was trusted only when the handshake began is accepted',
    test: ofNodes('cannot finish a handshake that it started earlier'),
    edits: [
      {
        file: security,
        find: 'if (!chain.isTrusted)',
        replace: 'if (false)',
      },
    ],
  },
  {
    id: 'TLS12',
    name: 'a node sends data before it has verified the dialed peer',
    test: ofNodes('hears nothing of it: a node of another cluster'),
    edits: [{ file: security, find: 'this.verifyOutbound(socket, peerId);', replace: '' }],
  },
  {
    id: 'TLS13',
    name: "OpenSSL's verification error for a dialed peer is ignored",
    test: ofNodes('hears nothing of it: an expired one'),
    edits: [{ file: security, find: 'rejectUnauthorized: true', replace: 'rejectUnauthorized: false' }],
  },
  {
    id: 'TLS14',
    name: "any node's certificate is accepted for the dialed peer",
    test: ofNodes('hears nothing of it: another node'),
    edits: [{ file: security, find: 'if (matchesMemberId(identity.name, peerId))', replace: 'if (true)' }],
  },
  {
    id: 'TLS15',
    name: 'the rules for member certificates are not applied to a dialed peer',
    test: ofNodes('hears nothing of it: one that speaks another protocol'),
    edits: [{ file: security, find: '    checkMember(socket, leaf, identity);\n', replace: '' }],
  },
  {
    id: 'TLS16',
    name: 'a dialed peer may resume a TLS session',
    test: ofNodes('gets no link through a resumed session'),
    edits: [
      {
        file: security,
        find: 'certificate`);\n    if (socket.isSessionReused())',
        replace: 'certificate`);\n    if (false)',
      },
    ],
  },
  {
    id: 'TLS17',
    name: 'a node dials with its old certificates after a reload',
    test: ofNodes('is dialed with the current certificates'),
    edits: [{ file: security, find: 'this.outboundContext = undefined;', replace: '' }],
  },
  {
    id: 'TLS18',
    name: 'a connection stays open after its certificate is denied',
    test: ofNodes('gets no further response: a name that is denied'),
    edits: [{ file: security, find: 'verifyCertificate(leaf, rules, chain);', replace: '' }],
  },
  {
    id: 'TLS19',
    name: 'a connection stays open after its CA is removed',
    test: ofNodes('gets no further response: an authority that is gone'),
    edits: [{ file: security, find: 'return chain.isTrusted;', replace: 'return true;' }],
  },
  {
    id: 'TLS20',
    name: 'a connection without a certificate stays open once one is required',
    test: ofNodes('gets no further response: no certificate where one is needed now'),
    edits: [{ file: security, find: "return clients === 'none';", replace: 'return true;' }],
  },
  {
    id: 'TLS21',
    name: 'outbound links are not verified again',
    test: ofNodes('is sent nothing more by a node that dialed it'),
    edits: [
      {
        file: 'transport/websocket-network.ts',
        find: 'security.isStillTrusted(link.socket as TLSSocket)',
        replace: 'true',
      },
    ],
  },
  {
    id: 'TLS22',
    name: "a client ignores OpenSSL's verification error",
    test: ofClients('that has expired before sending any data'),
    edits: [{ file: client, find: 'rejectUnauthorized: true', replace: 'rejectUnauthorized: false' }],
  },
  {
    id: 'TLS23',
    name: 'a client trusts a node of any cluster',
    test: ofClients('of another cluster before sending any data'),
    edits: [{ file: client, find: 'const wanted = cluster ?? ', replace: 'const wanted = ' }],
  },
  {
    id: 'TLS24',
    name: 'a client without a certificate accepts a user certificate from a node',
    test: ofClients('refuses a user called localhost'),
    edits: [
      {
        file: client,
        find: 'if (uri !== undefined)',
        replace: 'if (uri !== undefined && cluster !== undefined)',
      },
    ],
  },
  {
    id: 'TLS25',
    name: 'a client without a certificate accepts a node certificate for any host',
    test: ofClients('refuses another host'),
    edits: [
      {
        file: client,
        find: 'checkServerIdentity(host, peerCertificate.toLegacyObject()) === undefined',
        replace: 'true',
      },
    ],
  },
  {
    id: 'TLS26',
    name: 'a client trusts a resumed TLS session',
    test: ofClients('that was resumed anyway is rejected'),
    edits: [{ file: client, find: 'if (!socket.isSessionReused())', replace: 'if (true)' }],
  },
];

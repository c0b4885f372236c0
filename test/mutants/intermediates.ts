// Mutants of the deny list for CAs, of intermediates as trust anchors, and of frame masking.

import type { Mutant } from './mutant.js';

const file = 'test/transport/intermediates.test.ts';

/** Lists are remembered also on a version of Node that does not leak. */
const alwaysRememberLists = {
  file: 'certificates/peer-certificates.ts',
  find: 'boolean | undefined;',
  replace: 'boolean | undefined = true;',
};

export const intermediateMutants: readonly Mutant[] = [
  {
    id: 'CA1',
    name: 'the deny list is applied only to the CAs that a client sends',
    test: { file, name: 'stops a client whether or not it sends that CA: its certificate' },
    edits: [
      {
        file: 'transport/tls-policy.ts',
        find: 'return verifyCertificate(leaf, this.policy.rules, this.verifyChain(socket))',
        replace: 'return verifyCertificate(leaf, this.policy.rules, buildPeerChain(readPeerCertificates(socket)!, []))',
      },
    ],
  },
  {
    id: 'CA2',
    name: 'the deny list is applied only to the CAs that a dialed peer sends',
    test: { file, name: 'stops a node from linking to a peer below it' },
    edits: [
      {
        file: 'transport/tls-policy.ts',
        find: '= verifyCertificate(leaf, this.policy.rules, this.verifyChain(socket))',
        replace: '= verifyCertificate(leaf, this.policy.rules, buildPeerChain(readPeerCertificates(socket)!, []))',
      },
    ],
  },
  {
    id: 'CA3',
    name: 'an intermediate as trust anchor may sign for every purpose',
    test: {
      file: 'test/certificates/chains.test.ts',
      name: 'is still bound by its extended key usage',
    },
    edits: [{ file: 'certificates/credentials.ts', find: 'allowsPurpose(ca, purpose)', replace: 'true' }],
  },
  {
    id: 'CA4',
    name: 'a client with a URI accepts a certificate without one for any host',
    test: { file, name: 'verifies a node without one by its host name' },
    edits: [
      {
        file: 'client/links/tls.ts',
        find: 'cluster !== undefined && uri !== undefined',
        replace: 'cluster !== undefined',
      },
    ],
  },
  {
    id: 'CA5',
    name: 'an intermediate as trust anchor never expires',
    test: { file, name: 'an expired intermediate is no trust anchor, for a node or a client' },
    edits: [
      {
        file: 'transport/tls-policy.ts',
        find: 'this.policy.credentials.hasValidAnchor(chain, Date.now())',
        replace: 'true',
      },
    ],
  },
  {
    id: 'CA6',
    name: 'the certificates of an earlier handshake stand in for a longer list',
    test: { file, name: 'a denied cross-signed CA is noticed on every connection, and only while it is sent' },
    edits: [
      { file: 'certificates/peer-certificates.ts', find: 'StepBytes = 200', replace: 'StepBytes = Infinity' },
      alwaysRememberLists,
    ],
  },
  {
    id: 'CA7',
    name: 'a node uses the certificate lists that another node of the process has remembered',
    test: {
      file,
      name: 'a node does not rely on the certificates that a client sent to another node of the process',
    },
    edits: [
      { file: 'transport/tls-policy.ts', find: 'listScope = createListScope()', replace: 'listScope = 0' },
      alwaysRememberLists,
    ],
  },
  {
    id: 'MASK1',
    name: 'frames are not masked on any loopback connection',
    test: {
      file: 'test/transport/masking.test.ts',
      name: 'masks frames that pass through a proxy on loopback',
    },
    edits: [{ file: 'wire/masking.ts', find: ' && header === ', replace: ' && null !== ' }],
  },
];

// Mutants of peer authentication: what an attacker without the secret can do, and the effect of a bit flip.

import type { Mutant } from './mutant.js';

const peers = 'server/peers/peers.ts';

export const peerAuthenticationMutants: readonly Mutant[] = [
  {
    id: 'P1',
    name: 'a proof is not compared',
    edits: [
      {
        file: 'server/peers/secret.ts',
        find: 'return proof.length === proofBytes && timingSafeEqual(proof, this.computeProof(input));',
        replace: 'return proof.length === proofBytes && input.length > 0;',
      },
    ],
  },
  {
    id: 'P2',
    name: 'both sides of a link send the same proof, so it can be reflected',
    edits: [
      {
        file: 'wire/peers/auth-transcript.ts',
        find: "    'kvorum member',\n    side,\n    clusterId,\n",
        replace: "    'kvorum member',\n    clusterId,\n",
      },
      {
        file: 'wire/peers/auth-transcript.ts',
        find: '    claim && claimFields(claim),\n',
        replace: '',
      },
    ],
  },
  {
    id: 'P3',
    name: 'a rejection reveals the cluster id',
    test: { file: 'test/server/lifecycle/bootstrap.test.ts', name: 'identity rejects a stranger' },
    edits: [
      {
        file: 'server/cluster/identity.ts',
        find: 'is not a member of the cluster of node ${own.nodeId}: stop it',
        replace: 'is not a member of cluster ${bootstrap.clusterId} of node ${own.nodeId}: stop it',
      },
    ],
  },
  {
    id: 'P4',
    name: 'an unauthenticated handshake replaces the link of a member',
    edits: [
      {
        file: peers,
        find: '    inbound.peer = hello.nodeId;\n',
        replace:
          '    inbound.peer = hello.nodeId;\n' +
          '    const older = this.inboundByPeer.get(hello.nodeId);\n' +
          "    if (older !== undefined) this.close(older.link, 'replaced');\n",
      },
    ],
  },
  {
    id: 'P5',
    name: 'messages are processed before their sender has authenticated',
    edits: [
      {
        file: peers,
        find: 'for (const frame of decodeHandshake(message)) this.receiveHandshake(link, frame);',
        replace:
          'for (const frame of decodePeerFrames(message)) {\n' +
          "        if (frame.kind === 'raft') this.options.onRaftMessage(frame.message);\n" +
          '        else this.receiveHandshake(link, frame as HandshakeFrame);\n' +
          '      }',
      },
    ],
  },
  {
    id: 'P6',
    name: 'a member identifies itself before the other side has authenticated',
    edits: [
      {
        file: peers,
        find: 'const frames = [proof instanceof Uint8Array ? { ...response, proof } : response];',
        replace:
          'const frames: HandshakeFrame[] = [proof instanceof Uint8Array ? { ...response, proof } : response];\n' +
          '    const { handshake } = inbound;\n' +
          "    if (handshake && own.kind === 'member') frames.push(buildProof(own, 'acceptor', handshake));",
      },
    ],
  },
  {
    id: 'P7',
    name: 'a term is adopted however far it exceeds all known terms',
    edits: [
      {
        file: peers,
        find: '    if (term <= inbound.termCheckThreshold) return;\n',
        replace: '    if (term > 0) return;\n',
      },
    ],
  },
  {
    id: 'P8',
    name: 'the certificate of an inbound peer is not compared with the name it claims',
    edits: [{ file: peers, find: '    if (certificateError !== undefined) throw certificateError;\n', replace: '' }],
  },
  {
    id: 'P9',
    name: 'a node starts the handshake with any certificate at the address of a member',
    edits: [
      {
        file: peers,
        find: 'const rejection = this.checkCertificate(link, peer);',
        replace: 'const rejection: KvorumError | undefined = undefined as KvorumError | undefined;',
      },
    ],
  },
];
